/**
 * `twin`: a second instance of Raft with another number and its own buckets. With it two protocols run side by side on each node,
 * so that any confusion between their logs has a visible effect.
 */

import { REPLICATIONS, type ReplicationName } from '../src/keyspace/replication-kinds/index.js';
import { raft } from '../src/keyspace/replication-kinds/raft.js';
import { type LogProtocol, toGroupId } from '../src/replication/log/log-protocol.js';
import { LOG_PROTOCOLS } from '../src/replication/log/protocols.js';
import { RAFT } from '../src/replication/log/raft-protocol.js';
import { ReplicatedLogs } from '../src/replication/log/replicated-logs.js';
import type { Mutation } from './mutations/mutation.js';
import { patchMethod } from './patch.js';
import type { Focus } from './swarm.js';

/** The product does not know this name. */
const TWIN_REPLICATION = 'twin' as ReplicationName;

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

/** Every linearizable bucket is used, slots and members change, and nodes crash. */
export const SIDE_BY_SIDE: Focus = {
  secondReplication: TWIN_REPLICATION,
  registerClients: 4,
  counterClients: 3,
  transferClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  moveSlotsEveryMs: 100,
  exchangeEveryMs: 400,
  crashEveryMs: 1000,
  thinkMeanMs: 10,
};

export const MIXED_UP_LOGS: Mutation = {
  name: 'message-reaches-other-protocol',
  sentence: "Now and then a message about a group's log reaches the log that another protocol keeps for it.",
  focus: SIDE_BY_SIDE,
  apply() {
    let messages = 0;
    return patchMethod(
      ReplicatedLogs.prototype,
      'receive',
      (original) =>
        function (this: ReplicatedLogs, from, kind, logNumber, body) {
          const isMisled = ++messages % 50 === 0 && toGroupId(logNumber) > 0;
          original.call(this, from, kind, isMisled ? toGroupId(logNumber) : logNumber, body);
        },
    );
  },
};
