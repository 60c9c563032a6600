/**
 * Applies a change of a user to what its connection has begun earlier: a blocked command, subscriptions, client tracking and MULTI.
 *
 * Invariant: each of them calls `AccessControl.follow` before it takes or sends anything, which runs this code first if a user has changed.
 */
import type { ServerState } from './server-state.js';
import type { ClientSession } from './session.js';

/** Unlike `destroy`, this still sends the element that a pop in flight has taken. */
function disconnect(client: ClientSession): void {
  client.subscriptions?.end();
  client.endTracking();
  client.link.shutdown();
}

/** Called when the user of a connection has changed, or the connection has logged in as another user. */
export function applyChangedRights(client: ClientSession, { access }: ServerState): void {
  const { account, wait, subscriptions, tracking, transaction, isSubscriber } = client;
  // As in Redis, a disabled user keeps its open connections, but here only those that wait for nothing.
  const isWaiting = isSubscriber || (wait ?? tracking ?? transaction) !== undefined;
  const isLoggedOut = account.isRemoved || (!account.user.enabled && isWaiting);
  if (isLoggedOut || subscriptions?.arePermitted() === false || tracking?.isPermitted() === false) {
    disconnect(client);
    return;
  }
  wait?.checkRights(access);
  client.tracking = tracking?.restart();
}
