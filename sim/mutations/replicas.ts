/** Planted bugs in eventual buckets whose replicas change (see `index.ts`). */
import type { ReplicaSet } from '../../src/protocol/quorum/types.js';
import { ReplicaSets } from '../../src/replication/quorum/replica-sets.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import type { Mutation } from './mutation.js';

/** Clients use only eventual buckets, whose slots move from group to group. */
export const CHANGING_REPLICAS: Focus = {
  eventualClients: 8,
  looseClients: 0,
  transferClients: 0,
  registerClients: 0,
  counterClients: 0,
  writeOnceClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  exchangeEveryMs: 0,
  wipeWithinMs: 0,
  thinkMeanMs: 5,
  replicaChangesEveryMs: 500,
};

const CALM: Focus = {
  ...CHANGING_REPLICAS,
  crashEveryMs: 0,
  awayEveryMs: 0,
  partitionEveryMs: 0,
  pauseEveryMs: 0,
  clockJumpEveryMs: 0,
  quorum: { hintedHandoff: false, repairIntervalMs: 3000 },
};

/** Replica sets as they appear to a coordinator that ignores the former replicas. */
function withoutTheOld(): () => void {
  const changed = new WeakMap<ReplicaSet, ReplicaSet>();
  const newOnly = (set: ReplicaSet): ReplicaSet => {
    const { parts } = set;
    if (parts === undefined) return set;
    const known = changed.get(set) ?? { ...set, parts: [parts[0]!] };
    changed.set(set, known);
    return known;
  };
  return patchMethod(
    ReplicaSets.prototype,
    'at',
    (original) =>
      function (this: ReplicaSets, slot, bucketId) {
        return newOnly(original.call(this, slot, bucketId));
      },
  );
}

export const REPLICA_MUTATIONS: readonly Mutation[] = [
  {
    name: 'new-replicas-answer-at-once',
    sentence: 'While replicas change, a quorum of the new ones is enough.',
    checker: 'eventual',
    focus: CALM,
    steps: 30_000,
    firstSeed: 10,
    apply: withoutTheOld,
  },
];
