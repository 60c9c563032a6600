import { expect, onTestFinished, test, vi } from 'vitest';
import type { Node } from '../../src/node/node.js';
import { BucketKeySpace } from '../../src/store/buckets/bucket-key-space.js';
import { NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { toPositionText, Watcher } from '../support/nodes/watcher.js';

test('a snapshot for a watcher is read in short steps from a slow store, and is complete', async () => {
  const world = new NodeWorld('watch snapshots', 1);
  const [node] = (await world.startAll({ buckets: [{ ...SPREAD_BUCKET, keys: 'together' }] })) as [Node];
  await world.run(node, ['SET', 'flushed', 1]);
  const first = Watcher.on(node);
  await world.until('the watch has begun', () => first.isBegun);
  await world.run(node, ['FLUSHDB']);
  await world.pass(100);
  for (let key = 0; key < 2000; key++) world.submit(node, ['SET', key, 'v'.repeat(100)]);
  await world.pass(1000);

  const process = world.machines[0]!.process!;
  const find = Reflect.get(BucketKeySpace.prototype, 'find');
  let longestMs = 0;
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(BucketKeySpace.prototype, 'find').mockImplementation(function (this: BucketKeySpace, key) {
    process.busyUntilMs = Math.max(process.busyUntilMs, world.scheduler.nowMs) + 0.2;
    longestMs = Math.max(longestMs, process.busyUntilMs - world.scheduler.nowMs);
    return find.call(this, key);
  });
  const watcher = Watcher.on(node, { after: toPositionText(node, first.events[0]!) });
  await world.pass(3000);
  expect([watcher.changes[0], watcher.changes.length, new Set(watcher.changes).size]).toEqual([
    'reset',
    2001,
    2001,
  ]);
  expect(longestMs).toBeGreaterThan(0);
  expect(longestMs).toBeLessThan(50);
});
