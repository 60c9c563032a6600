/** Planted bugs in eventual buckets (see `index.ts`). */

import { computeKeyHash } from '../../src/base/slots.js';
import { AntiEntropy } from '../../src/protocol/anti-entropy/anti-entropy.js';
import { Filling } from '../../src/protocol/anti-entropy/filling.js';
import { PurgeDriver } from '../../src/protocol/anti-entropy/purge.js';
import { QuorumCore } from '../../src/protocol/quorum/core.js';
import { Participant } from '../../src/protocol/quorum/participant.js';
import { ReadRepair } from '../../src/protocol/quorum/read-repair.js';
import { QuorumReads } from '../../src/protocol/quorum/reads.js';
import {
  isDead,
  type MutationPurpose,
  type QuorumRead,
  type QuorumRecord,
  type QuorumWrite,
} from '../../src/protocol/quorum/types.js';
import { QuorumWrites } from '../../src/protocol/quorum/writes.js';
import { HybridClock } from '../../src/protocol/time/hybrid-clock.js';
import { QuorumStore } from '../../src/store/eventual/quorum-store.js';
import { RemovalBounds } from '../../src/store/eventual/removal-bounds.js';
import { StoredBucket } from '../../src/store/eventual/stored-bucket.js';
import { patchMethod, undoAll } from '../patch.js';
import type { Focus } from '../swarm.js';
import { IDLE, withoutSlowFaults } from './focus.js';
import type { Mutation } from './mutation.js';
import { isolateEach, restartWithWrongClock } from './scenarios.js';

/** Clients use only eventual buckets, and clocks agree. */
const EVENTUAL: Focus = {
  eventualClients: 6,
  looseClients: 0,
  transferClients: 0,
  registerClients: 2,
  counterClients: 0,
  writeOnceClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  clockSkewMaxMs: 0,
  clockDriftMax: 0,
  clockJumpEveryMs: 0,
  wrongClockMs: 0,
  wipeWithinMs: 0,
  quorum: { antiEntropy: true, maxClockDriftMs: 500 },
};

/** One node after the other is away for longer than deletions are remembered. */
const LONG_ABSENCES: Focus = {
  ...EVENTUAL,
  eventualClients: 16,
  registerClients: 0,
  crashEveryMs: 0,
  massCrashRate: 0,
  partitionEveryMs: 0,
  awayEveryMs: 1000,
  awayMeanMs: 8_000,
  thinkMeanMs: 60,
  quorum: {
    ...EVENTUAL.quorum,
    readRepair: false,
    hintedHandoff: false,
    maxClockDriftMs: 100,
    maxHintAgeMs: 500,
    tombstoneGraceMs: 500,
    repairIntervalMs: 200,
  },
};

/** The same faults, with keys that are removed when they have not been used for a moment. */
const LONG_ABSENCES_OF_EVICTED: Focus = {
  ...LONG_ABSENCES,
  eventualClients: 0,
  evictingClients: 16,
  awayMeanMs: 4000,
};

const CUT_OFF: Focus = {
  ...EVENTUAL,
  crashEveryMs: 0,
  partitionEveryMs: 300,
  partitionMeanMs: 300,
  oneWayRate: 0.3,
  thinkMeanMs: 1,
  homeRate: 0,
  clientTimeoutMs: 3000,
  quorum: {
    ...EVENTUAL.quorum,
    readRepair: true,
    hintedHandoff: true,
    timeoutMs: 200,
    maxHintAgeMs: 20_000,
    tombstoneGraceMs: 20_000,
    maxHintBytes: 256 * 1024,
    repairIntervalMs: 3000,
  },
};

const UNSYNCED: Focus = {
  ...EVENTUAL,
  crashEveryMs: 0,
  powerLossRate: 1,
  diskStallEveryMs: 500,
  diskStallMeanMs: 200,
  thinkMeanMs: 1,
  quorum: { ...EVENTUAL.quorum, hintedHandoff: false },
};

/** Mutations are lost on their way to one replica, which lacks them until replicas are compared. */
const LOSSES: Focus = {
  ...EVENTUAL,
  looseClients: 6,
  crashEveryMs: 0,
  partitionEveryMs: 0,
  pauseEveryMs: 0,
  thinkMeanMs: 10,
  homeRate: 0,
  network: { dropRate: 0.08 },
  quorum: {
    ...EVENTUAL.quorum,
    readRepair: true,
    readRepairChance: 0,
    hintedHandoff: false,
    timeoutMs: 200,
    repairIntervalMs: 3000,
  },
};

/**
 * Of the two copies of a write that count, one is lost when a machine with a stalled disk loses power. The third copy was lost on
 * its way. There are no other faults, so that there are many writes to lose.
 */
const UNSYNCED_AND_LOST: Focus = {
  ...UNSYNCED,
  eventualClients: 16,
  registerClients: 0,
  pastReadRate: 0.6,
  awayEveryMs: 0,
  partitionEveryMs: 0,
  pauseEveryMs: 0,
  diskStallEveryMs: 250,
  diskStallMeanMs: 400,
  tornWriteRate: 0,
  downMeanMs: 50,
  disk: { syncMeanMs: 25 },
  network: { dropRate: 0.2, meanExtraLatencyMs: 0.5 },
  quorum: { ...LOSSES.quorum, readRepair: false, repairIntervalMs: 10_000 },
};

/**
 * A node loses its disk while mutations are lost on their way, so that it had one of only two copies of some writes. By then
 * there are many keys, which are read repeatedly while the node slowly gets them back.
 */
const WIPED: Focus = {
  ...LOSSES,
  eventualClients: 16,
  looseClients: 0,
  registerClients: 0,
  pastReadRate: 0.6,
  wipeWithinMs: 8000,
  wipeAgainMeanMs: 0,
  thinkMeanMs: 20,
  network: { dropRate: 0.15 },
  quorum: {
    ...LOSSES.quorum,
    readRepair: false,
    repairIntervalMs: 10_000,
    repairBytesPerSecond: 100,
  },
};

/** The same faults occur repeatedly, and clients are slow, so that lost keys are read before they are written again. */
const WIPED_AGAIN: Focus = {
  ...WIPED,
  awayEveryMs: 0,
  powerLossRate: 0,
  wipeAgainMeanMs: 2000,
  thinkMeanMs: 100,
};

/** The node with the empty disk is refilled slowly, has written its data back by then, and dies once more. */
const WIPED_AND_KILLED: Focus = {
  ...WIPED,
  crashEveryMs: 1500,
  massCrashRate: 1,
  downMeanMs: 50,
  wipeWithinMs: 4000,
  thinkMeanMs: 8,
  checkpointIntervalMs: 500,
  limits: { journalWriteBackMs: 500 },
  quorum: { ...WIPED.quorum, timeoutMs: 1000 },
};

const SKEWED: Focus = {
  ...EVENTUAL,
  clockSkewMaxMs: 2000,
  homeRate: 0,
  thinkMeanMs: 1,
  quorum: { ...EVENTUAL.quorum, maxClockDriftMs: 10_000 },
};

/** Further ahead than any configured drift. */
const FAR_AHEAD_MS = 1e9;

/** Returns a read that completes after a single reply. */
function satisfiedWithOne(read: QuorumRead): QuorumRead {
  return {
    kind: 'read',
    bucketId: read.bucketId,
    key: read.key,
    replicas: read.replicas,
    r: 1,
    repair: read.repair,
    found: (record) => read.found(record),
    failed: (reason) => read.failed(reason),
  };
}

/** Makes records that are sent for this purpose overwrite any existing record. */
function overwriteBy(purpose: MutationPurpose): () => void {
  let overwrites = false;
  return undoAll([
    patchMethod(
      Participant.prototype,
      'mutate',
      (original) =>
        function (this: Participant, from, message) {
          overwrites = message.purpose === purpose;
          original.call(this, from, message);
          overwrites = false;
        },
    ),
    patchMethod(
      StoredBucket.prototype,
      'merge',
      (original) =>
        function (this: StoredBucket, key, value, version, expiresAtMs, nowMs) {
          if (overwrites) this.engine.remove(computeKeyHash(key), key);
          return original.call(this, key, value, version, expiresAtMs, nowMs);
        },
    ),
  ]);
}

/** Each repair of a key sends the record of the previous repair. */
function repairWithOlder(): () => void {
  const records = new WeakMap<ReadRepair, Map<string, QuorumRecord>>();
  return patchMethod(
    ReadRepair.prototype,
    'repair',
    (original) =>
      function (this: ReadRepair, peer, read, member, record) {
        const last = records.get(this) ?? new Map<string, QuorumRecord>();
        records.set(this, last);
        const name = `${read.read.bucketId}/${read.read.key.toString('latin1')}`;
        const older = last.get(name) ?? record;
        last.set(name, record);
        original.call(this, peer, read, member, older);
      },
  );
}

export const EVENTUAL_MUTATIONS: readonly Mutation[] = [
  {
    name: 'wiped-replica-answers',
    sentence: 'A replica that has lost its disk answers reads at once.',
    checker: 'eventual',
    focus: WIPED_AGAIN,
    steps: 30_000,
    firstSeed: 8,
    apply: () => patchMethod(Filling.prototype, 'isFilling', () => () => false),
  },
  {
    name: 'filled-is-noted-too-soon',
    sentence: 'A checkpoint says that a replica without its disk is filled before it is.',
    checker: 'eventual',
    focus: WIPED_AND_KILLED,
    firstSeed: 95,
    steps: 30_000,
    apply: () =>
      patchMethod(
        QuorumStore.prototype,
        'encodeMetadata',
        (original) =>
          function (this: QuorumStore) {
            const { filled } = this;
            this.filled = true;
            const metadata = original.call(this);
            this.filled = filled;
            return metadata;
          },
      ),
  },
  {
    name: 'repair-ignores-tombstones',
    sentence: 'Anti-entropy does not take deleted keys from other replicas.',
    checker: 'convergence',
    focus: withoutSlowFaults(LONG_ABSENCES),
    apply: () =>
      patchMethod(
        StoredBucket.prototype,
        'mergeRepaired',
        (original) =>
          function (this: StoredBucket, key, value, version, expiresAtMs, nowMs, seenMs) {
            if (isDead({ expiresAtMs }, nowMs)) return 'older';
            return original.call(this, key, value, version, expiresAtMs, nowMs, seenMs);
          },
      ),
  },
  {
    name: 'purge-without-agreement',
    sentence: 'Tombstones are purged although a replica does not hold them.',
    checker: 'eventual',
    focus: LONG_ABSENCES,
    firstSeed: 100,
    steps: 60_000,
    apply: () =>
      undoAll([
        patchMethod(PurgeDriver.prototype, 'mayPurge', () => () => true),
        patchMethod(
          StoredBucket.prototype,
          'purge',
          (original) =>
            function (this: StoredBucket, slot, _digest, throughMs) {
              return original.call(this, slot, undefined, throughMs);
            },
        ),
      ]),
  },
  {
    name: 'evictions-leave-no-bound',
    sentence: 'No replica remembers up to which version records were evicted.',
    checker: 'eventual',
    focus: LONG_ABSENCES_OF_EVICTED,
    firstSeed: 31,
    steps: 30_000,
    apply: () =>
      undoAll([
        patchMethod(RemovalBounds.prototype, 'mayReplace', () => () => false),
        patchMethod(RemovalBounds.prototype, 'refusedBelow', () => () => 0),
        patchMethod(StoredBucket.prototype, 'hiddenBelow', () => () => 0),
      ]),
  },
  {
    name: 'hints-overwrite',
    sentence: 'A hint replaces what its target holds, newer or not.',
    checker: 'eventual',
    focus: CUT_OFF,
    firstSeed: 4,
    apply: () => overwriteBy('hint'),
  },
  {
    name: 'drift-is-not-refused',
    sentence: 'A node accepts and assigns versions from any future.',
    checker: 'clocks',
    focus: { ...IDLE, eventualClients: 6, homeRate: 1, quorum: { ...EVENTUAL.quorum } },
    nodes: 3,
    scenario: restartWithWrongClock(5000),
    apply: () =>
      undoAll([
        patchMethod(
          QuorumCore.prototype,
          'step',
          (original) =>
            function (this: QuorumCore, from, message, nowMs, timeMs) {
              const seenMs = message.kind === 'mutate' ? timeMs + FAR_AHEAD_MS : timeMs;
              original.call(this, from, message, nowMs, seenMs);
            },
        ),
        patchMethod(
          AntiEntropy.prototype,
          'step',
          (original) =>
            function (this: AntiEntropy, from, body, nowMs, timeMs) {
              original.call(this, from, body, nowMs, timeMs + FAR_AHEAD_MS);
            },
        ),
        patchMethod(
          HybridClock.prototype,
          'next',
          (original) =>
            function (this: HybridClock, timeMs, atLeastAbove) {
              return (
                original.call(this, timeMs, atLeastAbove) ||
                original.call(this, timeMs + FAR_AHEAD_MS, atLeastAbove)
              );
            },
        ),
      ]),
  },
  {
    name: 'replicas-acknowledge-unsynced',
    sentence: 'A replica acknowledges a write before its journal has it.',
    checker: 'eventual',
    focus: UNSYNCED,
    firstSeed: 2,
    apply: () =>
      patchMethod(
        QuorumCore.prototype,
        'takeEffects',
        (original) =>
          function (this: QuorumCore) {
            const effects = original.call(this);
            const messages = [...effects.messages, ...effects.messagesAfterPersist];
            return { ...effects, messages, messagesAfterPersist: [] };
          },
      ),
  },
  {
    name: 'coordinator-counts-itself-unsynced',
    sentence: 'A coordinator counts its own copy of a write before its journal has it.',
    checker: 'eventual',
    focus: UNSYNCED_AND_LOST,
    firstSeed: 51,
    steps: 30_000,
    apply: () =>
      patchMethod(
        QuorumCore.prototype,
        'takeEffects',
        (original) =>
          function (this: QuorumCore) {
            const effects = original.call(this);
            if (effects.persistId !== 0) this.persisted(effects.persistId);
            return effects;
          },
      ),
  },
  {
    name: 'reads-ask-one-replica',
    sentence: 'A read answers before r replicas have.',
    checker: 'eventual',
    focus: withoutSlowFaults(CUT_OFF),
    apply: () =>
      patchMethod(
        QuorumReads.prototype,
        'read',
        (original) =>
          function (this: QuorumReads, read, keyHash) {
            original.call(this, satisfiedWithOne(read), keyHash);
          },
      ),
  },
  {
    name: 'repeats-are-new-writes',
    sentence: 'A write that comes again gets another version, and replaces what was written since.',
    checker: 'eventual',
    focus: { ...IDLE, eventualClients: 8, repeatsEventualWrites: true, clientTimeoutMs: 100 },
    nodes: 3,
    scenario: isolateEach(300),
    apply: () =>
      patchMethod(
        QuorumWrites.prototype,
        'write',
        (original) =>
          function (this: QuorumWrites, write, keyHash) {
            const unversioned: QuorumWrite = {
              ...write,
              version: undefined,
              written: (outcome) => write.written(outcome),
            };
            original.call(this, unversioned, keyHash);
          },
      ),
  },
  {
    name: 'restamp-is-skipped',
    sentence: 'A write that met a newer version is acknowledged all the same.',
    checker: 'eventual',
    focus: SKEWED,
    firstSeed: 3,
    apply: () =>
      patchMethod(
        QuorumWrites.prototype,
        'acknowledged',
        (original) =>
          function (this: QuorumWrites, peer, id, notes) {
            return original.call(
              this,
              peer,
              id,
              notes.filter(({ what }) => what !== 'newer'),
            );
          },
      ),
  },
  {
    name: 'read-repair-with-the-older',
    sentence: 'Read repair replaces what a replica holds by an older record than the newest one.',
    checker: 'eventual',
    focus: { ...LOSSES, quorum: { ...LOSSES.quorum, readRepairChance: 1 } },
    firstSeed: 2,
    steps: 30_000,
    apply: () => undoAll([overwriteBy('repair'), repairWithOlder()]),
  },
];
