/** A node is let into a cluster only when the others reach it at the address that it names. */
import { describe, expect, test } from 'vitest';
import { addressOfNode } from '../../../sim/env/addresses.js';
import { SimulatedDiskContents } from '../../../sim/env/disk-store.js';
import { NodeWorld, SPREAD_BUCKET } from '../../support/nodes/nodes.js';

const JOIN = { join: [addressOfNode(0)] };
/** Machines without a node. */
const NOBODY = 'node-4';

const inCluster = (world: NodeWorld): readonly string[] =>
  world.nodes
    .get(0)!
    .status.map()!
    .nodes.map(({ id }) => id);

describe.each(['managed', 'chord'] as const)('a %s cluster', (topology) => {
  const buckets =
    topology === 'chord' ? [{ ...SPREAD_BUCKET, replication: 'quorum' as const }] : [SPREAD_BUCKET];
  const options = { ...JOIN, topology, buckets };

  async function worldOf(seed: string): Promise<NodeWorld> {
    const world = new NodeWorld(`${seed} ${topology}`, 5);
    for (const number of [0, 1]) await world.start(number, options);
    await world.until('both are in', () => inCluster(world).length === 2);
    return world;
  }

  test('admits a node only when its advertised address is reachable, and reports why it waits', async () => {
    const world = await worldOf('newcomer');
    const newcomer = await world.start(2, { ...options, advertise: NOBODY });
    await world.until('it knows why it waits', () => /advertise/.test(newcomer.status.state().reason));
    expect(newcomer.status.state().reason).toMatch(/no node answers at node-4:9001, .*`advertise`/);
    await world.pass(20_000);
    expect(inCluster(world)).toEqual(['n1', 'n2']);
    expect(world.failures.size).toBe(0);
    world.crash(2);
    await world.start(2, options);
    await world.until('it is let in', () => inCluster(world).includes('n3'));
  });

  test('refuses a node that names the address of another one, until it names its own', async () => {
    const world = await worldOf('taken');
    await world.start(2, { ...options, advertise: 'node-1' });
    await world.until('it has ended', () => world.failures.has(2));
    expect(world.failures.get(2)).toMatchObject({
      code: 'NODE_EXISTS',
      message: expect.stringMatching(/'n2', answers at node-1:9001, .*`advertise`/),
    });
    world.failures.clear();
    world.crash(2);
    await world.start(2, options);
    await world.until('it is let in', () => inCluster(world).includes('n3'));
    expect(world.failures.size).toBe(0);
  });

  test('lets a node that has lost its disk in again only where it is reached', async () => {
    // Three nodes have a majority that can refill one of them.
    const world = new NodeWorld(`lost disk ${topology}`, 5);
    const founding = { ...options, join: [0, 1, 2].map((number) => addressOfNode(number)) };
    for (const number of [0, 1, 2]) await world.start(number, founding);
    await world.until('all are ready', () => [...world.nodes.values()].every(({ status }) => status.ready()));
    const empty = (): void => {
      world.crash(1);
      world.machines[1]!.disk.wipe();
      world.contents[1]!.putBack(new SimulatedDiskContents());
    };
    const known = (): string | undefined =>
      world.nodes
        .get(0)!
        .status.map()!
        .nodes.find(({ id }) => id === 'n2')?.grpc;
    empty();
    const lost = await world.start(1, { ...options, advertise: NOBODY });
    await world.until('it knows why it waits', () => /advertise/.test(lost.status.state().reason));
    expect(known()).toBe('node-1:9001');
  });
});
