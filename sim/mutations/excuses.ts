/** Planted bugs that show only beside a fault. A checker finds them only if that fault excuses no more than it has touched. */
import { QuoinError } from '../../src/base/errors.js';
import { ErrorReply } from '../../src/keyspace/reply.js';
import { ClockFile } from '../../src/node/directory/clock-file.js';
import { NodeLifecycle } from '../../src/node/lifecycle.js';
import { QuorumCore } from '../../src/protocol/quorum/core.js';
import { RaftCore } from '../../src/protocol/raft/core.js';
import { VoterSet } from '../../src/protocol/raft/quorum.js';
import { ClusterTime } from '../../src/protocol/time/cluster-time.js';
import { MemberLag } from '../../src/replication/log/leadership/member-lag.js';
import { ReplyGate } from '../../src/replication/log/primary/reply-gate.js';
import { Starvation } from '../../src/replication/starvation.js';
import { ChangeFeed } from '../../src/store/feed/change-feed.js';
import { STORED_WITHIN_MS } from '../checkers/sleep-ledger.js';
import { SeededRandom } from '../env/random.js';
import { sleepCluster } from '../faults/sleeps.js';
import { StarvedMachines } from '../faults/starvation.js';
import { patchMethod } from '../patch.js';
import { COUNTER_KEYS } from '../workloads/counters.js';
import { IDLE } from './focus.js';
import type { Mutation } from './mutation.js';
import { findLeader, isolate, reach, restartAll, runFor, wait } from './scenarios.js';

const KEY = COUNTER_KEYS[0]!;
const RAFT_ALONE = { ...IDLE, keysTogether: true, replication: 'raft', hasEventualBuckets: false } as const;

export const EXCUSE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'followers-wait-for-silent-leader',
    sentence: 'Once a leader has been elected, its followers wait for it however long it is silent.',
    checker: 'availability',
    focus: IDLE,
    nodes: 3,
    scenario: async (cluster, until) => {
      await wait(until, 300);
      isolate(cluster, findLeader(cluster, KEY));
    },
    apply: () =>
      patchMethod(
        RaftCore.prototype,
        'tick',
        (original) =>
          function (this: RaftCore, nowMs) {
            if (this.status().role !== 'follower' || this.status().term === 0) original.call(this, nowMs);
          },
      ),
  },
  {
    name: 'commit-needs-all-members',
    sentence: 'An entry counts as committed only when every member has it.',
    checker: 'availability',
    focus: IDLE,
    nodes: 3,
    // The fault is over before the safety phase ends.
    scenario: async (cluster, until) => {
      const node = cluster.nodes[0]!;
      cluster.kill(node, 'keep');
      await wait(until, 9000);
      cluster.start(node);
    },
    apply: () =>
      patchMethod(
        VoterSet.prototype,
        'committedIndex',
        () =>
          function (this: VoterSet, getMatchIndex) {
            return Math.min(...this.members.map(getMatchIndex));
          },
      ),
  },
  {
    name: 'watch-resets-at-failover',
    sentence:
      'A member does not continue from a position of an earlier term, although it has all changes since.',
    checker: 'watch resets',
    focus: { ...IDLE, watchClients: 4, counterClients: 2 },
    nodes: 3,
    scenario: async (cluster, until) => {
      await wait(until, 1000);
      cluster.kill(findLeader(cluster, KEY), 'keep');
      await wait(until, 300);
    },
    apply: () =>
      patchMethod(
        ChangeFeed.prototype,
        'read',
        (original) =>
          function (this: ChangeFeed, bucketId, position, ...rest) {
            return position.term < this.end().position.term
              ? 'gone'
              : original.call(this, bucketId, position, ...rest);
          },
      ),
  },
  {
    name: 'unawaited-writes-skip-journal',
    sentence: 'A write with w = 1 stays in memory until the next checkpoint.',
    checker: 'eventual',
    focus: {
      ...IDLE,
      looseClients: 4,
      thinkMeanMs: 10,
      checkpointIntervalMs: 10_000,
      limits: { journalWriteBackMs: 10_000, journalWriteBackBytes: 2 ** 20 },
    },
    nodes: 3,
    scenario: async (cluster, until) => {
      await wait(until, 300);
      cluster.closing = true;
      await restartAll('keep', 1000)(cluster, until);
    },
    apply: () =>
      patchMethod(
        QuorumCore.prototype,
        'takeEffects',
        (original) =>
          function (this: QuorumCore) {
            const effects = original.call(this);
            const isAwaited = effects.persistId !== 0 || effects.messagesAfterPersist.length > 0;
            return isAwaited ? effects : { ...effects, journal: [] };
          },
      ),
  },
  {
    name: 'time-runs-ahead',
    sentence: 'Cluster time is seconds ahead of every time that a wall clock has shown.',
    checker: 'clocks',
    focus: {
      ...IDLE,
      eventualClients: 2,
      clockJumpEveryMs: 100,
      clockJumpMaxMs: 100,
      quorum: { maxClockDriftMs: 500 },
    },
    nodes: 3,
    scenario: runFor(500),
    apply: () =>
      patchMethod(
        ClusterTime.prototype,
        'at',
        (original) =>
          function (this: ClusterTime, monotonicMs) {
            return original.call(this, monotonicMs) + 3000;
          },
      ),
  },
  {
    name: 'restart-advances-time',
    sentence:
      'After a restart of all nodes, cluster time leaps ahead by a minute, so that keys expire early.',
    checker: 'expiry',
    nodes: 3,
    focus: { ...IDLE, expiryClients: 8, eventualClients: 1 },
    scenario: async (cluster, until) => {
      await wait(until, 600);
      cluster.closing = true;
      await restartAll('keep', 100)(cluster, until);
    },
    apply: () =>
      patchMethod(
        ClusterTime.prototype,
        'startFrom',
        (original) =>
          function (this: ClusterTime, timeMs, monotonicMs) {
            original.call(this, timeMs + 60_000, monotonicMs);
          },
      ),
  },
  {
    name: 'start-jumps-over-an-old-sleep',
    sentence: 'A start begins at the wall clock, long after a sleep at whose end one node was killed.',
    checker: 'expiry',
    nodes: 3,
    focus: { ...RAFT_ALONE, expiryClients: 2, thinkMeanMs: 150 },
    scenario: async (cluster, until) => {
      const node = cluster.nodes[0]!;
      sleepCluster(cluster, 8 * 3_600_000);
      cluster.kill(node, 'keep');
      cluster.start(node);
      await restartAll('lose', 2 * STORED_WITHIN_MS)(cluster, until);
    },
    apply: () => patchMethod(ClockFile.prototype, 'computeStartMs', () => (wallMs) => wallMs),
  },
  {
    name: 'long-reads-move-the-last-majority',
    sentence: 'While a follower is dead, a leader hands over because entries wait for long reads.',
    checker: 'steady master',
    nodes: 3,
    focus: { ...RAFT_ALONE, sentinelClients: 3, longReadsEveryMs: 100 },
    scenario: async (cluster, until) => {
      cluster.kill(cluster.nodes.findLast((node) => node !== findLeader(cluster, KEY))!, 'keep');
      await wait(until, 8000);
    },
    apply: () => patchMethod(MemberLag.prototype, 'excuse', () => () => {}),
  },
  {
    name: 'successor-always-blames-the-load',
    sentence: 'A node that has once taken over from a starved leader stays whenever it starves itself.',
    checker: 'starved leader',
    nodes: 3,
    focus: RAFT_ALONE,
    scenario: async (cluster, until) => {
      const machines = new StarvedMachines(cluster, new SeededRandom('starvation'), 0);
      for (const nextAfterMs of [12_000, 6500]) {
        machines.starve([findLeader(cluster, KEY)], 6500);
        await wait(until, nextAfterMs);
      }
    },
    apply: () =>
      patchMethod(
        Starvation.prototype,
        'noteTakeover',
        (original) =>
          function (this: Starvation) {
            original.call(this, Number.POSITIVE_INFINITY);
          },
      ),
  },
  {
    name: 'failed-sync-counts-as-damage',
    sentence: 'A node whose sync has failed reports a damaged log.',
    checker: 'node',
    focus: { ...IDLE, counterClients: 2 },
    nodes: 3,
    scenario: async (cluster, until) => {
      const { disk } = cluster.nodes[0]!.machine;
      disk.faults = { ...disk.faults, syncFailureRate: 1 };
      await reach(until, 'a failed sync', () => disk.counters.syncFailures > 0);
    },
    apply: () =>
      patchMethod(
        NodeLifecycle.prototype,
        'fail',
        (original) =>
          function (this: NodeLifecycle, { message }) {
            original.call(this, new QuoinError('LOG_DAMAGED', message));
          },
      ),
  },
  {
    name: 'replay-changes-terms',
    sentence: 'Entries that were synced long before a power failure are replayed under the current term.',
    checker: 'log agreement',
    focus: { ...IDLE, writeOnceClients: 2, sync: 'interval', checkpointIntervalMs: 10_000 },
    nodes: 3,
    scenario: async (cluster, until) => {
      await wait(until, 1000);
      cluster.blackout('lose', (node) => cluster.startLater(node, 50));
    },
    apply: () =>
      patchMethod(
        RaftCore.prototype,
        'takeEffects',
        (original) =>
          function (this: RaftCore) {
            const effects = original.call(this);
            const { term } = this.status();
            return { ...effects, committed: effects.committed.map((entry) => ({ ...entry, term })) };
          },
      ),
  },
  {
    name: 'writes-fail-internally',
    sentence: 'Some writes are applied, and answered with an internal error.',
    checker: 'replies',
    focus: { ...IDLE, replication: 'primary', counterClients: 4 },
    nodes: 3,
    scenario: runFor(500),
    apply: () =>
      patchMethod(
        ReplyGate.prototype,
        'respond',
        (original) =>
          function (this: ReplyGate, request, reply, index) {
            original.call(
              this,
              request,
              index % 5 === 0 ? new ErrorReply('INTERNAL', 'ERR a planted defect') : reply,
              index,
            );
          },
      ),
  },
];
