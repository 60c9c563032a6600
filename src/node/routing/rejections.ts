/** Error replies to requests that a node does not execute, temporarily or permanently. Rejected requests have had no effect. */
import { QuoinError } from '../../base/errors.js';
import { isLogNode } from '../../cluster/log-replicas.js';
import type { NodeDescription } from '../../cluster/map.js';
import { ErrorReply } from '../../keyspace/reply.js';
import type { NodeLifecycle } from '../lifecycle.js';

export function unavailable({ phase, reason, failure }: NodeLifecycle): ErrorReply {
  const isLost = failure instanceof QuoinError && failure.code === 'DIRECTORY_LOST';
  if (phase === 'failed' || isLost) return ErrorReply.from(failure);
  if (phase === 'stopping') return ErrorReply.of('SHUTTING_DOWN', 'the node is stopping');
  return ErrorReply.of('STARTING', reason);
}

/** Returns the error for a node `self` that stores data but is not a coordinator. It names nodes to use instead. */
export function notCoordinator(self: NodeDescription, { parts }: NodeLifecycle): ErrorReply {
  const others = parts.known.current?.nodes.filter(
    ({ id, roles }) => roles.includes('coordinator') && parts.peers.connected(id),
  );
  const addresses = others?.slice(0, 3).map(({ id, resp, http }) => `${id} (${resp}, http ${http})`) ?? [];
  return ErrorReply.of(
    'NOT_COORDINATOR',
    `node '${self.id}' ${isLogNode(self) ? 'keeps logs' : 'stores'} and does not coordinate; ask ${addresses.length > 0 ? addresses.join(' or ') : 'a coordinator, none of which is connected now'}`,
  );
}
