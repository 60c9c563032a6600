/** A store that has begun as one node and has grown. Its first node has no `cluster.join`, so an empty directory founds a cluster. */
import { describe, expect, test } from 'vitest';
import { addressOfNode } from '../../../sim/env/addresses.js';
import { SimulatedDiskStore } from '../../../sim/env/disk-store.js';
import { defaultConfiguration } from '../../../src/config/types.js';
import { ClusterRecovery } from '../../../src/node/directory/new-cluster/recovery.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../../support/nodes/nodes.js';

/** Migrations would take most of the time. */
const FEW_SLOTS = 0.001;
const ALONE = { join: [] };
const JOIN_FIRST = { join: [addressOfNode(0)] };
const JOIN_OTHERS = { join: [addressOfNode(1), addressOfNode(2)] };
const STOPPED = {
  code: 'WRONG_CLUSTER',
  remedy: expect.stringContaining(`--join ${JOIN_OTHERS.join.join(',')}`),
};

async function startReady(world: NodeWorld, number: number, options: StartOptions) {
  const node = await world.start(number, options);
  await world.until('it is ready', () => node.status.ready());
  return node;
}

async function grow(world: NodeWorld, options: StartOptions = {}, numbers = [1, 2]): Promise<void> {
  for (const number of numbers) await world.start(number, { weight: FEW_SLOTS, ...options, ...JOIN_FIRST });
  await world.until('all are ready', () => [...world.nodes.values()].every(({ status }) => status.ready()));
}

async function openGrown(options: StartOptions = {}): Promise<NodeWorld> {
  const world = new NodeWorld('first node', 3);
  const first = await startReady(world, 0, { ...options, ...ALONE });
  expect(await world.run(first, ['SET', 'key', 'old'])).toBe('+OK');
  await grow(world, options);
  await world.pass(2000);
  return world;
}

function loseDisk(world: NodeWorld, number: number): void {
  world.crash(number);
  world.machines[number]!.disk.wipe();
  world.contents[number]!.wipe();
  world.failures.delete(number);
}

/** The other two are down while the first node begins again, and acknowledges a write. */
async function openForked(): Promise<NodeWorld> {
  const world = await openGrown();
  for (const number of [1, 2]) world.crash(number);
  loseDisk(world, 0);
  const first = await startReady(world, 0, ALONE);
  expect(await world.run(first, ['SET', 'key', 'new'])).toBe('+OK');
  return world;
}

async function recoverFirst(world: NodeWorld): Promise<void> {
  const { env } = world.machines[0]!.start();
  const contents = world.contents[0]!;
  const recovery = new ClusterRecovery({
    env,
    directory: '/data',
    readNote: (name) => contents.notes.get(name),
    openDiskStore: () => new SimulatedDiskStore(contents, { clock: env.clock }),
  });
  await world.settled(recovery.run());
  world.crash(0);
}

async function expectServing(world: NodeWorld, value: string): Promise<void> {
  await world.pass(5000);
  expect(world.failures.get(0)).toBeUndefined();
  expect(await world.run(world.nodes.get(0)!, ['GET', 'key'])).toBe(value);
}

describe('a first node that has lost its disk', () => {
  test.each(['managed', 'chord'] as const)(
    'stops when its %s cluster calls, also at each later start, and joins as it says',
    async (topology) => {
      const world = await openGrown({ topology });
      loseDisk(world, 0);
      await world.start(0, { topology, ...ALONE });
      await world.until('it stops', () => world.failures.has(0), 2000);
      expect(world.failures.get(0)).toMatchObject(STOPPED);

      world.ended(0);
      world.separate([0], [1, 2]);
      for (const { join } of [ALONE, JOIN_OTHERS]) {
        await expect(world.settled(world.start(0, { topology, join }))).rejects.toMatchObject(STOPPED);
        world.ended(0);
      }

      world.fabric.healAll();
      loseDisk(world, 0);
      await startReady(world, 0, { topology, ...JOIN_OTHERS });
      await expectServing(world, 'old');
    },
  );

  test('keeps what it has acknowledged, and serves it after a recovery although the cluster calls', async () => {
    const world = await openForked();
    await world.start(2, JOIN_FIRST);
    await world.until('it stops', () => world.failures.delete(0), 2000);
    world.ended(0);
    await recoverFirst(world);
    await startReady(world, 0, ALONE);
    await expectServing(world, 'new');
  });

  test('stops although another empty node has joined it', async () => {
    const world = await openForked();
    world.machines[1]!.disk.wipe();
    world.contents[1]!.wipe();
    await grow(world, {}, [1]);
    await world.start(2, JOIN_FIRST);
    await world.until('it stops', () => world.failures.has(0), 2000);
  });

  test('does not stop in a copy of its new directory, also after a restart', async () => {
    const world = await openForked();
    world.crash(0);
    world.putBack(0, world.image(0));
    await startReady(world, 0, ALONE);
    world.crash(0);
    await startReady(world, 0, ALONE);
    await world.start(2, JOIN_FIRST);
    await expectServing(world, 'new');
  });
});

test('a first node in its own directory does not stop for a member that has joined a second cluster', async () => {
  const world = await openGrown();
  world.crash(2);
  world.crash(0);
  const own = world.image(0);
  world.machines[0]!.disk.wipe();
  world.contents[0]!.wipe();
  loseDisk(world, 1);
  await startReady(world, 0, ALONE);
  await grow(world, {}, [1]);
  world.crash(0);
  world.putBack(0, own, false);
  await world.start(0, ALONE);
  await world.start(2, JOIN_FIRST);
  await expectServing(world, 'old');
});

test('after growth from one node, the first may be stopped as soon as all are ready', async () => {
  const world = new NodeWorld('growth', 3);
  const { buckets } = defaultConfiguration();
  const first = await startReady(world, 0, { buckets, ...ALONE });
  for (const { name } of buckets) await world.run(first, ['SET', 'key', name], { bucket: name });
  await grow(world, { buckets });
  world.crash(0);
  await world.pass(3000);
  for (const { name } of buckets)
    expect(await world.run(world.nodes.get(1)!, ['GET', 'key'], { bucket: name })).toBe(name);
});

test('a log node that has joined before the second storage node is ready only once it votes', async () => {
  const world = new NodeWorld('growth', 3);
  const first = await startReady(world, 0, ALONE);
  expect(await world.run(first, ['SET', 'key', 'old'])).toBe('+OK');
  await grow(world, { roles: ['log'] }, [1]);
  await grow(world, {}, [2]);
  world.crash(0);
  await world.pass(3000);
  expect(await world.run(world.nodes.get(2)!, ['GET', 'key'])).toBe('old');
});

test('after growth of a ring from one node, the first may be stopped as soon as all are ready', async () => {
  const world = new NodeWorld('ring growth', 3);
  const options: StartOptions = { topology: 'chord', buckets: [{ ...SPREAD_BUCKET, replication: 'quorum' }] };
  const first = await startReady(world, 0, { ...options, ...ALONE });
  expect(await world.run(first, ['SET', 'key', 'old'])).toBe('+OK');
  await grow(world, { ...options, weight: 1 });
  world.crash(0);
  await world.pass(3000);
  expect(await world.run(world.nodes.get(1)!, ['GET', 'key'])).toBe('old');
});
