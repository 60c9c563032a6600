/** Planted bugs of nodes whose disk stores are damaged, or lose slots: see `index.ts`. */

import { DamageTracker } from '../../src/engine/repair/damage.js';
import { UNREADABLE } from '../../src/protocol/quorum/types.js';
import { LogGroups } from '../../src/replication/log/log-groups.js';
import { SlotMajorityChecker } from '../../src/replication/log/transfer/slot-majority-checker.js';
import { QuorumStore } from '../../src/store/eventual/quorum-store.js';
import { DamagedRecords } from '../../src/store/machine/damaged-records.js';
import { SlotRepairs } from '../../src/store/slots/slot-repairs.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import { withoutSlowFaults } from './focus.js';
import type { Mutation } from './mutation.js';

/** Written data soon exists only on disk, where it is damaged. */
export const DAMAGED_STORES: Focus = {
  damageStoresEveryMs: 150,
  crashEveryMs: 2000,
  massCrashRate: 0,
  powerLossRate: 0,
  downMeanMs: 50,
  thinkMeanMs: 10,
  checkpointIntervalMs: 500,
  limits: { journalWriteBackMs: 500, journalWriteBackBytes: 4096, retainedLogEntries: 0 },
};

/** Fast nodes and links, so that much is written between two faults. */
const QUICK: Focus = {
  thinkMeanMs: 3,
  pauseEveryMs: 0,
  clockJumpEveryMs: 0,
  diskStallEveryMs: 0,
  brokenLinkEveryMs: 0,
  awayEveryMs: 0,
  partitionEveryMs: 0,
  electionTimeoutMs: 150,
  heartbeatIntervalMs: 30,
  network: { minimumLatencyMs: 0.1, meanExtraLatencyMs: 0.5 },
  disk: { syncMeanMs: 0.4 },
};

const QUICK_DAMAGE: Focus = {
  ...DAMAGED_STORES,
  ...QUICK,
  damageStoresEveryMs: 25,
  lostStoreRate: 0,
  checkpointIntervalMs: 100,
};

/** One node often loses notes, and the others keep their logs, so that no snapshot replaces its records. */
const LOST_NOTES: Focus = {
  ...QUICK_DAMAGE,
  lostStoreRate: 1,
  damageStoresEveryMs: 300,
  thinkMeanMs: 30,
  counterClients: 8,
  eventualClients: 0,
  engine: 'lmdb',
  limits: { retainedLogEntries: 10_000 },
};

/** Slots of linearizable buckets that become unreadable, or differ at the end. */
const LOST_SLOTS: Focus = {
  ...QUICK,
  loseSlotsEveryMs: 20,
  crashEveryMs: 3000,
  downMeanMs: 50,
  wipeWithinMs: 0,
  counterClients: 8,
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  checkpointIntervalMs: 500,
};

/** Two replicas have most writes, while the third lacks them for a while. */
const EVENTUAL_ALONE: Focus = {
  ...QUICK_DAMAGE,
  partitionEveryMs: 300,
  partitionMeanMs: 300,
  eventualClients: 10,
  transferClients: 0,
  registerClients: 0,
  counterClients: 0,
  writeOnceClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  quorum: { engine: 'lmdb', readRepair: false, hintedHandoff: false, repairIntervalMs: 10_000 },
  pastReadRate: 0.5,
};

/** Disks are replaced, and later most members of a group lose their stores at once. Runs are quiet otherwise, because each recovery takes seconds. */
export const LOST_MAJORITY: Focus = {
  ...DAMAGED_STORES,
  ...QUICK,
  losesMostStores: true,
  damageStoresEveryMs: 100,
  crashEveryMs: 0,
  electionTimeoutMs: 300,
  heartbeatIntervalMs: 100,
  registerClients: 2,
  counterClients: 1,
  transferClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  thinkMeanMs: 100,
};

export const STORE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'lost-store-ends-membership',
    sentence:
      'A member that has joined its group later and lost its store waits for a leader to admit it again.',
    checker: 'liveness',
    focus: LOST_MAJORITY,
    steps: 40_000,
    apply: () => patchMethod(LogGroups.prototype, 'hasLog', () => () => false),
  },
  {
    name: 'damaged-record-is-absent',
    sentence:
      'A replica of an eventual bucket answers that it has no record where it cannot read the one it has.',
    checker: 'eventual',
    focus: EVENTUAL_ALONE,
    firstSeed: 9,
    apply: () =>
      patchMethod(
        QuorumStore.prototype,
        'read',
        (original) =>
          function (this: QuorumStore, ...args) {
            const record = original.apply(this, args);
            return record === UNREADABLE ? undefined : record;
          },
      ),
  },
  {
    name: 'lost-damage-list-is-empty',
    sentence: 'A table whose list of damage is lost counts as intact, so a destroyed key reads as absent.',
    checker: 'exactly once',
    focus: LOST_NOTES,
    steps: 30_000,
    nodes: 3,
    firstSeed: 10,
    apply: () => patchMethod(DamageTracker.prototype, 'addDoubt', () => () => {}),
  },
  {
    name: 'damaged-record-becomes-older',
    sentence: 'A damaged record is replaced by whatever another replica has, which may be older.',
    checker: 'exactly once',
    focus: { ...QUICK_DAMAGE, eventualClients: 0, counterClients: 8, registerClients: 8, engine: 'lmdb' },
    firstSeed: 2,
    steps: 30_000,
    apply: () =>
      patchMethod(
        DamagedRecords.prototype,
        'encodeRequest',
        (original) =>
          function (this: DamagedRecords, wanted) {
            const anyVersion = wanted.map(({ bucketId, part }) => ({
              bucketId,
              part: { ...part, version: 0 },
            }));
            return original.call(this, anyVersion, 0);
          },
      ),
  },
  {
    name: 'minority-is-right',
    sentence: 'A slot that differs between replicas is repaired from those that are fewer.',
    checker: 'liveness',
    focus: withoutSlowFaults(LOST_SLOTS),
    apply: () =>
      patchMethod(SlotMajorityChecker.prototype, 'findMajority', () => (holders) => {
        const [fewest] = [...holders].sort(([, left], [, right]) => left.length - right.length);
        return fewest?.[0];
      }),
  },
  {
    name: 'late-slot-repeats-entries',
    sentence: 'A slot that was missing gets entries again that its new content already reflects.',
    checker: 'exactly once',
    focus: LOST_SLOTS,
    steps: 30_000,
    apply: () =>
      patchMethod(
        SlotRepairs.prototype,
        'complete',
        (original) =>
          function (this: SlotRepairs, slot, index, history) {
            return original.call(this, slot, this.getSince(slot) ?? index, history);
          },
      ),
  },
];
