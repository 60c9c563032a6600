/** From behind a tunnel or a firewall, packets to an advertised address may vanish. A short probe spares a call the long wait. */
import type { HostAndPort } from '../../base/network/address.js';
import { builtinModule } from '../platform.js';
import { defer, startRealTimer } from '../timers.js';

/** How long a learned address may take while a typed one could do the job. */
export const SHORTCUT_WAIT_MS = 250;

/** Returns whether the address soon accepts a connection, which its kernel does even for a busy node. Sends nothing. */
export function isReachable({ host, port }: HostAndPort): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = port > 0 ? builtinModule('node:net')?.connect({ host, port }) : undefined;
    const settle = (isConnected: boolean): void => {
      cancelTimer();
      socket?.destroy();
      resolve(isConnected);
    };
    // After a stall of this process, the timer fires before the connection is reported.
    const cancelTimer = startRealTimer(SHORTCUT_WAIT_MS, () => defer(() => settle(false)));
    if (socket === undefined) settle(false);
    else socket.on('connect', () => settle(true)).on('error', () => settle(false));
  });
}
