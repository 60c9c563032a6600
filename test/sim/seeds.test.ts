/** Whole clusters of real nodes under seeds: every guarantee holds, and a seed always reproduces the same run. */
import { describe, expect, it } from 'vitest';
import { LOCKED } from '../../sim/mutations/locks.js';
import { CHANGING_REPLICAS } from '../../sim/mutations/replicas.js';
import { DAMAGED_STORES, LOST_MAJORITY } from '../../sim/mutations/store.js';
import { ROTTEN_LOGS } from '../../sim/mutations/wal.js';
import { WATCHED } from '../../sim/mutations/watch.js';
import { runSimulation } from '../../sim/run.js';
import type { Focus } from '../../sim/swarm.js';
import { effort, variants } from '../support/effort.js';

const TIMEOUT_MS = 240_000;
const STEPS = effort(2500);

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

/** Scenarios that few seeds reach by chance. */
const AIMED: readonly (readonly [name: string, focus: Focus])[] = [
  ['when a disk is replaced by an empty one', { wipeWithinMs: 2000, thinkMeanMs: 10 }],
  [
    'when one node loses its disk again and again',
    { wipeWithinMs: 1500, wipeAgainMeanMs: 1500, eventualClients: 8, thinkMeanMs: 5 },
  ],
  [
    'when records are written back all the time, and power is lost meanwhile',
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
    { engine: 'rocksdb', checkpointIntervalMs: 500, crashEveryMs: 300, powerLossRate: 1, downMeanMs: 50 },
  ],
  ['when clients watch all changes', { ...WATCHED, crashEveryMs: 500, moveSlotsEveryMs: 300 }],
  ['when every replica takes writes', { replication: 'mencius', thinkMeanMs: 10 }],
  ['when nodes start again at other addresses', { moveRate: 1, crashEveryMs: 500, massCrashRate: 0.3 }],
  [
    'when older copies of disks are put in their places, and logs are cut',
    { misplaceEveryMs: 800, crashEveryMs: 2000, thinkMeanMs: 10 },
  ],
  ['when logs rot, on all nodes too', ROTTEN_LOGS],
  ['when disk stores are damaged, or lost', DAMAGED_STORES],
  ['when most members of a group lose their stores at once', LOST_MAJORITY],
  ['in a static store', { topology: 'static' }],
  ['when keys of eventual buckets get other replicas', CHANGING_REPLICAS],
  [
    'when members of groups are exchanged, and with them replicas of eventual buckets',
    { exchangeEveryMs: 500, crashEveryMs: 400, eventualClients: 6 },
  ],
  [
    'when members of a ring leave, die and join',
    { topology: 'chord', ringChangesEveryMs: 500, crashEveryMs: 2000, eventualClients: 6, looseClients: 4 },
  ],
  ['when nodes are away for longer than hints live', { awayEveryMs: 1000, awayMeanMs: 4000 }],
  [
    'when the disk of a leader hangs',
    { ...QUIET, ...CALM, wipeWithinMs: 0, syncStrategy: 'background', lastingFault: 'hanging disk' },
  ],
  [
    'when links between two nodes break, one of them for good',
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
    { evictingClients: 12, eventualClients: 2, awayEveryMs: 1000, awayMeanMs: 4000, thinkMeanMs: 20 },
  ],
  [
    'when writes are acknowledged before they are synced, and all machines lose power at once',
    { sync: 'interval', blackoutEveryMs: 1000, downMeanMs: 50, thinkMeanMs: 10 },
  ],
  [
    'when members are exchanged, and all machines lose power before they have synced',
    {
      ...WITHOUT_EVENTUAL,
      sync: 'never',
      blackoutEveryMs: 1500,
      exchangeEveryMs: 150,
      limits: { retainedLogEntries: 0 },
    },
  ],
  [
    'when slots move between groups whose members are exchanged',
    { ...WITHOUT_EVENTUAL, moveSlotsEveryMs: 100, exchangeEveryMs: 300, crashEveryMs: 500, powerLossRate: 1 },
  ],
  [
    'when replicas of a primary bucket fall behind and leave their groups while slots move',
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
  [
    'when engines lose slots, or hold other values than replicas elsewhere',
    { ...WITHOUT_EVENTUAL, loseSlotsEveryMs: 50, crashEveryMs: 3000, wipeWithinMs: 0 },
  ],
  ['when a clock runs ahead', { wrongClockMs: 5000, quorum: { maxClockDriftMs: 500 } }],
  [
    'by hints alone',
    {
      ...QUIET,
      clockSkewMaxMs: 0,
      clockDriftMax: 0,
      disk: { syncFailureRate: 0 },
      partitionEveryMs: 500,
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
    { partitionEveryMs: 500, quorum: { hintedHandoff: false, readRepair: false } },
  ],
];

interface Size {
  readonly nodes: number;
  readonly steps: number;
}

/** Each of these seeds found its fault in a run of this size. */
const USUAL: Size = { nodes: 5, steps: 8000 };

/** Seeds that have found a bug. */
const KEPT: readonly (readonly [what: string, seed: string, focus: Focus, size: Size])[] = [
  [
    'a renewal that comes after a later one',
    '100375',
    {
      crashEveryMs: 0,
      awayEveryMs: 0,
      powerLossRate: 0,
      eventualClients: 16,
      looseClients: 0,
      registerClients: 0,
      wipeWithinMs: 3000,
      wipeAgainMeanMs: 2000,
      thinkMeanMs: 20,
      network: { dropRate: 0.15 },
      quorum: { readRepair: false, hintedHandoff: false, repairIntervalMs: 10_000 },
    },
    USUAL,
  ],
  [
    'a log that begins while some of its slots are on their way to another group of the node',
    '1',
    { ...LOCKED, replication: 'primary', moveSlotsEveryMs: 300 },
    { nodes: 4, steps: 9000 },
  ],
  ['a clock that gives a version again after a crash', '910063', {}, USUAL],
  [
    'a member without a state whose log contradicts the only candidate',
    '926120230',
    { topology: 'static' },
    { nodes: 6, steps: 30_000 },
  ],
  [
    'damage to an entry that only the primary has',
    '926130005',
    { topology: 'static' },
    { nodes: 3, steps: 30_000 },
  ],
  ['a watcher that goes live while it starts a sync', '80', {}, { nodes: 5, steps: 25_000 }],
  ['a crash of all nodes soon after the cluster has formed', '80288', {}, { nodes: 3, steps: 3000 }],
  [
    'a wrong clock that two nodes go by while the third is away',
    '82033',
    {
      wrongClockMs: 10_000,
      clockJumpEveryMs: 0,
      crashEveryMs: 700,
      massCrashRate: 0.3,
      downMeanMs: 500,
      thinkMeanMs: 10,
      eventualClients: 4,
      looseClients: 3,
      evictingClients: 0,
    },
    { nodes: 3, steps: 20_000 },
  ],
];

describe('a simulated cluster', () => {
  // A campaign runs hundreds of them.
  it.each(variants(['100', '101']))(
    'keeps its promises under seed %s',
    async (seed) => {
      const result = await runSimulation({ seed, steps: STEPS, nodes: 5 });
      expect(result.violation).toBeUndefined();
      expect(result.operations).toBeGreaterThan(0);
    },
    TIMEOUT_MS,
  );

  it.each(KEPT)(
    'keeps its promises in spite of %s (seed %s)',
    async (_what, seed, focus, size) => {
      const result = await runSimulation({ seed, ...size, focus });
      expect(result.violation).toBeUndefined();
    },
    TIMEOUT_MS,
  );

  it.each(variants([1, 2, 3, 7], 3))(
    'keeps its promises with %i nodes',
    async (nodes) => {
      const result = await runSimulation({ seed: 'sizes', steps: STEPS, nodes });
      expect(result.violation).toBeUndefined();
    },
    TIMEOUT_MS,
  );

  it.each(variants(AIMED, 4))(
    'keeps its promises %s',
    async (_name, focus) => {
      const result = await runSimulation({ seed: '1', steps: STEPS, nodes: 5, focus });
      expect(result.violation).toBeUndefined();
    },
    TIMEOUT_MS,
  );

  it(
    'that does not form is a violation, like any broken promise',
    async () => {
      const focus: Focus = { disk: { syncMeanMs: 3_600_000 } };
      const { ok, violation } = await runSimulation({ seed: '1', steps: 3000, nodes: 3, focus });
      expect(ok).toBe(false);
      expect(violation?.message).toMatch(/^liveness: no cluster has formed: n1 /);
    },
    TIMEOUT_MS,
  );

  it(
    'leaves the same trace whenever a seed is run, and another under each seed',
    async () => {
      const run = (seed: string) => runSimulation({ seed, steps: 3000, nodes: 5 });
      const first = await run('1');
      const other = await run('2');
      expect(await run('1')).toEqual(first);
      expect(other.trace).not.toBe(first.trace);
    },
    TIMEOUT_MS,
  );
});
