/** A node that has left the cluster finds out, whether it ran at the time or not. */
import { expect, test } from 'vitest';
import type { Node } from '../../../src/node/node.js';
import { NodeWorld } from '../../support/nodes/nodes.js';

/** Three nodes that store, and one that only coordinates: it leaves at once. */
async function worldWithCoordinator(seed: string): Promise<{ world: NodeWorld; first: Node }> {
  const world = new NodeWorld(seed, 4);
  const first = await world.start(0);
  for (const number of [1, 2]) await world.start(number);
  await world.start(3, { roles: ['coordinator'] });
  await world.until('all are ready', () => [...world.nodes.values()].every((node) => node.status.ready()));
  return { world, first };
}

const hasLeft = { code: 'NODE_REMOVED', message: "node 'n4' has left the cluster" };

test('a node that leaves is to be stopped, and answers until it is', async () => {
  const { world, first } = await worldWithCoordinator('leaves');
  await world.settled(first.admin.nodes.remove('n4'));
  await world.until('it knows', () => world.failures.has(3), 10_000);
  expect(world.failures.get(3)).toMatchObject(hasLeft);
  expect(world.nodes.get(3)!.status.state().phase).toBe('serving');
  await world.pass(5000);
  expect([...world.failures.keys()]).toEqual([3]);
});

test('a node that was down when it left does not come back', async () => {
  const { world, first } = await worldWithCoordinator('was down');
  world.crash(3, 'keep');
  await world.settled(first.admin.nodes.remove('n4'));
  await world.start(3, { roles: ['coordinator'] });
  await world.until('it knows', () => world.failures.has(3), 10_000);
  expect(world.failures.get(3)).toMatchObject(hasLeft);
  expect(world.nodes.get(3)!.status.state().phase).toBe('failed');
});
