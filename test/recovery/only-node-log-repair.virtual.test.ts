/** The only node of a cluster with a flipped bit in its log: it starts if its store has the entry, and refuses otherwise. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { computeKeyHash } from '../../src/base/slots.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import type { Node } from '../../src/node/node.js';
import { spoilRecords } from '../support/nodes/damage.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';

const LOG_BUCKETS: readonly BucketSpecification[] = [
  { ...SPREAD_BUCKET, engine: 'lmdb' },
  { ...SPREAD_BUCKET, engine: 'lmdb', name: 'mencius', replication: 'mencius' },
  { ...SPREAD_BUCKET, engine: 'lmdb', name: 'primary', replication: 'primary', primary: { acks: 0 } },
];
const BUCKETS = [...LOG_BUCKETS, { ...EVENTUAL_BUCKET, quorum: { n: 1, r: 1, w: 1 } }];
const OPTIONS = { buckets: BUCKETS, checkpointIntervalMs: 3_600_000 };

const toValue = (key: string, valueBytes: number): string => `<${key}>`.padEnd(valueBytes);

async function write(
  world: NodeWorld,
  bucket: string,
  keys: readonly string[],
  valueBytes = 10,
): Promise<void> {
  for (const key of keys)
    expect(await world.run(world.nodes.get(0)!, ['SET', key, toValue(key, valueBytes)], { bucket })).toBe(
      '+OK',
    );
}

function crashAndFlip(world: NodeWorld, key: string): void {
  world.crash(0, 'keep');
  expect(spoilRecords(world.machines[0]!.disk, ({ bytes }) => bytes.includes(`<${key}>`))).not.toEqual([]);
}

/** Only the log has the keys `new` and `last`. The store has `old` and `stored` too. */
async function startAndFlip(bucket: string, key: string, valueBytes: number): Promise<NodeWorld> {
  const world = new NodeWorld('only node', 1);
  const [node] = await world.startAll(OPTIONS);
  await write(world, bucket, ['old', 'stored'], valueBytes);
  await world.settled(node!.stop());
  world.crash(0, 'keep');
  await world.startAll(OPTIONS);
  await write(world, bucket, ['new', 'last'], valueBytes);
  crashAndFlip(world, key);
  return world;
}

describe.each(BUCKETS)('a flipped bit in an entry of a $replication bucket', ({ name: bucket }) => {
  test.each([10, 10_000])('loses nothing if the store has its %i bytes', async (valueBytes) => {
    const world = await startAndFlip(bucket, 'old', valueBytes);
    const [node] = await world.startAll(OPTIONS);
    for (const key of ['old', 'stored', 'new', 'last'])
      expect(await world.run(node!, ['GET', key], { bucket })).toBe(toValue(key, valueBytes));
    await write(world, bucket, ['next']);
  });

  test.each([10, 10_000])('refuses the start if only the log has its %i bytes', async (valueBytes) => {
    const world = await startAndFlip(bucket, 'new', valueBytes);
    await expect(world.settled(world.start(0, OPTIONS))).rejects.toMatchObject({ code: 'LOG_DAMAGED' });
  });
});

test.each(LOG_BUCKETS)(
  'a repaired $replication log still restores damaged records of the store',
  async ({ name: bucket }) => {
    const world = await startAndFlip(bucket, 'old', 10);
    const key = Buffer.from('stored');
    const id = BUCKETS.findIndex(({ name }) => name === bucket);
    world.contents[0]!.damage(String(id), computeKeyHash(key), key);
    const [node] = (await world.startAll(OPTIONS)) as [Node];
    await world.run(node, ['GET', key], { bucket });
    await world.pass(300);
    expect(await world.run(node, ['GET', key], { bucket })).toBe(toValue('stored', 10));
    expect(node.status.counters().recordsRepaired).toBe(1);
  },
);

test('a repair does not hide that the store is older than the journal of eventual buckets', async () => {
  onTestFinished(
    changeLimits({
      logSegmentBytes: 65_536,
      logFillBytes: 8192,
      logRelocationBytes: 8192,
      journalWriteBackMs: 200,
    }),
  );
  const options = { ...OPTIONS, checkpointIntervalMs: 300 };
  const world = new NodeWorld('older store', 1);
  await world.startAll(options);
  await write(world, 'default', ['old', 'stored']);
  await write(world, 'eventual', ['first']);
  await world.pass(1500);
  const olderStore = world.contents[0]!.copy();
  await write(world, 'eventual', ['a', 'b', 'c'], 70_000);
  for (let round = 0; round < 4; round++) {
    await write(world, 'mencius', ['later']);
    await world.pass(700);
  }
  crashAndFlip(world, 'old');
  world.contents[0]!.putBack(olderStore);
  await expect(world.settled(world.start(0, options))).rejects.toThrow(
    'records of eventual buckets are missing',
  );
});
