/** The steps of `bench/lifecycle` in virtual time. The limits are so small that a few thousand keys behave like many millions. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { LIFECYCLE_STEPS, runLifecycleStep } from '../../bench/lifecycle/steps.js';
import { SimulatedDiskContents } from '../../sim/env/disk-store.js';
import { changeLimits } from '../../sim/limits.js';
import { patchMethod } from '../../sim/patch.js';
import { TreePages } from '../../src/engine/key-order/page-cache.js';
import { NodeWorld } from '../support/nodes/nodes.js';
import { SimulatedLifecycle } from './simulated-lifecycle.js';

const KEYS = 3000;
const SMALL_LIMITS = {
  maxCachedOrderBytes: 16_000,
  maxUnsortedKeys: 500,
  sortedRunBytes: 200_000,
  maxBufferedSlotBytes: 64_000,
};
/** For one key, on all nodes together: the records that the disks look up, scan or write, and the written pages of key orders. */
const MAX_WORK: Readonly<Record<string, readonly [records: number, pages: number]>> = {
  fill: [8, 0.1],
  set: [10, 1],
  'sorted-set': [20, 2],
  backup: [2, 0.01],
  restore: [12, 0.5],
  'add-node': [15, 0.1],
  migrate: [10, 0.1],
  'lose-disk': [15, 0.1],
  snapshot: [15, 0.1],
  update: [8, 0.01],
  expire: [50, 4],
  delete: [14, 0.1],
  compact: [1, 0.01],
  'read-all': [2, 0.01],
};

test('each step of the lifecycle keeps the data, and does a bounded amount of work for a key', async () => {
  onTestFinished(changeLimits(SMALL_LIMITS));
  let records = 0;
  onTestFinished(
    patchMethod(SimulatedDiskContents.prototype, 'requirePages', () => () => {
      records++;
    }),
  );
  const pageWrites = vi.spyOn(TreePages.prototype, 'writeRecord');
  onTestFinished(() => pageWrites.mockRestore());
  const countWork = async (work: () => Promise<void>) => {
    records = 0;
    pageWrites.mockClear();
    await work();
    return { records, pages: pageWrites.mock.calls.length };
  };
  const world = new NodeWorld('lifecycle', 4);
  const cluster = new SimulatedLifecycle(world);
  for (const step of LIFECYCLE_STEPS) {
    const { name, share = 1 } = step;
    const { cost, load } = await world.settled(runLifecycleStep(cluster, step, KEYS, countWork));
    const [maxRecords, maxPages] = MAX_WORK[name]!;
    expect.soft(cost.records / (KEYS * share), `records of ${name}`).toBeLessThan(maxRecords);
    expect.soft(cost.pages / (KEYS * share), `pages of ${name}`).toBeLessThan(maxPages);
    expect(load.failures, name).toEqual([]);
  }
  expect(world.failures.size).toBe(0);
});
