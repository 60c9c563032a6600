/** A node that is started with a wrong file or directory does nothing that a correct start cannot undo. */
import { expect, test, vi } from 'vitest';
import { KnownMap } from '../../src/cluster/known-map.js';
import { NodeWorld } from '../support/nodes/nodes.js';
import { BUCKETS, shardsOn } from '../support/nodes/shards.js';

test('a node with an edited shard file never serves, and its map removes no running node', async () => {
  const world = new NodeWorld('edited file', 4);
  const [first] = await world.startAll({ shards: shardsOn([0, 1, 2, 3]) });
  world.crash(1, 'keep');
  const edited = await world.start(1, { shards: shardsOn([0, 1, 2]) });
  await world.until('its start has ended', () => edited.status.state().phase !== 'starting');
  expect(world.failures.get(1)).toMatchObject({ code: 'WRONG_CLUSTER' });
  expect(first!.status.map()!.nodes).toHaveLength(4);
});

test('a bucket that was added to the file later survives a start with the earlier file', async () => {
  const world = new NodeWorld('earlier file', 2);
  const restart = async (...names: string[]) => {
    await world.pass(2500);
    for (const number of [0, 1]) world.crash(number, 'keep');
    const buckets = ['default', ...names].map((name) => ({ ...BUCKETS[0]!, name }));
    return (await world.startAll({ shards: shardsOn([0, 1]), buckets }))[0]!;
  };
  await restart();
  expect(await world.run(await restart('orders'), ['SET', 'key', 'kept'], { bucket: 'orders' })).toBe('+OK');
  await restart();
  const node = await restart('carts', 'orders');
  expect(await world.run(node, ['GET', 'key'], { bucket: 'carts' })).toBeNull();
  expect(await world.run(node, ['GET', 'key'], { bucket: 'orders' })).toBe('kept');
});

const listing = (...names: string[]) => ({
  shards: shardsOn([0, 1]),
  buckets: ['default', ...names].map((name) => ({ ...BUCKETS[0]!, name })),
});

async function stopAll(world: NodeWorld): Promise<void> {
  await world.pass(2500);
  for (const number of [0, 1]) world.crash(number, 'keep');
}

/** The second node has served alone with a misspelt bucket, and all nodes are stopped. */
async function misspellBucket(): Promise<NodeWorld> {
  const world = new NodeWorld('misspelt bucket', 2);
  await world.startAll(listing());
  await stopAll(world);
  await world.start(1, listing('ordrs'));
  await world.pass(2500);
  world.crash(1, 'keep');
  return world;
}

test('a starting node takes the numbers of new buckets from a running one', async () => {
  const world = await misspellBucket();
  const running = await world.start(1, listing('orders'));
  await world.pass(2500);
  const node = await world.start(0, listing('orders'));
  await world.pass(2500);
  for (const key of ['a', 'b', 'c', 'd']) {
    await world.run(node, ['SET', key, 'kept'], { bucket: 'orders' });
    expect(await world.run(running, ['GET', key], { bucket: 'orders' })).toBe('kept');
  }
});

test('a node that has seen a misspelt bucket does not renumber the buckets of a running node', async () => {
  const world = await misspellBucket();
  const node = await world.start(0, listing('orders'));
  await world.pass(2500);
  const { buckets } = node.status.map()!;
  await world.start(1, listing('orders'));
  await world.pass(2500);
  expect(node.status.map()!.buckets).toEqual(buckets);
  expect(world.failures.get(1)).toMatchObject({ code: 'WRONG_CLUSTER' });
});

test('a node whose file lists new buckets in another order does not serve', async () => {
  const world = new NodeWorld('another order', 2);
  await world.startAll(listing());
  await stopAll(world);
  await world.start(0, listing('orders', 'carts'));
  await world.pass(2500);
  await world.start(1, listing('carts', 'orders'));
  await world.pass(2500);
  expect(world.failures.get(1)).toMatchObject({ code: 'WRONG_CLUSTER' });
});

test('a file cannot renumber a bucket whose number 0.8 has not stored', async () => {
  const world = new NodeWorld('unstored numbers', 2);
  await world.startAll(listing());
  await stopAll(world);
  const unstored = vi.spyOn(KnownMap.prototype, 'storeResumed').mockReturnValue();
  const [before] = await world.startAll(listing('orders'));
  unstored.mockRestore();
  await world.run(before!, ['SET', 'key', 'kept'], { bucket: 'orders' });
  await stopAll(world);
  const outcome = await world.start(0, listing('carts', 'orders')).then(() => 'started', String);
  expect(outcome).toContain("bucket 'orders' has had number 3");
  world.crash(0, 'keep');
  const [node] = await world.startAll(listing('orders', 'carts'));
  expect(await world.run(node!, ['GET', 'key'], { bucket: 'orders' })).toBe('kept');
});

test('a node on the directory of another cluster waits, and does not hold up its peers', async () => {
  const ring = { topology: 'chord' } as const;
  const [world, other] = [new NodeWorld('own ring', 3), new NodeWorld('other ring', 3)];
  for (const one of [world, other]) await one.startAll(ring);
  world.crash(0, 'keep');
  world.putBack(0, other.image(0), false);
  const misplaced = await world.start(0, ring);
  await world.pass(2000);
  expect(misplaced.status.state()).toMatchObject({
    phase: 'starting',
    reason: expect.stringContaining('another cluster than n2, n3'),
  });
  world.crash(1, 'keep');
  const peer = await world.start(1, ring);
  await world.until('the peer serves', () => peer.status.state().phase === 'serving');

  for (const number of [1, 2]) world.crash(number, 'keep');
  await world.until('it serves once the others are gone', () => misplaced.status.state().phase === 'serving');
});
