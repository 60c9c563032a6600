/**
 * `twin`: a second instance of Raft with another number and its own buckets. With it two protocols run side by side on each node,
 * so that any confusion between their logs has a visible effect.
 */

import { REPLICATIONS, type ReplicationName } from '../src/keyspace/replication-kinds/index.js';
import { raft } from '../src/keyspace/replication-kinds/raft.js';
import type { LogProtocol } from '../src/replication/log/log-protocol.js';
import { LOG_PROTOCOLS } from '../src/replication/log/protocols.js';
import { RAFT } from '../src/replication/log/raft-protocol.js';

/** The product does not know this name. */
export const TWIN_REPLICATION = 'twin' as ReplicationName;

const TWIN: LogProtocol = { ...RAFT, replication: TWIN_REPLICATION, number: 900 };

/** Protocols of nodes that also run the twin. */
export const WITH_TWIN: readonly LogProtocol[] = [...LOG_PROTOCOLS, TWIN];

/** Returns the registry as a mutable array. It is read-only only at the type level. */
function changeable(registry: unknown): unknown[] {
  if (!Array.isArray(registry)) throw new TypeError('the registry of replications is an array');
  return registry;
}

/** Allows buckets with this replication until the returned function is called. */
export function registerTwin(): () => void {
  const kinds = changeable(REPLICATIONS);
  const kind = { ...raft, name: TWIN_REPLICATION };
  kinds.push(kind);
  return () => {
    kinds.splice(kinds.indexOf(kind), 1);
  };
}
