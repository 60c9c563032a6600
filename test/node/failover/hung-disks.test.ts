/** A node whose disk hangs cannot store a newer map. It then sends away the clients whose requests it cannot route, and only those. */
import { expect, test } from 'vitest';
import { defaultConfiguration } from '../../../src/config/types.js';
import { describeReadinessReasons } from '../../../src/replication/readiness-reason.js';
import { EVENTUAL_BUCKET, NodeWorld, type RunOptions } from '../../support/nodes/nodes.js';
import type { Word } from '../../support/nodes/test-machine.js';

const { buckets, cluster } = defaultConfiguration();
const { electionTimeoutMs, heartbeatIntervalMs } = cluster;
const REJECTED = expect.stringContaining('the disk of this node hangs');

async function startCluster(count: number) {
  const world = new NodeWorld('hung disk', count);
  const nodes = await world.startAll({
    electionTimeoutMs,
    heartbeatIntervalMs,
    buckets: [buckets[0]!, EVENTUAL_BUCKET],
  });
  const [healthy, hung] = [nodes[0]!, nodes.at(-1)!];
  await world.run(healthy, ['SET', 'key', 1]);
  await world.pass(3000);
  const { disk } = world.machines.at(-1)!;
  const runAtOnce = async (words: readonly Word[], options?: RunOptions): Promise<unknown> => {
    const beganMs = world.scheduler.nowMs;
    const reply = await world.run(hung, words, options);
    expect(world.scheduler.nowMs - beganMs).toBeLessThan(100);
    return reply;
  };
  const slot = healthy.data.bucketByName('default')!.slot!;
  const moveSlot = async (moved: number): Promise<void> => {
    const { groups, slotOwners } = healthy.status.map()!;
    const group = groups.find(({ id }) => id !== 0 && id !== slotOwners[moved])!.id;
    await world.settled(healthy.admin.slots.plan([{ first: moved, last: moved, group }]));
    await world.until('the slot has moved', () => healthy.status.map()!.slotOwners[moved] === group);
    await world.pass(5000);
  };
  return { world, healthy, hung, disk, slot, runAtOnce, moveSlot };
}

// The last of five nodes is no member of group 0, so the map may be all that it writes.
test.each([3, 5])(
  'of %i nodes, one that misses a slot migration is not ready and rejects at once',
  async (count) => {
    const { world, healthy, hung, disk, slot, runAtOnce, moveSlot } = await startCluster(count);
    disk.hang();
    await moveSlot(slot);
    expect(await world.run(healthy, ['SET', 'key', 2])).toBe('+OK');
    expect(describeReadinessReasons(hung.status.lifecycle.readinessReasons())).toContain(
      'waits for its disk to store the cluster map',
    );
    for (const words of [['SET', 'key', 3], ['GET', 'key'], ['DBSIZE']])
      expect(await runAtOnce(words)).toEqual(REJECTED);
    disk.resume();
    await world.until('it is ready', () => hung.status.ready(), 5000);
    expect(await world.run(hung, ['GET', 'key'])).toBe('2');
  },
);

test('a node that misses the migration of another slot still serves `default`', async () => {
  const { hung, disk, slot, runAtOnce, moveSlot } = await startCluster(3);
  disk.hang();
  await moveSlot(slot + 1);
  expect(hung.status.ready()).toBe(false);
  expect(await runAtOnce(['SET', 'key', 2])).toBe('+OK');
});

test('a node that misses a change of replicas rejects eventual requests at once', async () => {
  const { world, healthy, hung, disk, runAtOnce } = await startCluster(5);
  disk.hang();
  void healthy.admin.buckets.update('eventual', { n: 2 });
  await world.pass(6000);
  expect(hung.status.ready()).toBe(false);
  for (const words of [
    ['SET', 'key', 1],
    ['GET', 'key'],
  ])
    expect(await runAtOnce(words, { bucket: 'eventual' })).toEqual(REJECTED);
  disk.resume();
  await world.until('it is ready', () => hung.status.ready(), 10_000);
  expect(await world.run(hung, ['SET', 'key', 1], { bucket: 'eventual' })).toBe('+OK');
});

test('a node whose disk hangs is ready and serves while the map stays the same', async () => {
  const { world, healthy, hung, disk, runAtOnce } = await startCluster(3);
  disk.hang();
  await world.run(healthy, ['SET', 'key', 2]);
  await world.pass(6000);
  expect(hung.status.ready()).toBe(true);
  expect(await runAtOnce(['SET', 'key', 3])).toBe('+OK');
});
