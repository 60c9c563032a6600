/**
 * Checks all addresses on which a node will listen, before it writes anything: so a start that fails because a port is in use
 * leaves no new cluster behind. The servers themselves open only when the node can answer.
 *
 * Another program may take a port between the check and the opening. Then the start fails later, with the same error.
 */
import { createServer, type Server } from 'node:net';
import { QuoinError } from '../base/errors.js';
import { parseAddress } from '../base/network/address.js';
import { closeAll, formatTakenHost, listenOnHost } from '../base/network/listening.js';
import type { NodeConfiguration } from '../config/types.js';

/** A server that only holds the port. A client that connects meanwhile is disconnected and retries. */
const createPlaceholderServer = (): Server => createServer((socket) => socket.destroy());

function toListenError(key: string, address: string, cause: unknown): QuoinError {
  const { code, message } = cause as NodeJS.ErrnoException;
  return code === 'EADDRINUSE'
    ? new QuoinError('ADDRESS_IN_USE', `${key}: ${address} is in use${formatTakenHost(address, cause)}`, {
        cause,
      })
    : new QuoinError('CONFIG_INVALID', `${key}: cannot listen on ${address}: ${message}`, { cause });
}

/** Rejects with ADDRESS_IN_USE, or CONFIG_INVALID, for the first address that cannot be used. */
export async function checkListenAddresses({ listen, slack }: NodeConfiguration): Promise<void> {
  const addresses: [key: string, address: string][] = [
    ['listen.resp', listen.resp],
    ['listen.http', listen.http],
    ['listen.grpc', listen.grpc],
  ];
  if (listen.sentinel !== undefined) addresses.push(['listen.sentinel', listen.sentinel]);
  if (slack !== undefined) addresses.push(['slack.listen', slack.listen]);
  const held: Server[] = [];
  try {
    // Hold all addresses at the same time, so that two servers configured with the same address are detected too.
    for (const [key, address] of addresses) {
      const parsed = parseAddress(address);
      if (parsed === undefined)
        throw new QuoinError('CONFIG_INVALID', `${key}: ${address} is not a valid address (host:port)`);
      try {
        held.push(...(await listenOnHost(parsed, createPlaceholderServer, { exclusive: true })).servers);
      } catch (error) {
        throw toListenError(key, address, error);
      }
    }
  } finally {
    await closeAll(held);
  }
}
