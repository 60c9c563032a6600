/**
 * Applies a change of a user to what its connection has begun earlier: a blocked command, subscriptions, client tracking, MONITOR and MULTI.
 *
 * Invariant: each of them calls `AccessControl.follow` before it takes or sends anything, which runs this code first if a user has changed.
 */
import { mayMonitor } from '../info/monitors.js';
import type { ServerState } from '../server-state.js';
import type { ClientSession } from './session.js';

/** Unlike `destroy`, this still sends the element that a pop in flight has taken. */
function disconnect(client: ClientSession, { monitors }: ServerState): void {
  monitors.remove(client);
  client.subscriptions?.end();
  client.endTracking();
  client.link.shutdown();
}

/** Called when the user of a connection has changed, or the connection has logged in as another user. */
export function applyChangedRights(client: ClientSession, server: ServerState): void {
  const { account, wait, subscriptions, tracking, transaction, isSubscriber, isMonitor } = client;
  // As in Redis, a disabled user keeps its open connections, but here only those that wait for nothing.
  const isWaiting = isSubscriber || isMonitor || (wait ?? tracking ?? transaction) !== undefined;
  const hasLostPassword = client.link.isRemote && client.authenticated && server.access.isLocalOnly(account);
  const isLoggedOut = account.isRemoved || hasLostPassword || (!account.user.enabled && isWaiting);
  const hasLostRights =
    subscriptions?.arePermitted() === false ||
    tracking?.isPermitted() === false ||
    (isMonitor && !mayMonitor(client));
  if (isLoggedOut || hasLostRights) {
    disconnect(client, server);
    return;
  }
  wait?.checkRights(server.access);
  client.tracking = tracking?.restart();
}
