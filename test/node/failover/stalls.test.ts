/** What a stall does to requests beyond the single commands of `outcomes.test.ts`, with the shipped timers. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { computeSlot } from '../../../src/base/slots.js';
import { defaultConfiguration } from '../../../src/config/types.js';
import { ErrorReply, OK } from '../../../src/keyspace/reply.js';
import { CommandBatches } from '../../../src/replication/log/replica/command-batches.js';
import { CANCELLED, UNANSWERED } from '../../../src/replication/request.js';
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

test.each([[['INCR k']], [['MULTI', 'INCR k', 'EXEC', 'MULTI', 'INCR j', 'EXEC']]])(
  'a client that is killed gets the replies to %j in flight',
  async (commands) => {
    const { world, nodes, leader, follower, pause, connect, finish } = await open();
    const client = await connect(follower);
    pause(100, leader);
    client.sendPipeline(commands);
    await world.pass(10);
    await connect(follower, 'CLIENT KILL TYPE normal');
    await finish(client);
    expect([await world.run(nodes[0]!, ['get', 'k']), client.closes, client.errors]).toEqual(['1', 1, []]);
  },
);

test('a client that is killed gets a reply that has arrived in the same loop iteration', async () => {
  const { world, nodes, leader, follower, pause, connect, finish } = await open();
  const [client, operator] = [await connect(follower), await connect(follower)];
  pause(50, leader);
  client.send('INCR k');
  await world.pass(10);
  pause(150, follower);
  await world.pass(140);
  operator.send('CLIENT KILL TYPE normal');
  await finish(client);
  await finish(operator);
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

/** Hangs a follower with two writes: the reply to the first waits in its socket, and the leader has not received the second. */
async function hangBetweenWrites(forMs: number) {
  const opened = await open();
  const { world, nodes, leader, follower, pause } = opened;
  await world.run(nodes[follower]!, ['set', 'k', 'first']);
  pause(50, leader);
  const earlier = world.submit(nodes[follower]!, ['set', 'j', '1']);
  await world.pass(10);
  const later = world.submit(nodes[follower]!, ['set', 'k', 'old']);
  pause(forMs, follower);
  await world.pass(forMs - 500);
  return { ...opened, earlier, later };
}

test('the reply to an earlier request does not revive a write whose timeout has passed in a hang', async () => {
  const { world, nodes, other, earlier, later } = await hangBetweenWrites(LONG_MS);
  await world.run(nodes[other]!, ['set', 'k', 'new']);
  await world.until('the write has ended', () => later.length > 0);
  expect([earlier, later]).toEqual([[OK], [CANCELLED]]);
  expect(await world.run(nodes[other]!, ['get', 'k'])).toBe('new');
});

test('a hang does not extend a timeout that begins again after it', async () => {
  const { world, leader, follower, other, earlier, later } = await hangBetweenWrites(LONG_MS);
  for (const peer of [leader, other]) world.fabric.block(follower, peer);
  await world.pass(LIMITS.requestTimeoutMs + HANG_MS);
  expect([earlier, later]).toEqual([[OK], [UNANSWERED]]);
});

test('a write in chunks does not continue after a hang that has outlasted its timeout', async () => {
  const { world, nodes, leader, follower, other, pause } = await open();
  pause(50, leader);
  const replies = world.submit(nodes[follower]!, ['set', 'k', 'x'.repeat(LIMITS.maxWholeValueBytes + 1)]);
  await world.pass(10);
  pause(LONG_MS, follower);
  await world.run(nodes[other]!, ['set', 'k', 'new']);
  await world.pass(LONG_MS + HANG_MS);
  expect([replies, await world.run(nodes[other]!, ['strlen', 'k'])]).toEqual([[CANCELLED], 3]);
});

test.each([LIMITS.maxSmallRequestBytes + 1, LIMITS.maxWholeValueBytes + 1])(
  'a write of %i bytes that has waited behind others during such a hang is not sent',
  async (length) => {
    const { world, nodes, leader, follower, other, pause } = await open();
    const filler = 'x'.repeat(LIMITS.maxWholeValueBytes / 2);
    pause(50, leader);
    for (let sent = 0; sent < LIMITS.maxLargeBytesInFlight; sent += filler.length)
      world.submit(nodes[follower]!, ['set', `filler ${sent}`, filler]);
    const replies = ['x'.repeat(length), 'small'].map((value) =>
      world.submit(nodes[follower]!, ['set', 'k', value]),
    );
    await world.pass(10);
    pause(LONG_MS, follower);
    await world.run(nodes[other]!, ['set', 'k', 'new']);
    await world.pass(LONG_MS + HANG_MS);
    expect([replies.flat(), await world.run(nodes[other]!, ['strlen', 'k'])]).toEqual([
      [CANCELLED, CANCELLED],
      3,
    ]);
  },
);

test('a change of the cluster map is not sent again after a hang that has outlasted its timeout', async () => {
  const bucket = { ...SPREAD_BUCKET, name: 'orders' };
  const { world, nodes, follower, leader, other, pause } = await open();
  const { admin } = nodes[other]!;
  await world.settled(admin.buckets.create(bucket));
  await world.pass(500);
  world.separate([follower], [leader, other]);
  await world.pass(HANG_MS);
  const dropped = nodes[follower]!.admin.buckets.drop('orders').catch((error: unknown) => error);
  await world.pass(10);
  pause(LONG_MS, follower);
  world.fabric.healAll();
  await world.settled(admin.buckets.drop('orders'));
  await world.settled(admin.buckets.create(bucket));
  await world.pass(LONG_MS + HANG_MS);
  expect(nodes[other]!.data.bucketByName('orders')).toBeDefined();
  expect(await world.settled(dropped)).toBeInstanceOf(Error);
});

test('a Mencius member does not propose the write that it had collected when it began to hang', async () => {
  const { world, nodes, follower, other, pause, connect } = await open({
    buckets: [{ ...buckets[0]!, replication: 'mencius' }],
  });
  const client = await connect(follower);
  await world.pass(100);
  // A backup or the clock can hold a batch back until the member has learned what it has missed.
  const propose = vi.spyOn(CommandBatches.prototype, 'propose').mockReturnValue();
  onTestFinished(() => propose.mockRestore());
  client.send('SET k old');
  await world.pass(1);
  pause(HANG_MS, follower);
  propose.mockReset();
  client.moveTo(other, false);
  client.send('SET k new');
  await world.pass(HANG_MS - 1);
  expect(client.unanswered).toEqual([]);
  propose.mockReturnValue();
  await world.pass(300);
  propose.mockReset();
  await world.pass(HANG_MS);
  expect(await world.run(nodes[other]!, ['get', 'k'])).toBe('new');
});

test('a write that has hung with its leader is not sent again when that leader has a later term', async () => {
  const { world, nodes, leader, pause, connect, finish } = await open({}, 5);
  const { groups, slotOwners, buckets: described } = nodes[0]!.status.map()!;
  const { members } = groups.find(({ id }) => id === slotOwners[described[0]!.slot!])!;
  const outsider = nodes.findIndex(({ id }) => !members.includes(id));
  const others = [...nodes.keys()].filter((machine) => machine !== leader && machine !== outsider);
  const { data } = nodes[others[0]!]!;
  const findLeader = (): number =>
    nodes.findIndex(({ id }) => id === data.locate(described[0]!.slot!, data.bucketByName('default')).leader);
  const client = await connect(outsider);
  world.separate([leader, outsider], others);
  pause(2 * HANG_MS, leader, outsider);
  client.send('SET k old');
  client.moveTo(others[0]!, false);
  client.send('SET k new');
  const hungUntilMs = world.scheduler.nowMs + 2 * HANG_MS;
  await finish(client);

  // The deposed leader confirms that it has hung too, and receives the write.
  await world.pass(hungUntilMs + 50 - world.scheduler.nowMs);
  // Long work does not count as an absence, and hides the successor's term from the node.
  world.machines[outsider]!.process!.workFor(2 * HANG_MS);
  world.fabric.healAll();
  world.separate([outsider], others);
  await world.until('the former leader leads again', () => findLeader() === leader, 2 * HANG_MS);
  await world.pass(LONG_MS);
  expect(await world.run(nodes[leader]!, ['get', 'k'])).toBe('new');
});
