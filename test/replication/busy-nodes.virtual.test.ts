/** Nodes that run one task after the other keep the roles that they fill, and no others. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { patchMethod } from '../../sim/patch.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import { NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';

async function startCluster(bucket: Partial<BucketSpecification> = {}) {
  const world = new NodeWorld('busy nodes', 3);
  const buckets = [{ ...SPREAD_BUCKET, keys: 'together', ...bucket } as BucketSpecification];
  const nodes = await world.startAll({ buckets, electionTimeoutMs: 1000 });
  await world.run(nodes[0]!, ['SET', 'k', 0]);
  // Leadership moves to the preferred members first.
  await world.pass(2000);
  const description = nodes[0]!.data.bucketByName('default')!;
  const locate = (number: number) => nodes[number]!.data.locate(description.slot!, description);
  const leader = nodes.findIndex(({ id }) => id === locate(0).leader);
  const [first, second] = [(leader + 1) % 3, (leader + 2) % 3];
  const getProcess = (number: number) => world.machines[number]!.process!;
  const replicas = new Map<number, DataReplica>();
  const tasks = new Map<number, { readonly workMs: number; readonly breakMs: number; dueMs: number }>();
  const work = (replica: DataReplica): void => {
    const { self, protocol } = replica.host;
    const number = nodes.findIndex(({ id }) => id === self);
    if (replica.group === locate(number).group && protocol.replication === description.replication)
      replicas.set(number, replica);
    const task = tasks.get(number);
    const { nowMs } = world.scheduler;
    if (task === undefined || nowMs < task.dueMs) return;
    getProcess(number).workUntil(nowMs + task.workMs);
    task.dueMs = nowMs + task.workMs + task.breakMs;
    replica.markDirty();
  };
  for (const name of ['tick', 'applyCommitted'] as const)
    onTestFinished(
      patchMethod(
        DataReplica.prototype,
        name,
        (original) =>
          function (this: DataReplica, nowMs = 0) {
            original.call(this, nowMs);
            work(this);
          },
      ),
    );
  const keepBusy = async (number: number, workMs = 150, breakMs = 300): Promise<void> => {
    tasks.set(number, { workMs, breakMs, dueMs: 0 });
    await world.pass(500);
  };
  const pause = (number: number, forMs: number): void =>
    getProcess(number).pauseUntil(world.scheduler.nowMs + forMs);
  /** Stops a node's part in the bucket's log, while the node goes on. */
  const silence = (number: number): void => {
    const { core } = replicas.get(number)!;
    vi.spyOn(core, 'propose').mockReturnValue({ accepted: false, reason: 'not-leader' });
    for (const name of ['tick', 'step'] as const) vi.spyOn(core, name).mockImplementation(() => {});
  };
  const write = (number: number) => world.run(nodes[number]!, ['SET', 'k', 1]);
  return { world, nodes, leader, first, second, replicas, locate, keepBusy, pause, silence, write };
}

test.each(['raft', 'primary', 'mencius'] as const)(
  'a busy node whose %s replica is unresponsive is replaced as leader',
  async (replication) => {
    const { world, nodes, leader, first, locate, keepBusy, silence, write } = await startCluster({
      replication,
    });
    await keepBusy(leader);
    silence(leader);
    await world.pass(4000);
    expect(locate(first).leader).not.toBe(nodes[leader]!.id);
    expect(await write(first)).toBe('+OK');
  },
);

test('without a leader, a busy node is not ready, and its requests fail at their usual deadline', async () => {
  const { world, nodes, leader, first, second, keepBusy, silence, write } = await startCluster();
  for (const number of [leader, first]) await keepBusy(number);
  for (const number of [leader, second]) silence(number);
  await world.pass(4000);
  expect(nodes[first]!.status.ready()).toBe(false);
  const beganMs = world.scheduler.nowMs;
  expect(await write(first)).not.toBe('+OK');
  expect(world.scheduler.nowMs - beganMs).toBeLessThan(11_000);
});

test.each(['leader', 'follower'] as const)(
  'a lost forwarded request is resent between the short tasks of the %s',
  async (role) => {
    const { world, leader, first, replicas, keepBusy, write } = await startCluster();
    await keepBusy(role === 'leader' ? leader : first, 150, 850);
    vi.spyOn(replicas.get(leader)!, 'enqueue').mockImplementationOnce(() => {});
    const beganMs = world.scheduler.nowMs;
    expect(await write(first)).toBe('+OK');
    expect(world.scheduler.nowMs - beganMs).toBeLessThan(3000);
  },
);

test('a primary does not count busy nodes with unresponsive replicas toward acks', async () => {
  const { world, leader, first, second, keepBusy, silence, write } = await startCluster({
    replication: 'primary',
    primary: { acks: 1 },
  });
  for (const number of [leader, first, second]) await keepBusy(number);
  for (const number of [first, second]) silence(number);
  await world.pass(6000);
  expect(await write(leader)).toMatch(/Not enough good replicas/);
});

test('busy followers with short idle gaps replace a hung leader', async () => {
  const { world, leader, first, second, replicas, keepBusy, pause } = await startCluster();
  for (const number of [first, second]) await keepBusy(number, 150, 20);
  pause(leader, 600_000);
  await world.pass(8000);
  expect([first, second].some((number) => replicas.get(number)!.leading)).toBe(true);
});

test.each([
  ['the leader', [3000, 0, 0]],
  ['both followers', [0, 3000, 3000]],
  ['all nodes', [1500, 4000, 2700]],
])('back-to-back long tasks on %s cause no election', async (_name, worksMs) => {
  const { world, leader, first, second, replicas, keepBusy } = await startCluster();
  await world.pass(200);
  const replica = replicas.get(leader)!;
  const { term } = replica;
  for (const [index, number] of [leader, first, second].entries())
    if (worksMs[index] !== 0) await keepBusy(number, worksMs[index], 0);
  await world.pass(20_000);
  expect([replica.leading, replica.term]).toEqual([true, term]);
});
