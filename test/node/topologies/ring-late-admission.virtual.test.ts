/** A node is removed from a ring just after it has joined, while requests for its admission are still in flight. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Administration } from '../../../src/topology/managed/administration.js';
import { Formation } from '../../../src/topology/managed/formation.js';
import { EVENTUAL_BUCKET, NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';

async function startRing() {
  const world = new NodeWorld('late admission', 4);
  const join = world.machines.slice(0, 3).map(({ address }) => address);
  const options: StartOptions = {
    topology: 'chord',
    buckets: [{ ...EVENTUAL_BUCKET, name: 'default' }],
    join,
  };
  const nodes = [await world.start(0, options), await world.start(1, options), await world.start(2, options)];
  await world.until('the ring serves', () => nodes.every(({ status }) => status.ready()));
  onTestFinished(() => void vi.restoreAllMocks());
  const haveMembers = (count: number) => () =>
    nodes.every(({ status }) => status.map()?.nodes.length === count);
  return { world, options, admin: nodes[0]!.admin, haveMembers };
}

test('a late request does not bring back a node that has left, and an empty directory joins again', async () => {
  const { world, options, admin, haveMembers } = await startRing();
  const requests = vi.spyOn(Administration.prototype, 'addNode');
  const { id } = await world.start(3, options);
  await world.until('it has joined', haveMembers(4));
  await world.settled(admin.nodes.remove(id));
  await world.until('it has left', () => haveMembers(3)() && world.failures.has(3));

  const late = (requests.mock.contexts[0] as Administration).addNode(requests.mock.calls[0]![0]);
  expect(await world.settled(late.catch((error: unknown) => error))).toMatchObject({ code: 'NODE_REMOVED' });
  expect(haveMembers(3)()).toBe(true);

  world.crash(3);
  world.machines[3]!.disk.wipe();
  world.contents[3]!.wipe();
  const { status } = await world.start(3, options);
  await world.until('it has joined again', () => haveMembers(4)() && status.ready());
});

test('a node that is removed before it has learned of its admission stops, and stays removed', async () => {
  const { world, options, admin, haveMembers } = await startRing();
  const deafness = vi.spyOn(Formation.prototype, 'receive').mockReturnValue(true);
  const { id } = await world.start(3, options);
  await world.until('it is admitted', haveMembers(4));
  world.crash(3);
  deafness.mockRestore();
  await world.settled(admin.nodes.remove(id));
  await world.until('it is removed', haveMembers(3));

  await world.start(3, options);
  await world.until('it stops', () => world.failures.has(3), 10_000);
  expect(world.failures.get(3)).toMatchObject({ code: 'NODE_REMOVED' });
  expect(haveMembers(3)()).toBe(true);
});
