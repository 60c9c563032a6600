/** Nodes that start again with a changed configuration: the cluster follows it, and loses nothing. */
import { expect, test } from 'vitest';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { getVoters } from '../../../src/cluster/map.js';
import type { Node } from '../../../src/node/node.js';
import { effort } from '../../support/effort.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET, type StartOptions } from '../../support/nodes/nodes.js';

const KEYS = effort(40, 20);
const BOTH: StartOptions = { buckets: [SPREAD_BUCKET, { ...EVENTUAL_BUCKET, quorum: {} }] };

async function write(world: NodeWorld, node: Node, buckets = ['default', 'eventual']): Promise<void> {
  for (const bucket of buckets)
    for (let number = 0; number < KEYS; number++)
      expect(await world.run(node, ['SET', `k${number}`, `v${number}`], { bucket })).toBe('+OK');
}

async function expectAll(world: NodeWorld, node: Node, buckets = ['default', 'eventual']): Promise<void> {
  for (const bucket of buckets)
    for (let number = 0; number < KEYS; number++)
      expect(await world.run(node, ['GET', `k${number}`], { bucket }), `${bucket} k${number}`).toBe(
        `v${number}`,
      );
}

/** Restarts the nodes one after the other, as an operator does. */
async function restart(
  world: NodeWorld,
  nodes: Node[],
  optionsOf: (number: number) => StartOptions,
  numbers: readonly number[] = [...nodes.keys()],
): Promise<void> {
  for (const number of numbers) {
    world.crash(number);
    nodes[number] = await world.start(number, { ...BOTH, ...optionsOf(number) });
    await world.until(`n${number + 1} serves again`, () => nodes.every((node) => node.status.ready()));
  }
}

/** Waits until no change is in progress. The check is slow, so it runs only at intervals. */
async function settled(
  world: NodeWorld,
  nodes: readonly Node[],
  isWanted: (node: Node) => boolean,
): Promise<void> {
  const isSettled = (node: Node): boolean => {
    const { replicas, moves, groups } = node.status.map()!;
    const isChanging = (replicas?.begun ?? 0) > 0 || moves !== undefined;
    return !isChanging && groups.every(({ departing }) => departing === undefined) && isWanted(node);
  };
  const deadlineMs = world.scheduler.nowMs + 300_000;
  while (!nodes.every(isSettled)) {
    if (world.scheduler.nowMs > deadlineMs)
      expect.fail(`not settled: ${JSON.stringify(nodes[0]!.status.map()!.groups)}`);
    await world.pass(200);
  }
}

const groupsOf = (node: Node) => node.status.map()!.groups.filter(({ id }) => id !== 0);
const slotsOf = (node: Node, id: string): number => {
  const { slotOwners, groups } = node.status.map()!;
  const group = groups.find(({ id: group, members }) => group !== 0 && members[0] === id)?.id;
  return slotOwners.filter((owner) => owner === group).length;
};

test('zones spread the replicas, so that the loss of one loses nothing', async () => {
  const world = new NodeWorld('zones', 4, { keys: 'spread' });
  const nodes = await world.startAll({ ...BOTH, replicas: 2 });
  await write(world, nodes[0]!);
  const zoneOf = (id: string): string => (['n1', 'n2'].includes(id) ? 'a' : 'b');
  const areApart = (node: Node): boolean =>
    groupsOf(node).every(({ members }) => new Set(members.map(zoneOf)).size === 2);
  expect(areApart(nodes[0]!)).toBe(false);
  await restart(world, nodes, (number) => ({ replicas: 2, zone: zoneOf(`n${number + 1}`) }));
  await settled(world, nodes, areApart);
  await expectAll(world, nodes[3]!);
});

test('more replicas are made once all nodes are configured alike', async () => {
  const world = new NodeWorld('replicas', 3, { keys: 'spread' });
  const nodes = await world.startAll({ ...BOTH, replicas: 1 });
  await write(world, nodes[0]!);
  await restart(world, nodes, () => ({ replicas: 3 }), [0, 1]);
  await world.pass(5000);
  expect(groupsOf(nodes[0]!).map(({ members }) => members.length)).toEqual([1, 1, 1]);
  await restart(world, nodes, () => ({ replicas: 3 }), [2]);
  await settled(world, nodes, (node) => groupsOf(node).every(({ members }) => members.length === 3));
  await world.pass(2000);
  world.crash(0);
  await world.until('the others lead', () => nodes.slice(1).every((node) => node.status.ready()));
  await expectAll(world, nodes[2]!);
});

test('all nodes may restart at once, with fewer replicas and in zones of their own', async () => {
  const world = new NodeWorld('at once', 4, { keys: 'spread' });
  const nodes = await world.startAll(BOTH);
  await write(world, nodes[0]!);
  for (const number of nodes.keys()) world.crash(number);
  for (const number of nodes.keys())
    nodes[number] = await world.start(number, { ...BOTH, replicas: 2, zone: `${number % 2}` });
  await world.until('they serve', () => nodes.every((node) => node.status.ready()));
  await settled(world, nodes, (node) =>
    groupsOf(node).every(({ members }) => {
      const zones = members.map((id) => node.status.map()!.nodes.find((known) => known.id === id)?.zone);
      return members.length === 2 && new Set(zones).size === 2;
    }),
  );
  await expectAll(world, nodes[3]!);
});

test('a greater weight brings more slots', async () => {
  const world = new NodeWorld('weight', 3, { keys: 'spread' });
  const nodes = await world.startAll(BOTH);
  await write(world, nodes[0]!);
  await restart(world, nodes, () => ({ weight: 2 }), [1]);
  await settled(world, nodes, (node) => Math.abs(slotsOf(node, 'n2') - 8192) < 100);
  await expectAll(world, nodes[2]!);
});

test('another placement gives slots its own way once all nodes are configured alike', async () => {
  const world = new NodeWorld('placement', 3, { keys: 'spread' });
  const nodes = await world.startAll(BOTH);
  await write(world, nodes[0]!);
  await restart(world, nodes, (number) => ({ placement: 'ring', positions: [number] }));
  await settled(world, nodes, (node) => {
    const { slotOwners, groups } = node.status.map()!;
    const ownerOf = (slot: number) => groups.find(({ id }) => id === slotOwners[slot])?.members[0];
    return ownerOf(0) === 'n1' && ownerOf(1) === 'n2' && ownerOf(2) === 'n3';
  });
  await expectAll(world, nodes[2]!);
});

test('a node that loses the storage role migrates its data away, and gets it again with the role', async () => {
  const world = new NodeWorld('roles', 4, { keys: 'spread' });
  const nodes = await world.startAll(BOTH);
  await write(world, nodes[0]!);
  const holds = (node: Node): boolean =>
    node.status.map()!.groups.some((group) => getVoters(group).includes('n4'));
  await restart(world, nodes, () => ({ roles: ['coordinator'] }), [3]);
  await settled(world, nodes, (node) => !holds(node));
  await expectAll(world, nodes[3]!);
  await restart(world, nodes, () => ({}), [3]);
  await settled(world, nodes, (node) => slotsOf(node, 'n4') > 4000);
  await expectAll(world, nodes[3]!);
});

test('a spare gets data once it is reconfigured, and keeps it once it has replaced a node', async () => {
  const world = new NodeWorld('spares', 5, { keys: 'spread' });
  const join = world.machines.slice(0, 3).map(({ address }) => address);
  const nodes = await Promise.all(
    [0, 1, 2, 3, 4].map((number) => world.start(number, { ...BOTH, join, spare: number > 2 })),
  );
  await world.until('they serve', () => nodes.every((node) => node.status.ready()));
  await write(world, nodes[0]!);
  await world.settled(nodes[0]!.admin.nodes.replace('n3', 'n4'));
  await world.until('n3 has left', () => world.failures.has(2), 300_000);
  world.crash(2);
  const left = [nodes[0]!, nodes[1]!, nodes[3]!, nodes[4]!];
  await settled(world, left, (node) => slotsOf(node, 'n4') > 5000 && slotsOf(node, 'n5') === 0);
  for (const number of [3, 4]) {
    world.crash(number);
    nodes[number] = await world.start(number, { ...BOTH, join, spare: number === 3 });
  }
  const present = [nodes[0]!, nodes[1]!, nodes[3]!, nodes[4]!];
  await settled(world, present, (node) => slotsOf(node, 'n4') > 4000 && slotsOf(node, 'n5') > 4000);
  await expectAll(world, nodes[4]!);
});

test('a ring follows weights, positions and replicas too', async () => {
  const world = new NodeWorld('ring', 4, { keys: 'spread' });
  const ring: StartOptions = { topology: 'chord', buckets: [{ ...EVENTUAL_BUCKET, quorum: {} }] };
  const nodes = await world.startAll({ ...ring, replicas: 2 });
  await write(world, nodes[0]!, ['eventual']);
  const before = slotsOf(nodes[0]!, 'n2');
  await restart(world, nodes, (number) => ({
    ...ring,
    replicas: 3,
    ...(number === 1 ? { weight: 3, positions: [5] } : {}),
  }));
  await settled(world, nodes, (node) => {
    const { slotOwners, groups, arrangement } = node.status.map()!;
    return (
      groups.every(({ members }) => members.length === 3) &&
      groups.find(({ id }) => id === slotOwners[5])?.members[0] === 'n2' &&
      slotsOf(node, 'n2') > 1.5 * before &&
      arrangement?.placement === 'ring'
    );
  });
  await expectAll(world, nodes[3]!, ['eventual']);
});

test('a database that was added to cluster.databases is not made, and a warning names it', async () => {
  const world = new NodeWorld('more buckets', 1, { keys: 'spread' });
  const warnings: unknown[] = [];
  const logger = { ...SILENT_LOGGER, warn: (fields: object) => warnings.push(fields) };
  const join = { join: [] };
  const first = await world.start(0, join);
  await world.until('it serves', () => first.status.ready());
  world.crash(0);
  const buckets = [SPREAD_BUCKET, { ...SPREAD_BUCKET, name: 'raft' }, { ...SPREAD_BUCKET, name: 'db1' }];
  const again = await world.start(0, { ...join, buckets, logger });
  await world.until('it serves again', () => again.status.ready());
  expect(again.data.bucketByName('db1')).toBeUndefined();
  expect(warnings).toEqual([{ buckets: ['db1'] }]);
});
