/**
 * Planted bugs: they prove that the checkers can detect failures. Each mutation changes real code from outside while a run
 * lasts, and the simulator must find it within a bounded number of seeds (`test/sim/planted-bugs.ts`).
 *
 * Bugs that need a rare chain of events (a vote given twice across a restart, figure 8 of the Raft paper) are left to the tests
 * of the Raft core, which play the chain. Bugs of the eventual buckets are in `eventual.ts`.
 */

import { DiskStores } from '../../src/engine/disk/disk-stores.js';
import { InterruptedCheckpoint } from '../../src/engine/ledger/interrupted-checkpoint.js';
import { PartWriter } from '../../src/engine/sequential/part.js';
import type { Env } from '../../src/env/env.js';
import { ClockFile } from '../../src/node/directory/clock-file.js';
import { RollbackCheck } from '../../src/node/directory/rollback-check.js';
import { Relays } from '../../src/peers/relays.js';
import type { LogEntry } from '../../src/protocol/log-core.js';
import { RaftCore } from '../../src/protocol/raft/core.js';
import { Election } from '../../src/protocol/raft/election.js';
import { MembershipChanger } from '../../src/protocol/raft/members.js';
import { PowerLossRecovery } from '../../src/protocol/raft/power-loss-recovery.js';
import { VoterSet } from '../../src/protocol/raft/quorum.js';
import { LeaderReads } from '../../src/protocol/raft/reads.js';
import { Replication } from '../../src/protocol/raft/replication.js';
import { RaftState } from '../../src/protocol/raft/state.js';
import { ClusterTime } from '../../src/protocol/time/cluster-time.js';
import { MemberIds } from '../../src/replication/log/leadership/member-ids.js';
import { MemberLag } from '../../src/replication/log/leadership/member-lag.js';
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import { Replica } from '../../src/replication/log/replica/replica.js';
import { StallWatch } from '../../src/replication/stall-watch.js';
import { BatchBuilder } from '../../src/store/machine/batch.js';
import { SlotTransfers } from '../../src/store/machine/slot-transfers.js';
import { RecentReplies } from '../../src/store/sessions/recent-replies.js';
import { Session, SessionTable } from '../../src/store/sessions/sessions.js';
import { HeldSlots } from '../../src/store/slots/held-slots.js';
import { IncomingSlots } from '../../src/store/slots/incoming-slots.js';
import { readSlotPart } from '../../src/store/slots/slot-stream.js';
import { SlotTable } from '../../src/store/slots/slot-table.js';
import { EndMarker } from '../../src/wal/end-marker.js';
import { STORED_WITHIN_MS } from '../checkers/sleep-ledger.js';
import { Inode } from '../env/inode.js';
import { sleepCluster } from '../faults/sleeps.js';
import type { AnyReplica } from '../observe.js';
import { patchGetter, patchHidden, patchMethod, undoAll } from '../patch.js';
import type { Focus } from '../swarm.js';
import { JOB_MUTATIONS } from './application/jobs.js';
import { LEDGER_MUTATIONS } from './application/ledger.js';
import { LOCAL_READ_MUTATIONS } from './application/local-reads.js';
import { HELD_LOCK_MUTATIONS } from './application/locks.js';
import { TABLE_MUTATIONS } from './application/tables.js';
import { TOUR_MUTATIONS } from './application/tours/index.js';
import { TRANSACTION_MUTATIONS } from './application/transactions.js';
import { MEMBER_MUTATIONS } from './chord-members.js';
import { COLLECTION_MUTATIONS } from './collections.js';
import { COPY_MUTATIONS } from './copies.js';
import { DEFAULT_BUCKET_MUTATIONS } from './default-bucket.js';
import { EVENTUAL_MUTATIONS } from './eventual.js';
import { EXCUSE_MUTATIONS } from './excuses.js';
import { IDLE, withoutSlowFaults } from './focus.js';
import { FULL_DISK_MUTATIONS } from './full-disk.js';
import { migratePastLaggingReplica } from './lagging-import.js';
import { CHUNK_MUTATIONS } from './large-strings.js';
import { LEVEL_MUTATIONS } from './levels.js';
import { LOCK_MUTATIONS } from './locks.js';
import { LOG_REPLICA_MUTATIONS } from './log-replicas.js';
import { MENCIUS_MUTATIONS } from './mencius.js';
import type { Mutation } from './mutation.js';
import { PAIR_READ_MUTATIONS } from './pair-reads.js';
import { PRIMARY_MUTATIONS } from './primary.js';
import { QUEUE_MUTATIONS } from './queues.js';
import { REPLACEMENT_MUTATIONS } from './replacements.js';
import { REPLICA_MUTATIONS } from './replicas.js';
import {
  campaignBehind,
  interruptCheckpoint,
  isolateEach,
  partitionWithLearners,
  restartAll,
  restartEach,
  runFor,
} from './scenarios.js';
import { SCRIPT_MUTATIONS } from './scripts.js';
import { FAILOVER_MUTATIONS } from './serving/failovers.js';
import { INVARIANT_MUTATIONS } from './serving/invariants.js';
import { NOTICE_MUTATIONS } from './serving/notices.js';
import { READ_ORDER_MUTATIONS } from './serving/read-order.js';
import { SLIP_MUTATIONS } from './serving/slips.js';
import { STOP_MUTATIONS } from './serving/stops.js';
import { SYNC_MUTATIONS } from './serving/syncs.js';
import { TAKEOVER_MUTATIONS } from './serving/takeovers.js';

import { MIXED_UP_LOGS } from './side-by-side.js';

import { STORE_MUTATIONS } from './store.js';
import { LOG_MUTATIONS } from './wal.js';
import { WATCH_MUTATIONS } from './watch.js';

/** Many clients of the replicated groups, and no other clients, which would use up the steps of a run. */
const BUSY_GROUPS: Focus = {
  registerClients: 8,
  counterClients: 8,
  transferClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  eventualClients: 0,
  looseClients: 0,
};

const POWER_LOSSES: Focus = { crashEveryMs: 600, massCrashRate: 0.3, powerLossRate: 1, downMeanMs: 50 };

const STALLED_DISKS: Focus = {
  ...POWER_LOSSES,
  ...BUSY_GROUPS,
  crashEveryMs: 300,
  disk: { syncMeanMs: 25 },
  diskStallEveryMs: 500,
  diskStallMeanMs: 200,
  electionTimeoutMs: 150,
  heartbeatIntervalMs: 30,
  thinkMeanMs: 1,
};

/** One machine after another loses acknowledged writes, while others are briefly partitioned or down. */
const UNSYNCED: Focus = {
  ...BUSY_GROUPS,
  sync: 'never',
  powerLossRate: 1,
  crashEveryMs: 200,
  massCrashRate: 0.3,
  downMeanMs: 50,
  partitionEveryMs: 300,
  partitionMeanMs: 300,
  electionTimeoutMs: 150,
  heartbeatIntervalMs: 30,
  thinkMeanMs: 1,
};

const STALE_LEADERS: Focus = {
  ...BUSY_GROUPS,
  electionTimeoutMs: 150,
  heartbeatIntervalMs: 50,
  pauseEveryMs: 500,
  pauseMeanMs: 600,
  isolatedPauseRate: 1,
  partitionEveryMs: 500,
  partitionMeanMs: 500,
  leaderBias: 1,
  homeRate: 1,
  clientTimeoutMs: 300,
  thinkMeanMs: 1,
  registerClients: 16,
  counterClients: 0,
  writeOnceClients: 0,
};

const MOVING_SLOTS: Focus = {
  ...BUSY_GROUPS,
  transferClients: 2,
  moveSlotsEveryMs: 30,
  evictingClients: 0,
  wipeWithinMs: 0,
  crashEveryMs: 500,
  downMeanMs: 200,
  checkpointIntervalMs: 500,
  electionTimeoutMs: 150,
  heartbeatIntervalMs: 30,
  thinkMeanMs: 2,
};

const RESTARTS: Focus = {
  crashEveryMs: 150,
  massCrashRate: 0.3,
  downMeanMs: 20,
  electionTimeoutMs: 150,
  heartbeatIntervalMs: 30,
  counterClients: 4,
};

const SNAPSHOTS: Focus = {
  limits: { retainedLogEntries: 0, maxFrameBytes: 16 * 1024 },
  crashEveryMs: 500,
  downMeanMs: 500,
  checkpointIntervalMs: 500,
  valueBytes: 3000,
  writeOnceClients: 3,
  counterClients: 3,
  thinkMeanMs: 1,
};

const MISPLACED_DISKS: Focus = {
  ...BUSY_GROUPS,
  misplaceEveryMs: 1000,
  crashEveryMs: 1500,
  massCrashRate: 0,
  downMeanMs: 3000,
  electionTimeoutMs: 150,
  heartbeatIntervalMs: 30,
  thinkMeanMs: 10,
};

/** Only clock faults occur, so that TTLs can be checked with a tight tolerance. */
const STEPPING_CLOCKS: Focus = {
  clockSkewMaxMs: 0,
  clockDriftMax: 0,
  clockJumpEveryMs: 400,
  clockJumpMaxMs: 100,
  clockStepBackMs: 60_000,
  wrongClockMs: 0,
  crashEveryMs: 0,
  awayEveryMs: 0,
  wipeWithinMs: 0,
  pauseEveryMs: 0,
  partitionEveryMs: 0,
  misplaceEveryMs: 0,
  network: { slowFrameRate: 0, meanExtraLatencyMs: 0.5 },
  expiryClients: 6,
  thinkMeanMs: 10,
};

/** Clients stay with their nodes, and so meet leaders that are cut off. */
const PINNED_CLIENTS: Focus = {
  ...IDLE,
  registerClients: 8,
  counterClients: 4,
  homeRate: 1,
  clientTimeoutMs: 100,
  electionTimeoutMs: 150,
  heartbeatIntervalMs: 50,
};

const ISOLATED_LEADERS = { focus: PINNED_CLIENTS, nodes: 3, scenario: isolateEach(600) };

const WRITERS: Focus = { ...IDLE, writeOnceClients: 4, thinkMeanMs: 20, checkpointIntervalMs: 200 };

/** A node that was down needs a snapshot. */
const SHORT_LOGS: Focus = { ...WRITERS, limits: { retainedLogEntries: 0, maxFrameBytes: 16 * 1024 } };

const EMPTY = Buffer.alloc(0);

function isEntry(value: unknown): value is LogEntry {
  return typeof value === 'object' && value !== null && 'payload' in value && 'index' in value;
}

/** Returns the entry with the replica's own wall time as its timestamp (bytes 1 to 8 of the payload). */
function withLocalTimestamp(replica: object, entry: unknown): unknown {
  if (!(replica instanceof DataReplica) || !isEntry(entry) || entry.payload.length < 9) return entry;
  const host: unknown = Reflect.get(replica, 'host');
  if (!isHost(host)) return entry;
  const payload = Buffer.from(entry.payload);
  payload.writeBigUInt64LE(BigInt(host.env.clock.wallMs()), 1);
  return { ...entry, payload };
}

function isHost(value: unknown): value is { readonly env: Env } {
  return typeof value === 'object' && value !== null && 'env' in value;
}

function useWallClockTimestamps(): () => void {
  let wallMs: number | undefined;
  return undoAll([
    patchHidden(DataReplica.prototype, 'proposeBuffered', (receiver, args, next) => {
      const host: unknown = Reflect.get(receiver, 'host');
      wallMs = isHost(host) ? host.env.clock.wallMs() : undefined;
      next(args);
      wallMs = undefined;
    }),
    patchMethod(
      BatchBuilder.prototype,
      'take',
      (original) =>
        function (this: BatchBuilder, nowMs) {
          return original.call(this, wallMs ?? nowMs);
        },
    ),
  ]);
}

export const RAFT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'sync-does-nothing',
    sentence: 'The disk reports a sync as complete without writing anything.',
    checker: 'log agreement',
    focus: WRITERS,
    nodes: 3,
    scenario: restartAll('lose', 500),
    apply: () => patchMethod(Inode.prototype, 'finishSync', () => () => {}),
  },
  {
    name: 'promises-before-sync',
    sentence: 'Votes and acknowledgements are sent before what they promise is durable.',
    checker: 'node',
    focus: STALLED_DISKS,
    firstSeed: 2,
    apply: () =>
      patchMethod(
        RaftCore.prototype,
        'takeEffects',
        (original) =>
          function (this: RaftCore) {
            const effects = original.call(this);
            const messages = [...effects.messages, ...effects.messagesAfterPersist];
            return { ...effects, messages, messagesAfterPersist: [] };
          },
      ),
  },
  {
    name: 'votes-after-power-loss',
    sentence:
      'A node that has lost acknowledged entries with its power votes at once, as if it had lost nothing.',
    checker: 'log agreement',
    focus: UNSYNCED,
    firstSeed: 28,
    apply: () => patchMethod(PowerLossRecovery.prototype, 'isOver', () => () => true),
  },
  {
    name: 'leader-counts-itself-unsynced',
    sentence: 'The leader counts its own copy of an entry before its disk has it.',
    checker: 'log agreement',
    focus: STALLED_DISKS,
    firstSeed: 14,
    steps: 30_000,
    apply: () =>
      patchMethod(
        RaftCore.prototype,
        'propose',
        (original) =>
          function (this: RaftCore, payload, nowMs) {
            const outcome = original.call(this, payload, nowMs);
            if (outcome.accepted) this.persisted(outcome.index, outcome.term);
            return outcome;
          },
      ),
  },
  {
    name: 'minority-is-enough',
    sentence: 'One member less than a majority elects, confirms reads and keeps a leader in office.',
    checker: 'one leader per term',
    ...ISOLATED_LEADERS,
    apply: () =>
      patchMethod(
        VoterSet.prototype,
        'hasMajority',
        () =>
          function (this: VoterSet, predicate) {
            return this.members.filter(predicate).length * 2 >= this.members.length - 1;
          },
      ),
  },
  {
    name: 'commit-without-majority',
    sentence: 'An entry counts as committed when one member has it.',
    checker: 'log agreement',
    ...ISOLATED_LEADERS,
    apply: () =>
      patchMethod(
        VoterSet.prototype,
        'committedIndex',
        () =>
          function (this: VoterSet, matchOf) {
            return Math.max(...this.members.map(matchOf));
          },
      ),
  },
  {
    name: 'members-without-joint-phase',
    sentence: 'Members change at once, without a phase in which the old ones count too.',
    checker: 'log agreement',
    focus: { ...IDLE, exchangeEveryMs: 100, electionTimeoutMs: 600, heartbeatIntervalMs: 60 },
    scenario: partitionWithLearners(3000),
    apply: () => patchMethod(MembershipChanger.prototype, 'computeOutgoing', () => () => []),
  },
  {
    name: 'same-member-without-its-disk',
    sentence: 'A node that has lost its disk rejoins its groups under its old member id.',
    checker: 'lost disk',
    focus: { ...IDLE, wipeWithinMs: 100 },
    nodes: 3,
    scenario: runFor(200),
    apply: () =>
      undoAll([
        patchMethod(MemberIds.prototype, 'getMemberId', () => (node) => node),
        patchMethod(MemberIds.prototype, 'getNodeId', () => (member) => member),
      ]),
  },
  {
    name: 'reads-without-barrier',
    sentence: 'A leader answers reads without asking whether it still leads.',
    checker: 'linearizability',
    focus: STALE_LEADERS,
    firstSeed: 9,
    steps: 30_000,
    apply: () => patchMethod(LeaderReads.prototype, 'leaseHolds', () => () => true),
  },
  {
    name: 'votes-for-anyone',
    sentence: 'A vote is given although another candidate has it already.',
    checker: 'one leader per term',
    focus: RESTARTS,
    firstSeed: 11,
    steps: 30_000,
    apply: () =>
      undoAll([
        patchMethod(
          Election.prototype,
          'mayVote',
          () =>
            function (this: Election) {
              return true;
            },
        ),
        patchMethod(
          RaftState.prototype,
          'vote',
          (original) =>
            function (this: RaftState, candidate) {
              if (this.votedFor === '') original.call(this, candidate);
            },
        ),
      ]),
  },
  {
    name: 'votes-for-short-logs',
    sentence: 'A vote is given to a candidate whose log is behind.',
    checker: 'replica',
    nodes: 3,
    focus: WRITERS,
    scenario: campaignBehind(800),
    apply: () => patchMethod(RaftState.prototype, 'isUpToDate', () => () => true),
  },
  {
    name: 'sessions-forgotten',
    sentence: 'A repeated command is not recognized and happens again.',
    checker: 'exactly once',
    focus: { ...IDLE, counterClients: 8, network: { ...IDLE.network, duplicateRate: 0.2 } },
    nodes: 3,
    scenario: restartEach(100, 200),
    apply: () =>
      patchMethod(
        SessionTable.prototype,
        'use',
        () => (key, floor, nowMs) =>
          new Session(key, floor, nowMs, { rememberedBytes: 0, recent: new RecentReplies() }),
      ),
  },
  {
    name: 'time-of-the-own-clock',
    sentence: 'A replica applies entries by its own clock instead of the time that stands in the log.',
    checker: 'replica digests',
    focus: { ...IDLE, expiryClients: 4, clockSkewMaxMs: 2000 },
    nodes: 3,
    scenario: runFor(500),
    apply: () =>
      patchHidden(DataReplica.prototype, 'applyEntry', (receiver, [entry], next) =>
        next([withLocalTimestamp(receiver, entry)]),
      ),
  },
  {
    name: 'entries-stamped-by-wall-clocks',
    sentence: 'Log time is the wall clock of the leader, and stands still when that is set back.',
    checker: 'expiry',
    focus: STEPPING_CLOCKS,
    steps: 30_000,
    apply: useWallClockTimestamps,
  },
  {
    name: 'time-is-not-exchanged',
    sentence: 'Each node goes by its own wall clock from its start on, and does not listen to the others.',
    checker: 'availability',
    firstSeed: 5,
    focus: { ...STEPPING_CLOCKS, clockSkewMaxMs: 2000, quorum: { maxClockDriftMs: 100 } },
    apply: () => patchMethod(ClusterTime.prototype, 'receive', () => () => {}),
  },
  {
    name: 'start-jumps-over-a-sleep',
    sentence:
      'A start begins at the wall clock, so it takes an earlier sleep from the lifetime of every key.',
    checker: 'expiry',
    focus: { ...IDLE, expiryClients: 2 },
    nodes: 3,
    scenario: async (cluster, until) => {
      sleepCluster(cluster, 8 * 3_600_000);
      await restartAll('lose', STORED_WITHIN_MS + 500)(cluster, until);
    },
    apply: () => patchMethod(ClockFile.prototype, 'computeStartMs', () => (wallMs) => wallMs),
  },
  {
    name: 'follower-skips-entries',
    sentence: 'A follower leaves out one entry in thirty.',
    checker: 'replica digests',
    focus: {},
    firstSeed: 3,
    apply: () =>
      patchHidden(DataReplica.prototype, 'applyEntry', (receiver, [entry], next) => {
        const skips = receiver instanceof DataReplica && !receiver.leading;
        return next([
          skips && isEntry(entry) && entry.index % 30 === 0 ? { ...entry, payload: EMPTY } : entry,
        ]);
      }),
  },
  {
    name: 'snapshot-misses-slots',
    sentence: 'A snapshot leaves out the keys of one slot in eight.',
    checker: 'acknowledged writes',
    focus: SHORT_LOGS,
    nodes: 3,
    scenario: restartEach(600, 300),
    apply: () =>
      patchMethod(
        SlotTransfers.prototype,
        'installSlotPart',
        (original) =>
          function (this: SlotTransfers, slot, part) {
            if (slot % 8 !== 0) original.call(this, slot, part);
            else
              readSlotPart(part, {
                clear() {},
                clearSection() {},
                clearBucket() {},
                install() {},
                remove() {},
              });
          },
      ),
  },
  {
    name: 'snapshot-slots-applied-twice',
    sentence: 'Entries that a snapshot of a slot already reflects are applied to it once more.',
    checker: 'replica digests',
    focus: withoutSlowFaults(SNAPSHOTS),
    apply: () =>
      patchMethod(
        HeldSlots.prototype,
        'install',
        (original) =>
          function (this: HeldSlots, slot) {
            original.call(this, slot, 0);
          },
      ),
  },
  {
    name: 'moved-slots-written-by-both',
    sentence:
      'A replica goes on writing and clearing slots which another group of its node has got meanwhile.',
    checker: 'exactly once',
    focus: withoutSlowFaults({ ...MOVING_SLOTS, crashEveryMs: 0, partitionEveryMs: 0 }),
    apply: () =>
      undoAll([
        patchMethod(
          SlotTable.prototype,
          'isOwnedHere',
          (original) =>
            function (this: SlotTable, slot) {
              return this.slots.owns(slot) || original.call(this, slot);
            },
        ),
        patchMethod(
          SlotTable.prototype,
          'forget',
          (original) =>
            function (this: SlotTable, slots) {
              const forgotten = original.call(this, slots);
              for (const slot of forgotten) this.held.clearRecords(slot);
              return forgotten;
            },
        ),
      ]),
  },
  {
    name: 'moved-slots-lack-changes',
    sentence: 'A group imports slots when its members have begun to fetch them.',
    checker: 'adopted slots',
    focus: withoutSlowFaults({ ...MOVING_SLOTS, crashEveryMs: 0, partitionEveryMs: 0 }),
    apply: () =>
      patchMethod(
        IncomingSlots.prototype,
        'begin',
        (original) =>
          function (this: IncomingSlots, moved) {
            original.call(this, moved);
            this.complete(moved);
          },
      ),
  },
  {
    name: 'fetched-slots-forgotten',
    sentence:
      'A node that starts again does not know which slots it had for groups that did not own them yet.',
    checker: 'liveness',
    focus: { ...MOVING_SLOTS, crashEveryMs: 200, massCrashRate: 0.7, downMeanMs: 50 },
    steps: 30_000,
    apply: () => patchMethod(IncomingSlots.prototype, 'write', () => (writer) => writer.varint(0)),
  },
  {
    name: 'fetches-for-ended-migration',
    sentence:
      'A replica that is behind keeps fetching a slot that a later migration has brought to its node.',
    checker: 'slot ownership',
    focus: IDLE,
    scenario: migratePastLaggingReplica,
    apply: () => patchMethod(IncomingSlots.prototype, 'isSuperseded', () => () => false),
  },
  {
    name: 'compacts-beyond-checkpoint',
    sentence: 'The log is dropped as far as it was applied, not only as far as a checkpoint is durable.',
    checker: 'availability',
    focus: SNAPSHOTS,
    firstSeed: 23,
    steps: 30_000,
    apply: () =>
      patchMethod(
        Replica.prototype as AnyReplica,
        'checkpointed',
        (original) =>
          function (this: AnyReplica, note) {
            return original.call(this, note) > 0 ? this.appliedIndex : 0;
          },
      ),
  },
  {
    name: 'redo-forgotten',
    sentence:
      'After a crash a store beside the home store does not get what it misses of the last checkpoint.',
    checker: 'node',
    focus: { ...WRITERS, engine: 'rocksdb' },
    nodes: 3,
    scenario: restartAll('lose', 1000),
    apply: () => patchMethod(DiskStores.prototype, 'recover', () => async () => {}),
  },
  {
    name: 'resumed-checkpoint-unwritten',
    sentence: 'A node that serves from the redo of an interrupted checkpoint never writes it to the store.',
    checker: 'acknowledged writes',
    focus: { ...WRITERS, engine: 'lmdb', limits: { backgroundRedoBytes: 1 } },
    nodes: 1,
    scenario: interruptCheckpoint,
    apply: () =>
      patchMethod(
        InterruptedCheckpoint.prototype,
        'complete',
        () => (_throttle, onDurable) => onDurable(undefined),
      ),
  },
  {
    name: 'memory-files-miss-records',
    sentence: 'A checkpoint leaves one record in four out of the files of memory engines.',
    checker: 'acknowledged writes',
    focus: { ...WRITERS, engine: 'memory' },
    nodes: 3,
    scenario: restartAll('lose', 1000),
    apply: () =>
      patchMethod(
        PartWriter.prototype,
        'add',
        (original) =>
          function (this: PartWriter, write, isDamaged) {
            return write.keyHash % 16 === 0 ? 0 : original.call(this, write, isDamaged);
          },
      ),
  },
  {
    name: 'follower-reads-without-barrier',
    sentence: 'A follower answers reads from its own state without asking the leader how far it must be.',
    checker: 'linearizability',
    ...ISOLATED_LEADERS,
    apply: () =>
      patchHidden(Replica.prototype, 'registerReads', (receiver, args, next) => {
        const [reads] = args;
        const serve: unknown = Reflect.get(receiver, 'serveRead');
        if (!(receiver instanceof Replica) || receiver.leading) return next(args);
        if (!Array.isArray(reads) || typeof serve !== 'function') return next(args);
        for (const read of reads) Reflect.apply(serve, receiver, [read]);
        return undefined;
      }),
  },
  {
    name: 'trusts-its-directory',
    sentence:
      'A node assumes that its data directory is current, ignoring the recorded end of its log and the other nodes.',
    checker: 'log agreement',
    focus: MISPLACED_DISKS,
    firstSeed: 10,
    steps: 30_000,
    apply: () =>
      undoAll([
        patchMethod(EndMarker.prototype, 'check', () => () => {}),
        patchMethod(
          RollbackCheck.prototype,
          'receive',
          (original) =>
            function (this: RollbackCheck, hello, speaks) {
              const { testimony } = hello;
              const blind = testimony && { ...testimony, start: undefined, promises: [] };
              return original.call(this, { ...hello, testimony: blind }, speaks);
            },
        ),
      ]),
  },
  {
    name: 'leader-never-beats',
    sentence: 'A leader sends no heartbeats and never resends lost messages.',
    checker: 'liveness',
    focus: {},
    firstSeed: 18,
    apply: () => patchMethod(Replication.prototype, 'tick', () => () => {}),
  },
  {
    name: 'leader-stays-with-hanging-disk',
    sentence: 'A leader whose disk hangs goes on leading.',
    checker: 'liveness',
    focus: { ...IDLE, syncStrategy: 'auto', lastingFault: 'hanging disk' },
    scenario: runFor(200),
    // Such a leader also lags, which by itself makes it hand over.
    apply: () =>
      undoAll([
        patchMethod(StallWatch.prototype, 'tick', () => () => {}),
        patchGetter(MemberLag.prototype, 'isFarBehind', () => false),
      ]),
  },
  {
    name: 'broken-link-has-no-detour',
    sentence: 'Two nodes that do not reach each other find no way through a third one.',
    checker: 'liveness',
    focus: { ...IDLE, lastingFault: 'broken link' },
    scenario: runFor(200),
    apply: () => patchMethod(Relays.prototype, 'tick', () => () => {}),
  },
];

export const MUTATIONS: readonly Mutation[] = [
  ...RAFT_MUTATIONS,
  ...INVARIANT_MUTATIONS,
  ...PAIR_READ_MUTATIONS,
  ...LOCAL_READ_MUTATIONS,
  ...SYNC_MUTATIONS,
  ...STOP_MUTATIONS,
  ...MENCIUS_MUTATIONS,
  ...LOG_MUTATIONS,
  ...LOG_REPLICA_MUTATIONS,
  ...EVENTUAL_MUTATIONS,
  ...REPLICA_MUTATIONS,
  ...MEMBER_MUTATIONS,
  ...FAILOVER_MUTATIONS,
  ...TAKEOVER_MUTATIONS,
  ...FULL_DISK_MUTATIONS,
  ...STORE_MUTATIONS,
  ...PRIMARY_MUTATIONS,
  ...COPY_MUTATIONS,
  ...REPLACEMENT_MUTATIONS,
  ...WATCH_MUTATIONS,
  ...EXCUSE_MUTATIONS,
  ...LOCK_MUTATIONS,
  ...LEVEL_MUTATIONS,
  ...COLLECTION_MUTATIONS,
  ...DEFAULT_BUCKET_MUTATIONS,
  ...NOTICE_MUTATIONS,
  ...READ_ORDER_MUTATIONS,
  ...QUEUE_MUTATIONS,
  ...SCRIPT_MUTATIONS,
  ...CHUNK_MUTATIONS,
  ...TRANSACTION_MUTATIONS,
  ...TABLE_MUTATIONS,
  ...LEDGER_MUTATIONS,
  ...TOUR_MUTATIONS,
  ...JOB_MUTATIONS,
  ...HELD_LOCK_MUTATIONS,
  ...SLIP_MUTATIONS,
  MIXED_UP_LOGS,
];

export function mutationByName(name: string): Mutation | undefined {
  return MUTATIONS.find((mutation) => mutation.name === name);
}
