/** A node that is started with a wrong file or directory does nothing that a correct start cannot undo. */
import { expect, test } from 'vitest';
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
