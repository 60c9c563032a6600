/** A node is removed from a managed cluster just after it has joined, while a member that was cut off still asks for its admission. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Formation } from '../../../src/topology/managed/formation.js';
import { NodeWorld } from '../../support/nodes/nodes.js';

async function startCluster() {
  const world = new NodeWorld('late admission', 4);
  const options = { join: world.machines.slice(0, 3).map(({ address }) => address) };
  const nodes = [await world.start(0, options), await world.start(1, options), await world.start(2, options)];
  await world.until('the cluster serves', () => nodes.every(({ status }) => status.ready()));
  const { admin, status } = nodes[0]!;
  // A spare holds nothing, so it leaves at once.
  const spare = { ...options, spare: true };
  return { world, spare, admin, countMembers: () => status.map()?.nodes.length };
}

test('a member that was cut off does not bring back a node that has joined and left meanwhile', async () => {
  const { world, spare, admin, countMembers } = await startCluster();
  world.separate([2], [0, 1]);
  const { id } = await world.start(3, spare);
  await world.until('it has joined', () => countMembers() === 4);
  await world.settled(admin.nodes.remove(id));
  await world.until('it has left', () => countMembers() === 3 && world.failures.has(3));

  world.fabric.healAll();
  await world.pass(2000);
  expect(countMembers()).toBe(3);
});

test('a node that was removed before it had learned of its admission joins when it is started again', async () => {
  const { world, spare, admin, countMembers } = await startCluster();
  const deafness = vi.spyOn(Formation.prototype, 'receive').mockReturnValue(true);
  onTestFinished(() => deafness.mockRestore());
  const { id } = await world.start(3, spare);
  await world.until('it is admitted', () => countMembers() === 4);
  world.crash(3);
  deafness.mockRestore();
  await world.settled(admin.nodes.remove(id));
  await world.until('it is removed', () => countMembers() === 3);

  const { status } = await world.start(3, spare);
  await world.until('it has joined again', () => countMembers() === 4 && status.ready());
});
