/** A primary that starts alone counts its downtime by its own clock, but not while another node may tell it the time. */
import { expect, test } from 'vitest';
import { addressOfNode } from '../../../sim/env/addresses.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';

const [address = '', ...replicas] = [0, 1].map(
  (number) => `${splitAddress(addressOfNode(number)).host}:8001`,
);
const OPTIONS: StartOptions = { shards: [{ name: 'shard0', address, replicas }] };

async function writeAndStopPrimary(): Promise<NodeWorld> {
  const world = new NodeWorld('lone primary', 2);
  const [node] = await world.startAll(OPTIONS);
  expect(await world.run(node!, ['SET', 'old', 'v', 'EX', 60])).toBe('+OK');
  await world.pass(1500);
  world.crash(0, 'keep');
  return world;
}

test.each([
  { replica: 'refuses connections', readyWithinMs: 1500 },
  { replica: 'is silent', readyWithinMs: 11_000 },
])('keys expire on time at a primary whose replica $replica', async ({ replica, readyWithinMs }) => {
  const world = await writeAndStopPrimary();
  world.crash(1, 'keep');
  if (replica === 'is silent') world.separate([0], [1]);
  await world.pass(100_000);
  const node = await world.start(0, OPTIONS);
  const early = world.submit(node, ['GET', 'old']);
  const recent = world.submit(node, ['GET', 'old'], { consistency: { maxStalenessMs: 500 } });
  await world.until('it is ready', () => node.status.ready(), readyWithinMs);
  expect(await world.run(node, ['GET', 'old'])).toBeNull();
  expect(await world.run(node, ['SET', 'new', 'v', 'EX', 60])).toBe('+OK');
  world.fabric.healAll();
  await world.start(1, OPTIONS);
  await world.pass(5000);
  expect(await world.run(node, ['TTL', 'new'])).toBe(55);
  expect([...early, ...recent].map((reply) => Buffer.isBuffer(reply))).toEqual([false, false]);
});

test.each([0, 30_000])(
  'a clock that is ahead expires nothing if the running replica is reached late (after a pause of %i ms)',
  async (pauseMs) => {
    const world = await writeAndStopPrimary();
    world.machines[0]!.clock.aheadMs = 3_600_000;
    world.separate([0], [1]);
    const node = await world.start(0, OPTIONS);
    world.machines[0]!.process!.pauseUntil(world.scheduler.nowMs + pauseMs);
    await world.pass(pauseMs + 2000);
    world.submit(node, ['SET', 'other', 'v']);
    await world.pass(3000);
    expect(node.status.ready()).toBe(false);
    world.fabric.healAll();
    await world.until('it is ready', () => node.status.ready());
    expect(await world.run(node, ['GET', 'old'])).toBe('v');
  },
);

test('a replica that returns with a clock that is ahead expires nothing at a primary that started alone', async () => {
  const world = await writeAndStopPrimary();
  world.crash(1, 'keep');
  const node = await world.start(0, OPTIONS);
  await world.until('it is ready', () => node.status.ready());
  expect(await world.run(node, ['SET', 'new', 'v', 'EX', 60])).toBe('+OK');
  world.machines[1]!.clock.aheadMs = 3_600_000;
  await world.start(1, OPTIONS);
  await world.pass(15_000);
  expect(await world.run(node, ['TTL', 'new'])).toBe(45);
});
