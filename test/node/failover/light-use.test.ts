/** Nodes rest between rare calls, and stay as prompt as nodes that do not. The timers are the shipped ones. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { defaultConfiguration } from '../../../src/config/types.js';
import { TICK_MS } from '../../../src/node/tick-scheduler.js';
import { RaftFollower } from '../../../src/protocol/raft/follower.js';
import { WritePath } from '../../../src/replication/log/replica/writes/write-path.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';
import type { Word } from '../../support/nodes/test-machine.js';
import { evalWords } from '../../support/nodes/trial-machine.js';

const { buckets, cluster, storage } = defaultConfiguration();

async function open(count: number, options: StartOptions = {}) {
  const world = new NodeWorld('light use', count);
  const { electionTimeoutMs, heartbeatIntervalMs } = cluster;
  const { checkpointIntervalMs } = storage;
  const nodes = await world.startAll({
    electionTimeoutMs,
    heartbeatIntervalMs,
    checkpointIntervalMs,
    ...options,
  });
  await world.pass(10_000);
  const bucket = nodes[0]!.data.bucketByName('default')!;
  const findLeader = (at = nodes[0]!) =>
    nodes.find(({ id }) => id === at.data.locate(bucket.slot!, bucket).leader)!;
  const leader = findLeader();
  const followers = nodes.filter((node) => node !== leader);
  /** The calls drift against the heartbeats, so that they meet the nodes at every point of a rest. */
  const callRarely = async (calls: number, call: (number: number) => Promise<unknown>): Promise<void> => {
    for (let number = 0; number < calls; number++) {
      await call(number);
      await world.pass(1023);
    }
  };
  return { world, nodes, bucket, leader, followers, findLeader, callRarely };
}

test.each([1, 3, 5])(
  'at one call a second, %i nodes with a watch and a TTL tick little more than for heartbeats',
  async (count) => {
    const { world, nodes, bucket, callRarely } = await open(count);
    await world.run(nodes[0]!, ['SET', 'session', 'open', 'EX', 3600]);
    const watches = nodes.map(({ data }) => data.watch(bucket, Buffer.from('key'), undefined, () => {}));
    await world.pass(1000);
    const ticks = nodes.map(() => 0);
    for (const [index, { status }] of nodes.entries()) status.lifecycle.watchTicks(() => ticks[index]!++);
    await callRarely(20, (number) =>
      world.run(nodes[number % count]!, number % 2 ? ['GET', 'key'] : ['INCR', 'key']),
    );
    expect(Math.max(...ticks) / 20).toBeLessThan(10);
    for (const watch of watches) expect(watch.take().flatMap(({ changes }) => changes)).toHaveLength(10);
  },
);

test('frequent reads keep a node at its regular ticks', async () => {
  const { world, leader } = await open(1);
  let ticks = 0;
  leader.status.lifecycle.watchTicks(() => ticks++);
  for (let count = 0; count < 500; count++) {
    await world.run(leader, ['GET', 'key']);
    await world.pass(2);
  }
  expect(Math.abs(ticks - 1000 / TICK_MS)).toBeLessThan(5);
});

test('a rare write reaches the watches and stale reads of followers in less than a tick', async () => {
  const { world, bucket, leader, followers, callRarely } = await open(3);
  const watches = followers.map(({ data }) => data.watch(bucket, Buffer.alloc(0), undefined, () => {}));
  await world.pass(1000);
  await callRarely(10, async (number) => {
    await world.run(leader, ['SET', 'key', number]);
    await world.pass(0.75 * TICK_MS);
    for (const watch of watches) expect(watch.take().flatMap(({ changes }) => changes)).toHaveLength(1);
    for (const node of followers)
      expect(await world.run(node, ['GET', 'key'], { consistency: 'stale' })).toBe(String(number));
  });
});

test('a key that expires between calls is removed within one round of the search', async () => {
  const { world, bucket, leader, callRarely } = await open(3);
  const watch = leader.data.watch(bucket, Buffer.alloc(0), undefined, () => {});
  await world.pass(1000);
  await callRarely(8, async (number) => {
    const ttlMs = 30 + 700 * number;
    await world.run(leader, ['SET', 'key', 'value', 'PX', ttlMs]);
    await world.pass(ttlMs + 100 + TICK_MS);
    expect(watch.take().flatMap(({ changes }) => changes)).toHaveLength(2);
  });
});

test('a backlog of idle keys is evicted at each tick, although no client calls', async () => {
  const retention = { maxIdleMs: 5000, maxMemoryBytes: 0, eviction: 'noeviction' } as const;
  const { world, leader } = await open(1, { buckets: [{ ...buckets[0]!, engine: 'memory', retention }] });
  await world.run(leader, ['MSET', ...Array.from({ length: 20_000 }, (_, number) => number)]);
  await world.pass(retention.maxIdleMs + 1000);
  expect(await world.run(leader, ['DBSIZE'])).toBe(0);
});

test.each([
  ['is killed', 200],
  ['hangs', 2 * cluster.leaderSilenceMs],
])('when the leader %s between calls, the next write takes less than %i ms', async (fault, withinMs) => {
  const { world, nodes, leader, followers, callRarely } = await open(3);
  await callRarely(4, () => world.run(followers[0]!, ['INCR', 'key']));
  const [machine, { nowMs }] = [nodes.indexOf(leader), world.scheduler];
  if (fault === 'hangs') world.machines[machine]!.process!.pauseUntil(nowMs + 60_000);
  else world.ended(machine);
  expect(await world.run(followers[0]!, ['INCR', 'key'])).toBe(5);
  expect(world.scheduler.nowMs - nowMs).toBeLessThan(withinMs);
});

// Each case has one pause, since followers that have seen one wait longer.
test.each([
  ['no calls', 0],
  ['one call a second', 1],
  ['short bursts of calls', 6],
])('with %s, a leader stays that pauses for 290 ms just before a heartbeat', async (_, writes) => {
  const { world, nodes, leader, followers, findLeader, callRarely } = await open(3);
  const leaders = new Set([leader]);
  for (const node of followers)
    node.status.lifecycle.watchTicks(() => leaders.add(findLeader(node) ?? leader));
  const call = async (): Promise<void> => {
    for (let count = 0; count < writes; count++) await world.run(leader, ['INCR', 'key']);
  };
  await callRarely(2, call);
  await call();
  const heartbeats = vi.spyOn(RaftFollower.prototype, 'handleHeartbeat');
  onTestFinished(() => heartbeats.mockRestore());
  await world.pass(cluster.heartbeatIntervalMs);
  for (let silentMs = 0, stepsLeft = 200; silentMs < 190; stepsLeft--) {
    expect(stepsLeft, 'the leader rests within a second').toBeGreaterThan(0);
    heartbeats.mockClear();
    await world.pass(5);
    silentMs = heartbeats.mock.calls.length > 0 ? 0 : silentMs + 5;
  }
  world.machines[nodes.indexOf(leader)]!.process!.pauseUntil(world.scheduler.nowMs + 290);
  await world.pass(1000);
  expect(leaders.size).toBe(1);
});

// Six writes keep the leader awake for two heartbeats, so it may skip the second and then rest.
// A heartbeat that falls due as the node wakes waits for one tick.
test.each([
  [1, 10],
  [6, 10 + TICK_MS],
])(
  "after %i writes in a row, a follower gets an idle node's heartbeats at most %i ms late",
  async (writes, lateMs) => {
    const { world, leader, callRarely } = await open(3);
    const heardAtMs = new Map<RaftFollower, number>();
    let longestMs = 0;
    for (const name of ['handleAppend', 'handleHeartbeat'] as const) {
      const handle = Reflect.get(RaftFollower.prototype, name);
      const spy = vi.spyOn(RaftFollower.prototype, name).mockImplementation(function (
        this: RaftFollower,
        ...args: unknown[]
      ) {
        const { nowMs } = world.scheduler;
        longestMs = Math.max(longestMs, nowMs - (heardAtMs.get(this) ?? nowMs));
        heardAtMs.set(this, nowMs);
        Reflect.apply(handle, this, args);
      });
      onTestFinished(() => spy.mockRestore());
    }
    await callRarely(20, async () => {
      for (let count = 0; count < writes; count++) {
        await world.run(leader, ['INCR', 'key']);
        await world.pass(25);
      }
    });
    expect(longestMs).toBeLessThan(2 * cluster.heartbeatIntervalMs + lateMs);
  },
);

const MEMBERS = Array.from({ length: 2000 }, (_, number) => number);

test.each<[string, readonly Word[], number]>([
  ['many arguments', ['SADD', 'other', ...MEMBERS], 1],
  ['many stored elements', ['SUNIONSTORE', 'other', 'set'], 1],
  ['large effects', evalWords("redis.call('SET', KEYS[1], string.rep('x', 70000))", 'other'), 1],
  ['little work', ['SADD', 'other', 1], 2],
])(
  'a slow entry with %s causes no election, and delays the next write once unless it looks short',
  async (_, command, waits) => {
    const { world, nodes, leader, followers, findLeader } = await open(3);
    await world.run(leader, ['SADD', 'set', ...MEMBERS]);
    await world.pass(1000);
    const workMs = 3000;
    const { apply } = Object.getOwnPropertyDescriptors(WritePath.prototype);
    const applied = new Set<WritePath>();
    const slow = vi.spyOn(WritePath.prototype, 'apply').mockImplementation(function (this: WritePath, entry) {
      apply.value!.call(this, entry);
      if (!applied.has(this)) world.scheduler.running!.workFor(workMs);
      applied.add(this);
    });
    onTestFinished(() => slow.mockRestore());
    const leaders = new Set([leader]);
    for (const node of nodes) node.status.lifecycle.watchTicks(() => leaders.add(findLeader(node)));
    const { nowMs } = world.scheduler;
    await world.run(followers[0]!, command);
    await world.until('all members have begun to apply it', () => applied.size === nodes.length);
    await world.run(leader, ['SET', 'key', 'value']);
    expect(Math.round((world.scheduler.nowMs - nowMs) / workMs)).toBe(waits);
    expect(leaders.size).toBe(1);
  },
);
