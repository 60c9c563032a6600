/** A fault excuses only the results that depend on its node, and only while it acts. No cluster runs here. */
import { expect, test } from 'vitest';
import { DamageLedger } from '../../../sim/checkers/copies/damage-ledger.js';
import { DiskLosses } from '../../../sim/checkers/copies/disk-losses.js';
import { FaultLog } from '../../../sim/checkers/fault-log.js';
import { checkReset } from '../../../sim/checkers/watch-resets.js';
import { SeededRandom } from '../../../sim/env/random.js';
import { StarvedMachines } from '../../../sim/faults/starvation.js';
import { mayHaveLostMaster } from '../../../sim/resp/master-changes.js';

test("a crash of all members excuses a watcher's reset only in the group with the watched keys", () => {
  const groups = [
    { id: 1, members: ['n1', 'n2', 'n3'] },
    { id: 2, members: ['n3', 'n4', 'n5'] },
  ];
  const resetAfterCrash = (nodes: readonly string[]): void => {
    const faults = new FaultLog({ nowMs: 100 });
    for (const node of nodes) faults.record('crash', node);
    const cluster = {
      nowMs: 200,
      faults,
      placements: {
        listMaps: () => [{ buckets: [{ name: 'default', slot: 0 }], groups, slotOwners: [1, 2] }],
      },
      checkers: { histories: { clearedAtMs: -1, hasGap: () => false } },
    };
    checkReset(cluster as never, { replication: 'raft' } as never, { node: 'n1', syncedAtMs: 0 } as never);
  };
  expect(() => resetAfterCrash(groups[0]!.members)).not.toThrow();
  expect(() => resetAfterCrash(groups[1]!.members)).toThrow('watch resets');
});

test('a damaged node counts as a copy of the writes that follow its durable repair', () => {
  const counters = { damagedParts: 1, slotsMissing: 0, checkpoints: 0 };
  const status = {
    ready: () => true,
    counters: () => counters,
    eventual: { statistics: () => ({ filling: false }) },
  };
  const node = {
    id: 'n1',
    lives: 1,
    server: { status },
    storage: { stores: [] },
    misplaced: { isPending: false },
  };
  const clock = { nowMs: 0, faults: new FaultLog({ nowMs: 0 }) };
  const damage = new DamageLedger(clock);
  const losses = new DiskLosses({ damage, nodes: [node], lostPower: [], power: {} } as never, {} as never);
  const isExcusedAfter = (change: Partial<typeof counters>): boolean => {
    Object.assign(counters, change);
    clock.nowMs += 1000;
    damage.update();
    return losses.mayHaveLost('n1', clock.nowMs);
  };
  damage.record(node as never, [0]);
  expect([{}, { damagedParts: 0 }, { checkpoints: 2 }].map(isExcusedAfter)).toEqual([true, true, false]);
  expect(losses.mayHaveLost('n1', 0)).toBe(true);
});

test("a migration excuses a Sentinel client's repeated write only if it has the slot that determines the master", () => {
  const isExcusedBy = (first: number, last: number): boolean => {
    const layout = {
      buckets: [{ name: 'default', slot: 1 }],
      groups: [{ id: 1, members: ['n1'] }],
      slotOwners: [1, 1, 1],
      moves: [{ first, last, from: 1, to: 2 }],
    };
    const cluster = {
      layout,
      nodes: [],
      placements: { listMaps: () => [layout] },
      failoverOrders: new Map(),
      checkers: { leaders: { listElections: () => [] } },
      running: () => [],
      slotOfKey: () => 1,
    };
    return mayHaveLostMaster(cluster as never, 'key', 0, 1000, new Map([['n1', 0]]));
  };
  expect([isExcusedBy(0, 0), isExcusedBy(1, 1), isExcusedBy(2, 2)]).toEqual([false, true, false]);
});

test.each([
  ['once', 20, [0]],
  ['again soon', 80, [0, 70]],
  ['again much later', 20, [0, 100]],
  ['many times', 900, [0, 10, 20, 30, 40]],
])('a follower that has starved %s excuses a starved leader for %i s', (_name, backoffS, startsS) => {
  const starveLeaderAfter = (laterS: number): void => {
    const status = { map: () => undefined, level: { inUse: 5 } };
    const [leader, follower] = ['n1', 'n2'].map((id) => ({ id, machine: {}, server: { status } }));
    const replica = {
      leading: true,
      mayHandOver: true,
      policy: { hasSingleProposer: true },
      otherMembers: () => ['n2'],
    };
    const checks: (() => void)[] = [];
    const cluster = {
      nowMs: 0,
      nodes: [leader, follower],
      faults: new FaultLog({ nowMs: 0 }),
      monitor: { replicas: [{ node: leader, replica }] },
      checkers: { leaders: { listElections: () => [] } },
      later: (delayMs: number, callback: () => void) => delayMs > 1000 && checks.push(callback),
    };
    const swarm = { starveEveryMs: 0, pauseEveryMs: 0 };
    const machines = new StarvedMachines(cluster as never, new SeededRandom('starvation'), swarm);
    for (const startS of startsS) {
      cluster.nowMs = 1000 * startS;
      machines.starve([follower as never], 3000);
    }
    cluster.nowMs += 3000 + 1000 * laterS;
    machines.starve([leader as never], 7000);
    for (const check of checks) check();
  };
  expect(() => starveLeaderAfter(backoffS)).not.toThrow();
  expect(() => starveLeaderAfter(backoffS + 3)).toThrow('starved leader');
});
