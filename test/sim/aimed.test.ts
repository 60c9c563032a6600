/** Runs with faults that few seeds draw by chance. The faults of each continue until it has reached its mark. */
import { expect, it } from 'vitest';
import { SimulatedCluster } from '../../sim/cluster.js';
import { SimulatedDisk } from '../../sim/env/disk.js';
import { countDamage } from '../../sim/env/salvage.js';
import { IDLE, withoutSlowFaults } from '../../sim/mutations/focus.js';
import { CHANGING_REPLICAS } from '../../sim/mutations/replicas.js';
import { reach, wait } from '../../sim/mutations/scenarios.js';
import { DAMAGED_STORES, LOST_MAJORITY } from '../../sim/mutations/store.js';
import { ROTTEN_LOGS } from '../../sim/mutations/wal.js';
import { runSimulation } from '../../sim/run.js';
import type { Focus } from '../../sim/swarm.js';
import { Relays } from '../../src/peers/relays.js';
import { HintHandoff } from '../../src/protocol/hints/hint-handoff.js';
import { Proposer } from '../../src/protocol/mencius/proposer.js';
import { Takeovers } from '../../src/replication/log/primary/failover/takeovers.js';
import { Replica } from '../../src/replication/log/replica/replica.js';
import { Journal } from '../../src/replication/quorum/journal.js';
import { StoredBucket } from '../../src/store/eventual/stored-bucket.js';
import { SlotRepairs } from '../../src/store/slots/slot-repairs.js';
import { SalvagedGroup } from '../../src/wal/salvaged-group.js';
import { effort, IS_CAMPAIGN, variants } from '../support/effort.js';
import { CRASH, type Mark, MEMBER_CHANGE, markCall, markSequence, markState, SLOT_IMPORT } from './marks.js';

/** How long faults continue after the mark. */
const FURTHER_MS = effort(300);

/** The fault that lasts takes seconds, in which not much else need happen. */
const CALM: Focus = {
  thinkMeanMs: 50,
  eventualClients: 1,
  looseClients: 0,
  registerClients: 2,
  electionTimeoutMs: 300,
  heartbeatIntervalMs: 60,
};

const QUIET: Focus = { crashEveryMs: 0, awayEveryMs: 0, powerLossRate: 0, healOnlyMajority: false };

const WITHOUT_EVENTUAL: Focus = {
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  checkpointIntervalMs: 500,
  electionTimeoutMs: 300,
  heartbeatIntervalMs: 60,
  downMeanMs: 50,
  thinkMeanMs: 10,
};

const BLACKOUT = markCall(SimulatedCluster.prototype, 'blackout');
const CHECKPOINT = markCall(Replica.prototype, 'checkpointed');
const REPLICA_CHANGE = markState(({ nodes }) =>
  nodes.some(({ server }) => server?.status.map()?.replicas !== undefined),
);
/** The runs with this mark keep hints and unused keys for half as long. */
const LONG_ABSENCE = markState(({ nodes, faults, nowMs }) =>
  nodes.some(({ id }) => faults.list(id, ['down'], nowMs).some(({ fromMs }) => nowMs - fromMs > 1000)),
);

type AimedRun = readonly [name: string, mark: Mark, focus: Focus];

const AIMED: readonly AimedRun[] = [
  [
    'when records are written back all the time, and power is lost meanwhile',
    markSequence(markCall(Journal.prototype, 'checkpointed'), CRASH),
    {
      checkpointIntervalMs: 500,
      limits: { journalWriteBackMs: 500, journalWriteBackBytes: 4096 },
      crashEveryMs: 300,
      powerLossRate: 1,
      downMeanMs: 50,
      eventualClients: 10,
    },
  ],
  [
    'when buckets have a store beside the home store, and power is lost',
    markSequence(CHECKPOINT, CRASH),
    { engine: 'rocksdb', checkpointIntervalMs: 500, crashEveryMs: 300, powerLossRate: 1, downMeanMs: 50 },
  ],
  [
    'when every replica takes writes',
    markSequence(CRASH, markCall(Proposer.prototype, 'promised')),
    { replication: 'mencius', thinkMeanMs: 10 },
  ],
  [
    'when nodes start again at other addresses',
    markState(({ counters }) => counters.moves > 1),
    { moveRate: 1, crashEveryMs: 500, massCrashRate: 0.3 },
  ],
  [
    'when older copies of disks are put in their places, and logs are cut',
    markState(({ nodes }) => nodes.some(({ misplaced }) => misplaced.isPending)),
    { misplaceEveryMs: 100, crashEveryMs: 2000, thinkMeanMs: 10 },
  ],
  ['when logs rot, on all nodes too', markCall(SalvagedGroup.prototype, 'summarize'), ROTTEN_LOGS],
  [
    'when disk stores are damaged, or lost',
    markState(({ nodes }) =>
      nodes.some(({ storage }) => storage.stores.some((contents) => countDamage(contents) > 0)),
    ),
    DAMAGED_STORES,
  ],
  [
    'when most members of a group lose their stores at once',
    markState(
      ({ nodes, faults, nowMs }) => nodes.filter(({ id }) => faults.has(id, ['damage'], nowMs)).length > 1,
    ),
    LOST_MAJORITY,
  ],
  ['in a static store', CRASH, { topology: 'static' }],
  [
    'when manual failovers meet late orders and restarts',
    markCall(Takeovers.prototype, 'fence'),
    {
      ...IDLE,
      topology: 'static',
      hasManualFailover: true,
      awaitsReplica: true,
      failoverEveryMs: 200,
      crashEveryMs: 400,
      writeOnceClients: 3,
    },
  ],
  ['when keys of eventual buckets get other replicas', REPLICA_CHANGE, CHANGING_REPLICAS],
  [
    'when members of a ring leave, die and join',
    markState(({ nodes }) => nodes.some(({ isLeaving }) => isLeaving)),
    { topology: 'chord', ringChangesEveryMs: 500, crashEveryMs: 2000, eventualClients: 6, looseClients: 4 },
  ],
  [
    'when nodes are away for longer than hints live',
    LONG_ABSENCE,
    {
      eventualClients: 4,
      awayEveryMs: 1000,
      awayMeanMs: 4000,
      quorum: { hintedHandoff: true, maxHintAgeMs: 500 },
    },
  ],
  [
    'when the disk of a leader hangs',
    markCall(SimulatedDisk.prototype, 'hang'),
    { ...QUIET, ...CALM, wipeWithinMs: 0, syncStrategy: 'background', lastingFault: 'hanging disk' },
  ],
  [
    'when links between two nodes break, one of them for good',
    markCall(Relays.prototype, 'receive'),
    {
      ...QUIET,
      ...CALM,
      wipeWithinMs: 0,
      brokenLinkEveryMs: 3000,
      partitionEveryMs: 0,
      oneWayRate: 0.3,
      lastingFault: 'broken link',
    },
  ],
  [
    'when nodes are away from a bucket that evicts',
    LONG_ABSENCE,
    { evictingClients: 12, eventualClients: 2, awayEveryMs: 1000, awayMeanMs: 4000, thinkMeanMs: 20 },
  ],
  [
    'when writes are acknowledged before they are synced, and all machines lose power at once',
    BLACKOUT,
    { sync: 'interval', blackoutEveryMs: 1000, downMeanMs: 50, thinkMeanMs: 10 },
  ],
  [
    'when slots move between groups whose members are exchanged',
    markSequence(MEMBER_CHANGE, SLOT_IMPORT),
    { ...WITHOUT_EVENTUAL, moveSlotsEveryMs: 300, exchangeEveryMs: 300, crashEveryMs: 500, powerLossRate: 1 },
  ],
  [
    'when engines lose slots, or hold other values than replicas elsewhere',
    markCall(SlotRepairs.prototype, 'complete'),
    { ...WITHOUT_EVENTUAL, loseSlotsEveryMs: 50, crashEveryMs: 3000, wipeWithinMs: 0 },
  ],
  [
    'when a clock runs ahead',
    markSequence(
      markState(({ nodes }) => nodes.some(({ machine }) => machine.clock.aheadMs > 0)),
      CRASH,
    ),
    { wrongClockMs: 5000, eventualClients: 4, quorum: { maxClockDriftMs: 500 } },
  ],
  [
    'by hints alone',
    markCall(HintHandoff.prototype, 'replayed'),
    {
      ...QUIET,
      clockSkewMaxMs: 0,
      clockDriftMax: 0,
      disk: { syncFailureRate: 0 },
      partitionEveryMs: 500,
      eventualClients: 4,
      network: { dropRate: 0.05 },
      quorum: {
        hintedHandoff: true,
        antiEntropy: false,
        maxHintAgeMs: 3_600_000,
        tombstoneGraceMs: 3_600_000,
        maxHintBytes: 1e9,
        maxClockDriftMs: 20_000,
      },
    },
  ],
  [
    'without hints and read repair',
    markCall(StoredBucket.prototype, 'mergeRepaired'),
    {
      partitionEveryMs: 500,
      eventualClients: 4,
      network: { dropRate: 0.05 },
      quorum: { hintedHandoff: false, readRepair: false },
    },
  ],
];

/** These runs repeat or combine faults that `AIMED`, `test/recovery` and `test/node` have one by one, so only a campaign makes them. */
const COMBINED: readonly AimedRun[] = [
  [
    'when one node loses its disk again and again',
    markState(({ lostDisks }) => lostDisks.length > 1),
    { wipeWithinMs: 1500, wipeAgainMeanMs: 1500, eventualClients: 8, thinkMeanMs: 5 },
  ],
  [
    'when damaged stores meet migrations and full disks',
    markSequence(
      markState(({ nodes, damage }) => nodes.some((node) => damage.hasStoreDamage(node))),
      SLOT_IMPORT,
    ),
    {
      ...DAMAGED_STORES,
      ...WITHOUT_EVENTUAL,
      engine: 'lmdb',
      keysTogether: false,
      lostStoreRate: 0,
      moveSlotsEveryMs: 300,
      fullDiskEveryMs: 3000,
    },
  ],
  [
    'when members of groups are exchanged, and with them replicas of eventual buckets',
    REPLICA_CHANGE,
    { exchangeEveryMs: 500, crashEveryMs: 400, eventualClients: 6 },
  ],
  [
    'when members are exchanged, and all machines lose power before they have synced',
    markSequence(MEMBER_CHANGE, BLACKOUT),
    {
      ...WITHOUT_EVENTUAL,
      sync: 'never',
      blackoutEveryMs: 1500,
      exchangeEveryMs: 150,
      limits: { retainedLogEntries: 0 },
    },
  ],
  [
    'when replicas of a primary bucket fall behind and leave their groups while slots move',
    markSequence(MEMBER_CHANGE, SLOT_IMPORT),
    {
      ...WITHOUT_EVENTUAL,
      topology: 'managed',
      replication: 'primary',
      secondReplication: '',
      thinkMeanMs: 20,
      moveSlotsEveryMs: 50,
      exchangeEveryMs: 200,
      crashEveryMs: 2500,
      partitionEveryMs: 2000,
    },
  ],
];

/** Outside a campaign, clients are slow and unrelated faults are few, so that a run reaches its mark in few steps. */
function toFocus(aim: Focus): Focus {
  const focus = { crashEveryMs: 1000, ...aim };
  return IS_CAMPAIGN ? focus : withoutSlowFaults({ partitionEveryMs: 0, ...focus, thinkMeanMs: 100 });
}

/** Outside a campaign, a cluster has only the nodes that its faults need. */
function chooseNodes({
  topology,
  exchangeEveryMs = 0,
  moveSlotsEveryMs = 0,
  replicaChangesEveryMs = 0,
}: Focus): number {
  if (IS_CAMPAIGN || topology === 'static' || topology === 'chord') return 5;
  return exchangeEveryMs + moveSlotsEveryMs + replicaChangesEveryMs > 0 ? 4 : 3;
}

const RUNS = [...AIMED, ...variants(COMBINED, 0)];

it.each(RUNS)('a simulated cluster keeps its promises %s', async (_name, mark, aim) => {
  let isReached = (): boolean => false;
  const { violation } = await runSimulation({
    ...{ seed: '1', steps: 0, nodes: chooseNodes(aim), focus: toFocus(aim) },
    scenario: async (cluster, until) => {
      const check = mark();
      let wasReached = false;
      isReached = () => (wasReached ||= check(cluster));
      // A lasting fault begins in a later phase.
      if ((aim.lastingFault ?? 'none') === 'none') await reach(until, 'the mark', isReached);
      await wait(until, FURTHER_MS);
    },
  });
  expect(violation).toBeUndefined();
  expect(isReached()).toBe(true);
});
