/** What a stall does to requests beyond the single commands of `outcomes.test.ts`, with the shipped timers. */
import { expect, test, vi } from 'vitest';
import { OLDER_RELEASE } from '../../../sim/faults/updates.js';
import { computeSlot } from '../../../src/base/slots.js';
import { defaultConfiguration } from '../../../src/config/types.js';
import { ErrorReply } from '../../../src/keyspace/reply.js';
import { CANCELLED } from '../../../src/replication/request.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET, type StartOptions } from '../../support/nodes/nodes.js';
import { VirtualRedisClient } from './redis-client.js';

const { buckets, cluster } = defaultConfiguration();
const HANG_MS = 2500;
/** This is longer than the timeout of any request. */
const LONG_MS = 12_000;

async function open(options: StartOptions = {}, count = 3) {
  const world = new NodeWorld('stalls', count);
  const { electionTimeoutMs, heartbeatIntervalMs } = cluster;
  const nodes = await world.startAll({ electionTimeoutMs, heartbeatIntervalMs, ...options });
  await world.pass(3000);
  const { data } = nodes[0]!;
  const bucket = data.bucketByName('default')!;
  const findLeader = (slot: number): number =>
    nodes.findIndex(({ id }) => id === data.locate(slot, bucket).leader);
  const leader = findLeader(bucket.slot ?? 0);
  const findKey = (machine: number): string =>
    Array.from({ length: 100 }, (_, number) => `k${number}`).find(
      (key) => findLeader(computeSlot(Buffer.from(key))) === machine,
    )!;
  const pause = (forMs: number, ...machines: readonly number[]): void => {
    for (const machine of machines)
      world.machines[machine]!.process!.pauseUntil(world.scheduler.nowMs + forMs);
  };
  const finish = (client: VirtualRedisClient): Promise<void> =>
    world.until('all commands are answered', () => client.unanswered.length === 0);
  const connect = async (machine: number, command = 'SET first 1'): Promise<VirtualRedisClient> => {
    const client = new VirtualRedisClient(world, machine);
    client.send(command);
    await finish(client);
    return client;
  };
  return {
    world,
    nodes,
    leader,
    follower: (leader + 1) % 3,
    other: (leader + 2) % 3,
    findKey,
    pause,
    finish,
    connect,
  };
}

test('a transaction that a hung node has not read gets no reply at all, and runs once on the next connection', async () => {
  const { world, nodes, follower, pause, connect, finish } = await open();
  const client = await connect(follower);
  pause(HANG_MS, follower);
  client.sendPipeline(['MULTI', 'INCR k', 'EXEC']);
  await world.until('the connection is closed', () => client.closes > 0);
  expect(client.unanswered.length).toBe(3);
  await finish(client);
  expect(await world.run(nodes[0]!, ['get', 'k'])).toBe('1');
});

test('a message that waits for a cancelled write is published once', async () => {
  const { world, nodes, follower, pause, connect, finish } = await open();
  const client = await connect(follower);
  const publish = vi.spyOn(nodes[follower]!.data.channels, 'publish');
  pause(HANG_MS, follower);
  client.sendPipeline(['INCR k', 'PUBLISH news 1']);
  await finish(client);
  expect([client.closes, publish.mock.calls.length]).toEqual([1, 1]);
  expect(await world.run(nodes[0]!, ['get', 'k'])).toBe('1');
});

test.each([
  [
    'a cancelled write before one that has run',
    (far: string, near: string) => [`SET ${far} 1`, `SET ${near} 1`],
    /^TRYAGAIN/,
  ],
  [
    'a command that has run in part',
    (far: string, near: string) => [`MSET ${far} 1 ${near} 1`],
    /^UNKNOWN carried out in part/,
  ],
])('%s gets an error', async (_name, listCommands, error) => {
  const { world, nodes, leader, follower, findKey, pause, connect, finish } = await open({
    buckets: [SPREAD_BUCKET],
  });
  const [far, near] = [findKey(leader), findKey(follower)];
  const client = await connect(follower);
  world.fabric.block(follower, leader);
  client.sendPipeline(listCommands(far, near));
  await world.pass(50);
  pause(HANG_MS, follower);
  await world.pass(HANG_MS);
  world.fabric.healAll();
  await finish(client);
  await world.pass(HANG_MS);
  expect(client.errors).toEqual([expect.stringMatching(error)]);
  expect(await world.run(nodes[0]!, ['mget', far, near])).toEqual([null, '1']);
});

test('a flush that a deposed leader had proposed is denied in every group', async () => {
  const { world, nodes, leader, follower, other, pause, connect } = await open();
  const client = await connect(leader);
  world.separate([leader], [follower, other]);
  client.send('FLUSHDB');
  await world.pass(50);
  pause(HANG_MS, leader);
  await world.pass(HANG_MS);
  world.fabric.healAll();
  await world.until('the connection is closed', () => client.closes > 0, 4000);
  expect([client.errors, client.unanswered.length]).toEqual([[], 1]);
  expect(await world.run(nodes[other]!, ['get', 'first'])).toBe('1');
});

test('a client that is killed gets the reply to its write in flight', async () => {
  const { world, nodes, leader, follower, pause, connect, finish } = await open();
  const client = await connect(follower);
  pause(100, leader);
  client.send('INCR k');
  await world.pass(10);
  await connect(follower, 'CLIENT KILL TYPE normal');
  await finish(client);
  expect([await world.run(nodes[0]!, ['get', 'k']), client.closes]).toEqual(['1', 1]);
});

test('a leader that stutters misses a follower that hangs', async () => {
  const { world, leader, follower, other, pause, connect } = await open();
  const client = await connect(follower);
  pause(6 * 1200, follower);
  for (let stall = 0; stall < 6; stall++) {
    pause(800, leader, other);
    await world.pass(1200);
  }
  await world.pass(100);
  expect(client.closes).toBe(1);
});

test('below level 5 a follower closes its writers after a common pause, and their writes run once', async () => {
  const { world, nodes, follower, pause, connect, finish } = await open({
    release: { ...OLDER_RELEASE, highestLevel: 4 },
  });
  const client = await connect(follower);
  client.send('INCR k');
  await world.pass(0.5);
  pause(HANG_MS, 0, 1, 2);
  client.send('INCR k');
  await finish(client);
  expect([await world.run(nodes[0]!, ['get', 'k']), client.closes]).toEqual(['2', 1]);
});

test('idle writers stay connected through a common pause, also outside their group', async () => {
  const { world, nodes, pause, connect, finish } = await open({}, 5);
  const clients = [];
  for (const machine of nodes.keys()) clients.push(await connect(machine));
  for (let round = 0; round < 4; round++) {
    await world.pass(4230);
    pause(HANG_MS, ...nodes.keys());
    await world.pass(HANG_MS + 500);
  }
  for (const client of clients) {
    client.send('INCR k');
    await finish(client);
  }
  expect(clients.map(({ closes }) => closes)).toEqual([0, 0, 0, 0, 0]);
});

test.each(['default', 'eventual'])(
  'a common pause fails no request without a connection in the bucket %s',
  async (bucket) => {
    const { world, nodes, pause } = await open({ buckets: [buckets[0]!, EVENTUAL_BUCKET] });
    const requests = [];
    for (let step = 0; step < 30; step++) {
      for (const node of nodes)
        for (const words of [['set', `${node.id}:${step}`, '1'], ['get', 'k'], ['dbsize']])
          requests.push(world.submit(node, words, { bucket }));
      if (step === 10) pause(LONG_MS, 0, 1, 2);
      await world.pass(step === 10 ? LONG_MS : step < 10 ? 0.2 : 20);
    }
    expect(requests.filter(([reply]) => reply === undefined || reply instanceof ErrorReply)).toEqual([]);
  },
);

test('a bucket is created across a common pause', async () => {
  const { world, nodes, pause } = await open();
  const created = nodes.map(({ id, admin }) => admin.buckets.create({ ...SPREAD_BUCKET, name: id }));
  pause(LONG_MS, 0, 1, 2);
  expect(await world.settled(Promise.all(created))).toMatchObject(nodes.map(({ id }) => ({ name: id })));
});

test('a write without a connection is not sent again after a hang that has outlasted its timeout', async () => {
  const { world, nodes, leader, other, pause } = await open();
  const replies = world.submit(nodes[leader]!, ['set', 'k', 'old']);
  pause(LONG_MS, leader);
  await world.run(nodes[other]!, ['set', 'k', 'new']);
  await world.pass(LONG_MS + HANG_MS);
  expect(replies).toEqual([CANCELLED]);
  expect(await world.run(nodes[other]!, ['get', 'k'])).toBe('new');
});
