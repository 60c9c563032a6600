/** Planted bugs in rings whose members leave, die and join (see `index.ts`). */
import { Refill } from '../../src/protocol/anti-entropy/refill.js';
import type { RepairGroup } from '../../src/protocol/anti-entropy/repair-groups.js';
import { MemberNeighbours } from '../../src/protocol/chord/member-neighbours.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import type { Mutation } from './mutation.js';

/** The only fault is that messages are lost, so that some replicas lack records that others have. */
const CHANGING_RING: Focus = {
  topology: 'chord',
  ringChangesEveryMs: 500,
  eventualClients: 4,
  looseClients: 8,
  crashEveryMs: 0,
  awayEveryMs: 0,
  partitionEveryMs: 0,
  brokenLinkEveryMs: 0,
  pauseEveryMs: 0,
  diskStallEveryMs: 0,
  clockJumpEveryMs: 0,
  clockSkewMaxMs: 0,
  wrongClockMs: 0,
  thinkMeanMs: 20,
  disk: { syncFailureRate: 0 },
  network: { dropRate: 0.1, resetRate: 0 },
  quorum: { readRepair: false, hintedHandoff: false, timeoutMs: 200, repairIntervalMs: 3000 },
};

/** The group as it appears to nodes that receive nothing from leaving members. */
function withoutDepartures(group: RepairGroup): RepairGroup {
  const { changing } = group;
  if (changing === undefined) return group;
  const buckets = new Map(
    [...changing.buckets].map(([id, replicas]) => {
      const isLeft = replicas.before.some((node) => changing.leaving.includes(node));
      return [id, isLeft ? { ...replicas, before: [] } : replicas];
    }),
  );
  return { ...group, changing: { ...changing, buckets } };
}

export const MEMBER_MUTATIONS: readonly Mutation[] = [
  {
    name: 'leaves-with-its-keys',
    sentence: 'A node that leaves a ring does not hand its keys over.',
    checker: 'eventual',
    focus: CHANGING_RING,
    steps: 15_000,
    firstSeed: 3,
    apply: () =>
      patchMethod(
        Refill.prototype,
        'setGroups',
        (original) =>
          function (this: Refill, groups) {
            original.call(this, groups.map(withoutDepartures));
          },
      ),
  },
  {
    name: 'joins-without-keys',
    sentence: 'A node that joins a ring answers for its keys before it has them.',
    checker: 'eventual',
    focus: CHANGING_RING,
    steps: 15_000,
    firstSeed: 2,
    apply: () => patchMethod(Refill.prototype, 'isEnough', () => () => true),
  },
  {
    name: 'keeps-dead-successors',
    sentence: 'A ring member keeps a dead node as its successor.',
    checker: 'ring',
    focus: CHANGING_RING,
    steps: 15_000,
    apply: () => patchMethod(MemberNeighbours.prototype, 'dropFirst', () => () => {}),
  },
];
