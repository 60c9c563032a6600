/** A member must recover from a snapshot without the help of later writes, which a quiet group may never get. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import type { ReplicationName } from '../../../src/keyspace/replication-kinds/index.js';
import { NodeLifecycle } from '../../../src/node/lifecycle.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';
import { evalWords } from '../../support/nodes/trial-machine.js';

async function startCluster(replication: ReplicationName, options: StartOptions = {}) {
  onTestFinished(changeLimits({ retainedLogEntries: 0 }));
  const open = vi.spyOn(NodeLifecycle.prototype, 'open').mockClear();
  const world = new NodeWorld('quiet log', 3);
  const buckets = [{ name: 'default', replication, engine: 'lmdb', ttlMs: 0, keys: 'together' }] as const;
  const nodes = await world.startAll({ ...options, buckets });
  const write = (number: number) => world.run(nodes[number]!, ['SET', 'key', 'value']);
  await write(0);
  await world.pass(3000);
  const group = nodes[0]!.status.map()!.slotOwners[nodes[0]!.data.bucketByName('default')!.slot!]!;
  expect(nodes[0]!.status.groupStatus()[group]!.furtherLogs![0]!.local?.role).toBe('leader');
  const { parts } = open.mock.contexts[0] as NodeLifecycle;
  const restart = (number: number) => world.start(number, { ...options, buckets });
  return { world, nodes, write, parts, group, restart };
}

test('a Mencius leader runs scripts although no entry has followed its snapshot', async () => {
  const { world, write, restart } = await startCluster('mencius');
  world.crash(0);
  for (let round = 0; round < 200; round++) await write(1);
  await world.pass(3000);
  world.contents[0]!.wipe();
  const first = await restart(0);
  await world.until('it is ready', () => first.status.ready());
  await world.pass(3000);
  expect(await world.run(first, evalWords('return redis.call("SET", KEYS[1], "new")', 'key'))).toBe('+OK');
});

test('with deferred syncs, a primary completes a snapshot although its log was longer in an earlier term', async () => {
  const { world, nodes, write, parts, group, restart } = await startCluster('primary', {
    sync: 'never',
  });
  world.separate([0], [1, 2]);
  for (let round = 0; round < 40; round++) {
    world.submit(nodes[0]!, ['SET', 'key', 'cut off']);
    await world.pass(2);
  }
  // The checkpoint makes the primary propose an entry without data, behind the writes that its successor lacks.
  parts.checkpointer.request(() => {});
  await world.pass(3000);
  world.fabric.healAll();
  await world.pass(3000);
  await world.settled(nodes[0]!.admin.failovers.order(group, nodes[0]!.id));
  for (let round = 0; round < 3; round++) {
    await write(0);
    await world.pass(1500);
  }
  world.ended(1);
  world.contents[1]!.wipe();
  const second = await restart(1);
  await world.until('the replica is ready', () => second.status.ready(), 15_000);
  expect(await world.run(second, ['GET', 'key'], { consistency: 'stale' })).toBe('value');
});
