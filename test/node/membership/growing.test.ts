import { describe, expect, test } from 'vitest';
import { addressOfNode } from '../../../sim/env/addresses.js';
import { SimulatedDiskContents } from '../../../sim/env/disk-store.js';
import type { Node } from '../../../src/node/node.js';
import { NodeWorld } from '../../support/nodes/nodes.js';

const JOIN_FIRST = { join: [addressOfNode(0)] };

/** Returns the voters of a group, as its leader sees them. */
function votersOf(nodes: readonly Node[], group: number): string[] {
  for (const node of nodes)
    for (const { group: id, local } of node.status.groupStatus())
      if (id === group && local?.role === 'leader') return Object.keys(local.matchIndexes).sort();
  return [];
}

const areSettled = (node: Node): boolean =>
  node.status.map()?.groups.every(({ departing }) => departing === undefined) === true;

async function write(world: NodeWorld, node: Node, count: number): Promise<void> {
  for (let number = 0; number < count; number++)
    expect(await world.run(node, ['SET', `k${number}`, `v${number}`])).toBe('+OK');
}

async function expectAll(world: NodeWorld, node: Node, count: number): Promise<void> {
  for (let number = 0; number < count; number++)
    expect(await world.run(node, ['GET', `k${number}`])).toBe(`v${number}`);
}

describe('a cluster of one node', () => {
  test('becomes one of three, which goes on without its first', async () => {
    const world = new NodeWorld('grow', 3, { keys: 'spread' });
    const first = await world.start(0, JOIN_FIRST);
    await world.until('it is ready', () => first.status.ready());
    await write(world, first, 40);
    const light = { ...JOIN_FIRST, weight: 0.1 };
    const others = [await world.start(1, light), await world.start(2, light)];
    const nodes = [first, ...others];
    await world.until('every group has three members', () => {
      const groups = first.status.map()?.groups ?? [];
      return (
        groups.length === 4 && areSettled(first) && groups.every(({ id }) => votersOf(nodes, id).length >= 2)
      );
    });
    await world.until('all are ready', () => nodes.every((node) => node.status.ready()));
    await world.pass(2000);
    world.crash(0);
    await world.until('the others lead', () => others.every((node) => node.status.ready()));
    await expectAll(world, others[0]!, 40);
    expect(await world.run(others[1]!, ['SET', 'later', 'x'])).toBe('+OK');
  });
});

test('nodes with the role map decide it alone once there are three, also while data nodes are down', async () => {
  const world = new NodeWorld('map nodes', 6, { keys: 'spread' });
  const join = [0, 1, 2].map((number) => addressOfNode(number));
  const data = await Promise.all([0, 1, 2].map((number) => world.start(number, { join })));
  await world.until('all are ready', () => data.every((node) => node.status.ready()));
  const deciders: Node[] = [];
  for (const number of [3, 4, 5]) {
    deciders.push(await world.start(number, { join, roles: ['map'] }));
    await world.until('it is known', () => data[0]!.status.map()!.nodes.length === number + 1);
  }
  await world.until('they decide the map', () => areSettled(data[0]!) && votersOf(deciders, 0).length === 2);
  await write(world, data[0]!, 20);
  world.crash(1);
  world.crash(2);
  const bucket = { name: 'later', replication: 'raft', engine: 'memory', ttlMs: 0 } as const;
  await world.settled(data[0]!.admin.buckets.create(bucket));
  expect(deciders[0]!.status.map()!.buckets.at(-1)).toMatchObject({ name: 'later' });
});

test('a joining node reports its users as unknown until it is admitted', async () => {
  const world = new NodeWorld('users', 2, { keys: 'spread' });
  const newcomer = await world.start(1, JOIN_FIRST);
  await world.pass(1000);
  expect(newcomer.status.users()).toBe('unknown');
  await world.start(0, JOIN_FIRST);
  await world.until('it is let in', () => newcomer.status.map() !== undefined);
  expect(newcomer.status.users()).toBeUndefined();
});

describe('a node that has lost its disk', () => {
  test('is a full member again by itself when it is ready, so that the next failure stops nothing', async () => {
    const world = new NodeWorld('lost disk', 3, { keys: 'spread' });
    const [first, second] = await world.startAll();
    await write(world, first!, 20);
    world.crash(2);
    world.machines[2]!.disk.putBack(new NodeWorld('empty', 1).machines[0]!.disk.image(), { copied: true });
    world.contents[2]!.putBack(new SimulatedDiskContents());
    await write(world, first!, 40);
    const third = await world.start(2);
    await world.until('it is ready', () => third.status.ready());
    world.crash(0);
    await world.until('the others lead', () => second!.status.ready() && third.status.ready());
    await expectAll(world, third, 40);
  });
});

test('a spare takes the place of a node that is gone', async () => {
  const world = new NodeWorld('replace', 4, { keys: 'spread' });
  const join = [0, 1, 2].map((number) => addressOfNode(number));
  const nodes: Node[] = [];
  for (const number of [0, 1, 2]) nodes.push(await world.start(number, { join }));
  await world.until('all are ready', () => nodes.every((node) => node.status.ready()));
  await write(world, nodes[0]!, 30);
  world.crash(2);
  const spare = await world.start(3, { join, spare: true });
  await world.until('it is known', () => nodes[0]!.status.map()!.nodes.length === 4);
  await world.settled(nodes[0]!.admin.nodes.replace('n3', 'n4'));
  await world.until('the old one has gone from the map', () =>
    nodes[0]!.status.map()!.nodes.every(({ id }) => id !== 'n3'),
  );
  world.crash(1);
  await world.until('the others lead', () => nodes[0]!.status.ready() && spare.status.ready());
  await expectAll(world, spare, 30);
});

test('a cluster gives slots to a node that joins, and takes them back when it leaves', async () => {
  const world = new NodeWorld('slots', 4, { keys: 'spread' });
  const join = [0, 1, 2].map((number) => addressOfNode(number));
  const nodes: Node[] = [];
  for (const number of [0, 1, 2]) nodes.push(await world.start(number, { join }));
  const [first] = nodes;
  await world.until('all are ready', () => nodes.every((node) => node.status.ready()));
  await write(world, first!, 60);
  const slotsOf = (group: number): number =>
    first!.status.map()!.slotOwners.reduce((count, owner) => count + (owner === group ? 1 : 0), 0);
  const fourth = await world.start(3, { join, weight: 0.2 });
  await world.until('it has many slots', () => slotsOf(4) > 500, 300_000);
  await expectAll(world, fourth, 60);
  expect(await world.run(fourth, ['DBSIZE'])).toBe(60);
  await world.settled(first!.admin.nodes.remove('n4'));
  await world.until('it has left', () => first!.status.map()!.nodes.length === 3, 300_000);
  expect(slotsOf(4)).toBe(0);
  world.crash(3);
  await expectAll(world, first!, 60);
  // Nothing waits for the group that has gone.
  expect(await world.run(first!, ['DBSIZE'])).toBe(60);
  expect(await world.run(first!, ['FLUSHDB'])).toBe('+OK');
});

test('a spare replaces a node that stays silent, by itself', async () => {
  const world = new NodeWorld('silent', 4, { keys: 'spread' });
  const options = { join: [0, 1, 2].map((number) => addressOfNode(number)), replaceAfterMs: 10_000 };
  const nodes: Node[] = [];
  for (const number of [0, 1, 2]) nodes.push(await world.start(number, options));
  const spare = await world.start(3, { ...options, spare: true });
  await world.until('all are ready', () => [...nodes, spare].every((node) => node.status.ready()));
  await write(world, nodes[0]!, 10);
  world.crash(2);
  await world.pass(5000);
  expect(nodes[0]!.status.map()!.nodes.map(({ id }) => id)).toContain('n3');
  await world.until('it is out of the map', () =>
    nodes[0]!.status.map()!.nodes.every(({ id }) => id !== 'n3'),
  );
  await expectAll(world, spare, 10);
});

test('a node that has lost its disk is ready only when no group needs the vote of its former self', async () => {
  const world = new NodeWorld('joint configuration', 3);
  await world.startAll();
  world.crash(2);
  world.machines[2]!.disk.wipe();
  world.contents[2]!.wipe();
  // Slow syncs prolong the joint configuration.
  for (const { disk } of world.machines.slice(0, 2)) disk.faults = { ...disk.faults, syncMeanMs: 30 };
  const returned = await world.start(2);
  const joint = new Set<number>();
  await world.until('it is ready', () => {
    const awaited = returned.status.lifecycle.readinessReasons().map(({ group }) => group);
    for (const { group, local } of returned.status.groupStatus()) {
      if (local?.voters.includes('n3') !== true || !local.voters.includes(local.member)) continue;
      joint.add(group);
      expect(awaited).toContain(group);
    }
    return returned.status.ready();
  });
  expect(joint.size).toBeGreaterThan(0);
});
