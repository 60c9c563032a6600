import { describe, expect, test } from 'vitest';
import { CALM_NETWORK } from '../../sim/env/network-faults.js';
import { changeLimits } from '../../sim/limits.js';
import { ELECTION_TIMEOUT_MS, EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';

const failure = (code: string) => expect.objectContaining({ code });

describe('a cluster', () => {
  test('forms once all first nodes are up, and takes writes at every node', async () => {
    const world = new NodeWorld('form', 3, { keys: 'spread' });
    const first = await world.start(0);
    const second = await world.start(1);
    await world.pass(3000);
    expect(first.status.state()).toEqual({
      phase: 'starting',
      reason:
        'waiting for node-2:9001 (nothing listens there); a new cluster begins only with all 3 first nodes (cluster.founding), because a missing one may have the data of an existing cluster',
    });
    expect(first.status.map()).toBeUndefined();
    // The cluster may have users that this node has lost with its data directory.
    expect(first.status.users()).toBe('unknown');
    const third = await world.start(2);
    const nodes = [first, second, third];
    await world.until('all are ready', () => nodes.every((node) => node.status.ready()));
    expect(new Set(nodes.map((node) => node.status.map()?.clusterId)).size).toBe(1);
    for (const node of nodes) {
      expect(await world.run(node, ['SET', node.id, 'x'])).toBe('+OK');
      expect(await world.run(first, ['GET', node.id])).toBe('x');
    }
  });

  test('has each request answered as soon as it is carried out, whichever node is asked', async () => {
    const world = new NodeWorld('latency', 3, { keys: 'spread' });
    const nodes = await world.startAll({ buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET] });
    await world.pass(1000);
    const slowestMs: Record<string, number> = {};
    for (let number = 0; number < 60; number++) {
      for (const bucket of ['default', 'eventual']) {
        for (const words of [
          ['SET', `k${number}`, 'x'],
          ['GET', `k${number}`],
        ] as const) {
          const beganAtMs = world.scheduler.nowMs;
          await world.run(nodes[number % 3]!, words, { bucket });
          const what = `${words[0]} ${bucket}`;
          slowestMs[what] = Math.max(slowestMs[what] ?? 0, world.scheduler.nowMs - beganAtMs);
        }
      }
    }
    // A node's next tick would be up to 20 ms away.
    for (const [what, ms] of Object.entries(slowestMs)) expect(ms, what).toBeLessThan(10);
  });

  test('is not formed by nodes that would make different maps of it', async () => {
    const world = new NodeWorld('settings', 2, { keys: 'spread' });
    await world.start(0, { replicas: 1 });
    await world.start(1, { replicas: 3 });
    await world.until('one of them says so', () => world.failures.size > 0);
    const [error] = world.failures.values();
    expect(error).toEqual(failure('WRONG_CLUSTER'));
    expect(error?.message).toMatch(/replicas/);
    for (const node of world.nodes.values()) expect(node.status.map()).toBeUndefined();
  });

  test('goes on after all its nodes have crashed at once', async () => {
    const world = new NodeWorld('crash', 3, { keys: 'spread' });
    const [first] = await world.startAll();
    for (let i = 0; i < 30; i++) expect(await world.run(first!, ['SET', `k${i}`, i])).toBe('+OK');
    for (const number of [0, 1, 2]) world.crash(number);
    const nodes = await world.startAll();
    for (let i = 0; i < 30; i++) expect(await world.run(nodes[i % 3]!, ['GET', `k${i}`])).toBe(String(i));
  });

  test('keeps the leader and the term of each group in which only a follower dies and returns', async () => {
    const world = new NodeWorld('death of a follower', 3, { keys: 'spread' });
    const [first] = await world.startAll();
    await world.pass(2000);
    const listLeaders = () =>
      first!.status
        .groupStatus()
        .map(({ leader, local }, position) => ({ position, leader, term: local?.term }));
    const unaffected = listLeaders().filter(({ leader }) => leader === 'n1' || leader === 'n2');
    expect(unaffected.length).toBeGreaterThan(1);
    world.crash(2);
    await world.pass(10 * ELECTION_TIMEOUT_MS);
    const returned = await world.start(2);
    await world.until('the follower serves again', () => returned.status.ready());
    await world.pass(10 * ELECTION_TIMEOUT_MS);
    expect(listLeaders()).toEqual(expect.arrayContaining(unaffected));
  });

  test('waits out no election time-out when all start at once, for the first time or after a crash', async () => {
    const world = new NodeWorld('quick start', 3, { keys: 'spread' });
    const startMs = async (): Promise<number> => {
      const beganAtMs = world.scheduler.nowMs;
      await world.startAll();
      return world.scheduler.nowMs - beganAtMs;
    };
    expect(await startMs()).toBeLessThan(ELECTION_TIMEOUT_MS);
    for (const number of world.machines.keys()) world.crash(number);
    expect(await startMs()).toBeLessThan(ELECTION_TIMEOUT_MS);
  });

  test('readmits a node that has lost its disk, and restores all its data', async () => {
    const world = new NodeWorld('lost', 3, { keys: 'spread' });
    const [first] = await world.startAll({ buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET] });
    const keys = Array.from({ length: 30 }, (_, number) => `k${number}`);
    for (const key of keys) {
      expect(await world.run(first!, ['SET', key, 'linearizable'])).toBe('+OK');
      expect(await world.run(first!, ['SET', key, 'eventual'], { bucket: 'eventual' })).toBe('+OK');
    }
    world.crash(2);
    world.machines[2]!.disk.wipe();
    world.contents[2]!.wipe();
    const returned = await world.start(2);
    await world.until('it says what it waits for', () =>
      /empty data directory/.test(returned.status.state().reason),
    );
    expect(returned.status.users()).toBe('unknown');
    await world.until(
      'it knows all leaders',
      () =>
        returned.status.state().phase === 'serving' &&
        !returned.status.lifecycle.readinessReasons().some(({ isLeaderless }) => isLeaderless),
    );
    expect(returned.status.ready()).toBe(false);
    expect(returned.status.groupStatus().map(({ local }) => local)).toEqual([
      undefined,
      undefined,
      undefined,
      undefined,
    ]);
    expect(world.failures.size).toBe(0);
    // Until it is refilled, other nodes serve its reads.
    expect(returned.status.eventual.statistics()?.filling).toBe(true);
    expect(await world.run(returned, ['DBSIZE'], { bucket: 'eventual' })).toBe(keys.length);
    expect(await world.run(first!, ['GET', 'k0'], { bucket: 'eventual', quorum: { r: 3 } })).toMatch(
      /^-CLUSTERDOWN/,
    );
    expect(returned.status.ready()).toBe(false);
    await world.until('it is filled', () => returned.status.eventual.statistics()?.filling === false);
    expect(await world.run(first!, ['GET', 'k0'], { bucket: 'eventual', quorum: { r: 3 } })).toBe('eventual');
    for (const key of keys) expect(await world.run(returned, ['GET', key])).toBe('linearizable');
    const here = { bucket: 'eventual', quorum: { r: 1 } };
    for (const key of keys) {
      let value: unknown;
      for (let attempt = 0; attempt < 60 && value !== 'eventual'; attempt++) {
        value = await world.run(returned, ['GET', key], here);
        await world.pass(1000);
      }
      expect(value).toBe('eventual');
    }
    // It has been filled once, and is a member of every group from then on.
    await world.until('it is ready', () => returned.status.ready());
    world.crash(2);
    const again = await world.start(2);
    await world.until('it is ready again', () => again.status.ready());
    expect(again.status.eventual.statistics()?.filling).toBe(false);
    expect(again.status.groupStatus().every(({ local }) => local !== undefined)).toBe(true);
    for (const key of keys) expect(await world.run(again, ['GET', key], here)).toBe('eventual');
  });

  test('does not take a second process for a node that lives', async () => {
    const world = new NodeWorld('twin', 3, { keys: 'spread' });
    const [first] = await world.startAll();
    const incarnation = first!.status.map()?.nodes[1]?.incarnation;
    // The same id and address list, a data directory of its own.
    world.machines[2]!.disk.wipe();
    world.contents[2]!.wipe();
    world.crash(2);
    await world.start(2, { id: 'n2' });
    await world.pass(10_000);
    expect(first!.status.map()?.nodes[1]?.incarnation).toBe(incarnation);
  });

  test('shows a new bucket at every node before its creation is confirmed, and none that was dropped', async () => {
    const world = new NodeWorld('bucket', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    const bucket = await world.settled(
      nodes[1]!.admin.buckets.create({ name: 'sessions', replication: 'raft', engine: 'memory', ttlMs: 0 }),
    );
    for (const node of nodes) expect(node.data.bucketByName('sessions')).toEqual(bucket);
    expect(await world.run(nodes[2]!, ['SET', 'a', 'x'], { bucket: 'sessions' })).toBe('+OK');
    expect(await world.run(nodes[0]!, ['GET', 'a'], { bucket: 'sessions' })).toBe('x');
    await world.settled(nodes[2]!.admin.buckets.drop('sessions'));
    for (const node of nodes) expect(node.data.bucketByName('sessions')).toBeUndefined();
    await expect(world.settled(nodes[0]!.admin.buckets.drop('sessions'))).rejects.toEqual(
      failure('UNKNOWN_BUCKET'),
    );
  });

  test('decides a change once, however often it is repeated on a slow network', async () => {
    const world = new NodeWorld('slow decisions', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    await world.pass(1000);
    const lastIndex = (): number =>
      Math.max(...nodes.map((node) => node.status.groupStatus()[0]!.local!.lastIndex));
    const before = lastIndex();
    world.fabric.faults = { ...CALM_NETWORK, minimumLatencyMs: 100 };
    const asked = nodes.map((node, number) =>
      node.admin.buckets.create({
        name: `bucket-${number}`,
        replication: 'raft',
        engine: 'memory',
        ttlMs: 0,
      }),
    );
    await world.settled(Promise.all(asked));
    expect(lastIndex() - before).toBe(nodes.length);
  });

  test('knows a bucket made while a node was down', async () => {
    const world = new NodeWorld('away', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    world.crash(2);
    await world.settled(
      nodes[0]!.admin.buckets.create({ name: 'late', replication: 'raft', engine: 'memory', ttlMs: 0 }),
    );
    const back = await world.start(2);
    await world.until('it knows', () => back.data.bucketByName('late') !== undefined && back.status.ready());
    expect(await world.run(back, ['SET', 'a', 'x'], { bucket: 'late' })).toBe('+OK');
  });
});

describe('a node', () => {
  test('stops while a checkpoint is in progress, and has everything when it starts again', async () => {
    const restore = changeLimits({ retainedLogEntries: 0 });
    try {
      const world = new NodeWorld('stop', 1, { keys: 'spread' });
      const [node] = await world.startAll({ checkpointIntervalMs: 100 });
      world.commitLatencyMs = 400;
      await world.pass(200);
      for (let i = 0; i < 10; i++) expect(await world.run(node!, ['SET', `k${i}`, i])).toBe('+OK');
      await world.pass(600);
      await world.settled(node!.stop());
      expect(node!.status.state().phase).toBe('stopping');
      world.ended(0);
      const again = await world.start(0);
      await world.until('it is ready', () => again.status.ready());
      expect(await world.run(again, ['GET', 'k7'])).toBe('7');
    } finally {
      restore();
    }
  });

  test('has all its writes in the store when it has stopped', async () => {
    const world = new NodeWorld('last-checkpoint', 3, { keys: 'spread' });
    const buckets = [SPREAD_BUCKET, EVENTUAL_BUCKET];
    const [node] = await world.startAll({ buckets, checkpointIntervalMs: 60_000 });
    for (const { name } of buckets)
      expect(await world.run(node!, ['SET', 'key', 'x'], { bucket: name })).toBe('+OK');
    await world.settled(node!.stop());
    const tables = [...world.contents[0]!.tables].filter(([name]) => /^\d+$/.test(name));
    expect(tables.map(([, table]) => table.count)).toEqual([1, 1]);
  });

  test('stops before its cluster has formed, and can take part in forming it later', async () => {
    const world = new NodeWorld('stop-early', 2, { keys: 'spread' });
    const node = await world.start(0);
    await world.settled(node.stop());
    expect(world.failures.size).toBe(0);
    world.ended(0);
    await world.startAll();
  });

  test('takes nothing any more once it stops, and hands its leadership over first', async () => {
    const world = new NodeWorld('hand-over', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    await world.until('the first leads its group', () => nodes[0]!.data.locate(0).leader === 'n1');
    const stopped = nodes[0]!.stop();
    expect(await world.run(nodes[0]!, ['SET', 'a', 'x'])).toMatch(/^-TRYAGAIN/);
    await world.settled(stopped);
    expect(nodes[1]!.data.locate(0).leader).not.toBe('n1');
    await expect(
      nodes[0]!.admin.buckets.create({ name: 'x', replication: 'raft', engine: 'memory', ttlMs: 0 }),
    ).rejects.toThrow();
  });

  test('leaves its port and its directory to others when it cannot start', async () => {
    const world = new NodeWorld('damaged', 1, { keys: 'spread' });
    await world.startAll();
    world.crash(0, 'keep');
    const { env } = world.machines[0]!.start();
    env.disk.replace('/data/cluster.json', Buffer.from('{"format":1'));
    world.machines[0]!.kill('keep');
    await expect(world.start(0)).rejects.toEqual(failure('CHECKPOINT_DAMAGED'));
    expect(world.fabric.bindings.size).toBe(0);
  });

  test('counts what it does', async () => {
    const world = new NodeWorld('counters', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    for (let i = 0; i < 12; i++) await world.run(nodes[0]!, ['SET', `k${i}`, i]);
    await world.run(nodes[0]!, ['GET', 'k1']);
    const counters = nodes[0]!.status.counters();
    expect(counters).toMatchObject({ commandsProcessed: 13, writes: 12, reads: 1 });
    expect(counters.commandsForwarded).toBeGreaterThan(0);
    expect(nodes.reduce((sum, node) => sum + node.status.counters().elections, 0)).toBeGreaterThan(3);
  });

  test('confirms replicas that have what it has written', async () => {
    const world = new NodeWorld('wait', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    await world.until('the first leads its group', () => nodes[0]!.data.locate(0).leader === 'n1');
    await world.run(nodes[0]!, ['SET', 'a', 'x']);
    expect(await world.settled(nodes[0]!.data.waitForReplicas(0, 2, 5000))).toBe(2);
    world.crash(2);
    await world.pass(2000);
    expect(await world.settled(nodes[0]!.data.waitForReplicas(0, 1, 100))).toBeGreaterThanOrEqual(1);
  });
});
