/** Every instance of an application may create the buckets that it needs. */
import { expect, expectTypeOf, test } from 'vitest';
import type { BucketOptions } from '../../src/client/bucket/create-bucket.js';
import { parseBucket } from '../../src/config/index.js';
import type { BucketEngine } from '../../src/engine/engines.js';
import type { ReplicationName } from '../../src/keyspace/replication-kinds/index.js';
import { ensureBucket } from '../../src/node/ensure-bucket.js';
import { NodeWorld } from '../support/nodes/nodes.js';

test('nodes that create the same bucket at once all succeed, and one of them has created it', async () => {
  expectTypeOf<NonNullable<BucketOptions['engine']>>().toEqualTypeOf<BucketEngine>();
  expectTypeOf<NonNullable<BucketOptions['replication']>>().toEqualTypeOf<ReplicationName>();
  const world = new NodeWorld('at once', 3);
  const nodes = await world.startAll();
  const wanted = parseBucket({ name: 'orders', keys: 'together', ttl: '1h' });
  const results = await world.settled(Promise.all(nodes.map((node) => ensureBucket(node, wanted))));
  expect(results.filter(({ isNew }) => isNew)).toHaveLength(1);
  expect(new Set(results.map(({ bucket }) => bucket.id)).size).toBe(1);
});

test('a policy is the same in any spelling, and each difference is named', async () => {
  const world = new NodeWorld('policies', 3);
  const [node] = await world.startAll();
  const ensure = (policy: BucketOptions) => world.settled(ensureBucket(node!, parseBucket(policy)));
  const votes = { name: 'votes', replication: 'quorum', engine: 'memory', maxMemory: '1mb', r: 1 } as const;
  await ensure(votes);
  const { epoch } = node!.status.map()!;
  await ensure({ ...votes, maxMemory: 1024 * 1024, n: 3, w: 2, readRepair: true, ttl: '0s' });
  await expect(ensure({ ...votes, ttl: '5m', r: 2, durable: true })).rejects.toMatchObject({
    code: 'BUCKET_EXISTS',
    message:
      "bucket 'votes' exists with another policy: ttl is 0s, not 5m; r is 1, not 2; durable is false, not true",
  });
  await expect(ensure({ name: 'votes' })).rejects.toThrow('replication is quorum, not raft');
  expect(node!.status.map()!.epoch).toBe(epoch);
});

test('a policy without keys creates a bucket that keeps them together, and matches a spread one', async () => {
  const world = new NodeWorld('keys', 3);
  const [node] = await world.startAll();
  const ensure = (policy: BucketOptions) => world.settled(ensureBucket(node!, parseBucket(policy)));
  expect((await ensure({ name: 'new' })).bucket.slot).toBeDefined();
  await expect(ensure({ name: 'new', keys: 'spread' })).rejects.toThrow('keys is together, not spread');
  expect((await ensure({ name: 'wide', keys: 'spread' })).bucket.slot).toBeUndefined();
  expect(await ensure({ name: 'wide' })).toMatchObject({ isNew: false });
  await expect(ensure({ name: 'wide', keys: 'together' })).rejects.toThrow('keys is spread, not together');
});
