/** An engine whose package is not installed is refused where the caller can do something about it. */
import { expect, test } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import type { EngineKind } from '../../src/engine/types.js';
import { NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';

const checkEngine = (kind: EngineKind): void => {
  if (kind === 'rocksdb') throw new QuoinError('PACKAGE_MISSING', 'npm install it');
};
const BUCKET = { ...SPREAD_BUCKET, name: 'archive', engine: 'rocksdb' as const };

test('a bucket that needs a missing engine is not created, and the node goes on', async () => {
  const world = new NodeWorld('missing engine', 1);
  const [node] = await world.startAll({ checkEngine });
  await expect(world.settled(node!.admin.buckets.create(BUCKET))).rejects.toMatchObject({
    code: 'PACKAGE_MISSING',
  });
  expect(node!.data.bucketByName('archive')).toBeUndefined();
  expect(await world.run(node!, ['set', 'a', '1'])).toBe('+OK');
});

test('a node whose configuration needs a missing engine does not start', async () => {
  const world = new NodeWorld('missing engine at the start', 1);
  const starting = world.start(0, { checkEngine, buckets: [SPREAD_BUCKET, BUCKET] });
  await expect(starting).rejects.toMatchObject({ code: 'PACKAGE_MISSING' });
});
