/** An empty node has heard from a member of its former cluster, and other empty nodes start beside it. */
import { describe, expect, test } from 'vitest';
import { NodeWorld } from '../../support/nodes/nodes.js';

/** This is long enough for a ballot of every first node. */
const FOUNDING_MS = 25_000;

describe.each(['all', 'majority'] as const)('with cluster.founding: %s', (founding) => {
  /** Stops a cluster with one key. Each node can then start with its own directory, or with an empty one. */
  async function stopCluster(count: number) {
    const world = new NodeWorld('waiting founders', count);
    const [first] = await world.startAll({ founding });
    expect(await world.run(first!, ['SET', 'key', 'kept'])).toBe('+OK');
    await world.pass(500);
    const numbers = [...world.nodes.keys()];
    for (const number of numbers) world.crash(number, 'keep');
    const images = numbers.map((number) => world.image(number));
    const restart = async (number: number, directory: 'own' | 'empty' | 'same'): Promise<void> => {
      if (world.nodes.has(number)) world.crash(number, 'keep');
      if (directory === 'own') world.putBack(number, images[number]!, false);
      if (directory === 'empty') {
        world.machines[number]!.disk.wipe();
        world.contents[number]!.wipe();
      }
      await world.start(number, { founding });
    };
    const getStatus = (number: number) => world.nodes.get(number)!.status;
    return {
      world,
      restart,
      untilWaiting: (number: number) =>
        world.until(
          'it waits',
          () => getStatus(number).state().reason?.includes('empty data directory') === true,
        ),
      expectNoFounding: async (empty: readonly number[]) => {
        await world.pass(FOUNDING_MS);
        expect(empty.filter((number) => getStatus(number).map() !== undefined)).toEqual([]);
        expect([...world.failures]).toEqual([]);
      },
      read: async () => {
        await world.until('all are ready', () => numbers.every((number) => getStatus(number).ready()));
        return await world.run(world.nodes.get(0)!, ['GET', 'key']);
      },
    };
  }

  test('an earlier hello of the member, from an empty directory, completes no founding', async () => {
    const { world, restart, untilWaiting, expectNoFounding, read } = await stopCluster(3);
    for (const number of [0, 1]) await restart(number, 'empty');
    await world.pass(2000);
    await restart(1, 'own');
    await untilWaiting(0);
    await restart(2, 'empty');
    await expectNoFounding([0, 2]);
    for (const number of [0, 2]) await restart(number, 'own');
    expect(await read()).toBe('kept');
  });

  test('the waiting node does not vote with empty nodes that no member has reached', async () => {
    const { world, restart, untilWaiting, expectNoFounding } = await stopCluster(5);
    await restart(4, 'own');
    await restart(0, 'empty');
    await untilWaiting(0);
    world.crash(4, 'keep');
    for (const number of [1, 2, 3]) await restart(number, 'empty');
    await expectNoFounding([0, 1, 2, 3]);
  });

  test('when all directories are lost, a new cluster forms once the waiting node has restarted', async () => {
    const { world, restart, untilWaiting, expectNoFounding, read } = await stopCluster(3);
    await restart(1, 'own');
    await restart(0, 'empty');
    await untilWaiting(0);
    for (const number of [1, 2]) await restart(number, 'empty');
    await expectNoFounding([0, 1, 2]);
    expect(world.nodes.get(1)!.status.state().reason).toContain('it waits for an existing cluster');
    await restart(0, 'same');
    expect(await read()).toBeNull();
  });
});
