/** With `cluster.founding: majority`, a cluster begins while one of its first nodes is missing, which comes later. */
import { expect, test } from 'vitest';
import type { BucketSpecification } from '../../../src/cluster/map.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../../support/nodes/nodes.js';

const RING_BUCKET: BucketSpecification = { ...SPREAD_BUCKET, replication: 'quorum' };
const MAJORITY = { founding: 'majority' } as const;

test.each([
  { ...MAJORITY, topology: 'managed', buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET] },
  { ...MAJORITY, topology: 'chord', buckets: [RING_BUCKET, EVENTUAL_BUCKET] },
] as const)('a $topology cluster begins with two of three nodes, and takes in the third', async (options) => {
  const world = new NodeWorld(`late ${options.topology}`, 3, { keys: 'spread' });
  const [first, second] = [await world.start(0, options), await world.start(1, options)];
  await world.pass(4000);
  expect(first.status.map()).toBeUndefined();
  expect(first.status.state().reason).toContain('waiting for node-2:9001');
  await world.until(
    'it has begun',
    () => first.status.map() !== undefined && second.status.map() !== undefined,
    4000,
  );
  expect(first.status.map()!.clusterId).toBe(second.status.map()!.clusterId);
  await world.until('both are ready', () => first.status.ready() && second.status.ready(), 2000);
  for (const bucket of ['default', 'eventual'])
    expect(await world.run(second, ['SET', 'k', 'early'], { bucket })).toBe('+OK');
  const late = await world.start(2, options);
  const nodes = [first, second, late];
  await world.until('all are ready', () => nodes.every((node) => node.status.ready()), 200_000);
  expect(late.status.map()!.nodes.map(({ id }) => id)).toEqual(['n1', 'n2', 'n3']);
  await world.until(
    'it has its replicas',
    () => {
      const led = nodes.flatMap((node) =>
        node.status.groupStatus().filter(({ local }) => local?.role === 'leader'),
      );
      const areWhole = led.every(({ local }) => local!.voters.length === 3);
      const { replicas } = late.status.map()!;
      return areWhole && (replicas?.begun ?? 0) === 0 && nodes.every((node) => node.status.ready());
    },
    200_000,
  );
  // The change of members that made it a voter has two steps, and the status does not tell them apart.
  await world.pass(2000);
  world.crash(0);
  await world.until('it is missed', () => [second, late].every((node) => !node.status.peerConnected('n1')));
  await world.until('the others serve', () => second.status.ready() && late.status.ready());
  for (const bucket of ['default', 'eventual'])
    expect(await world.run(late, ['GET', 'k'], { bucket })).toBe('early');
  expect(world.failures.size).toBe(0);
});

test('a cluster begins as soon without the first address of the list', async () => {
  const world = new NodeWorld('late first', 3, { keys: 'spread' });
  const nodes = [await world.start(1, MAJORITY), await world.start(2, MAJORITY)];
  await world.until('both are ready', () => nodes.every((node) => node.status.ready()), 10_000);
});

test('first nodes that start one after the other all begin the cluster', async () => {
  const world = new NodeWorld('one by one', 5, { keys: 'spread' });
  const nodes = [
    await world.start(0, MAJORITY),
    await world.start(1, MAJORITY),
    await world.start(2, MAJORITY),
  ];
  for (const number of [3, 4]) {
    await world.pass(4000);
    nodes.push(await world.start(number, MAJORITY));
  }
  await world.until('it has begun', () => nodes[0]!.status.map() !== undefined);
  expect(nodes[0]!.status.map()!.nodes).toHaveLength(5);
});
