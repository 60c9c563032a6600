/** A fault excuses only the results that depend on its node, and only while it acts. No cluster runs here. */
import { expect, test } from 'vitest';
import { DamageLedger } from '../../../sim/checkers/copies/damage-ledger.js';
import { DiskLosses } from '../../../sim/checkers/copies/disk-losses.js';
import { FaultLog } from '../../../sim/checkers/fault-log.js';
import { checkReset } from '../../../sim/checkers/watch-resets.js';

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
