/** A member that is late in applying its log neither takes nor keeps the lead. The nodes have the shipped election timeout. */

import { describe, expect, onTestFinished, test } from 'vitest';
import { patchGetter, patchMethod } from '../../sim/patch.js';
import { DeferredTakeover } from '../../src/replication/log/leadership/deferred-takeover.js';
import { MemberLag } from '../../src/replication/log/leadership/member-lag.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';

type Replication = 'raft' | 'primary' | 'mencius';

/** `first` is the group's leader. */
async function startCluster(replication: Replication) {
  const world = new NodeWorld('lag', 3);
  const options: StartOptions = {
    buckets: [{ ...SPREAD_BUCKET, engine: 'lmdb', keys: 'together', replication }],
    electionTimeoutMs: 1000,
  };
  await world.startAll(options);
  const write = async (number: number, key: string): Promise<number> => {
    const beganMs = world.scheduler.nowMs;
    await world.run(world.nodes.get(number)!, ['SET', key, 1]);
    return world.scheduler.nowMs - beganMs;
  };
  const findLeader = (number: number): number => {
    const { data, status } = world.nodes.get(number)!;
    const bucket = data.bucketByName('default')!;
    const { group } = data.locate(bucket.slot!, bucket);
    const logs = status.groupStatus().find((one) => one.group === group);
    const log = logs?.furtherLogs?.find((one) => one.replication === replication) ?? logs;
    return Number(log?.leader?.slice(1)) - 1;
  };
  /** Writes at one node, and returns the longest wait and all leaders that it has seen. */
  const observe = async (number: number, forMs: number) => {
    const leaders = new Set<number>();
    let waitMs = 0;
    for (
      const untilMs = world.scheduler.nowMs + forMs;
      world.scheduler.nowMs < untilMs;
      await world.pass(200)
    ) {
      waitMs = Math.max(waitMs, await write(number, 'hot'));
      leaders.add(findLeader(number));
    }
    return { waitMs, leaders: [...leaders] };
  };
  const slowDown = (number: number, loadMs: number): void => {
    world.getFileCache(number).drawLoadMs = (key) => (String(key).includes('cold') ? loadMs : 0);
  };
  await write(0, 'hot');
  await world.pass(2500);
  const first = findLeader(0);
  const [second, third] = [(first + 1) % 3, (first + 2) % 3];
  return { world, options, first, second, third, write, findLeader, observe, slowDown };
}

/** The preferred leader returns with a backlog of 8 s. */
async function returnWithBacklog(replication: Replication) {
  const cluster = await startCluster(replication);
  const { world, options, first, second, write, observe, slowDown } = cluster;
  world.crash(first, 'keep');
  for (let key = 0; key < 40; key++) await write(second, `cold${key}`);
  await world.pass(600);
  await world.start(first, options);
  slowDown(first, 200);
  return { ...cluster, ...(await observe(second, 6000)) };
}

/** One read of the leader's disk hangs. */
async function hangLeader(replication: Replication) {
  const cluster = await startCluster(replication);
  const { world, first, second, observe, slowDown } = cluster;
  slowDown(first, 60_000);
  world.submit(world.nodes.get(second)!, ['SET', 'cold', 1]);
  return { ...cluster, ...(await observe(second, 8000)) };
}

describe('a leader that lags', () => {
  test.each(['raft', 'mencius'] as const)(
    'a returning %s leader leads once it has applied its backlog',
    async (replication) => {
      const { world, first, second, waitMs, leaders, findLeader } = await returnWithBacklog(replication);
      expect(leaders).not.toContain(first);
      expect(waitMs).toBeLessThan(200);
      await world.until('the first member leads', () => findLeader(second) === first, 12_000);
    },
  );

  test.each(['raft', 'primary', 'mencius'] as const)(
    'a %s leader whose read hangs is replaced',
    async (replication) => {
      const { second, third, waitMs, findLeader } = await hangLeader(replication);
      expect([second, third]).toContain(findLeader(second));
      expect(waitMs).toBeLessThan(4500);
    },
  );
});

describe.each([1, 2])('when follower %i lags', (offset) => {
  test.each([
    ['raft', 'is killed', 200],
    ['mencius', 'is killed', 500],
    ['raft', 'stops', 200],
    ['raft', 'has a disk that hangs', 4500],
  ] as const)(
    'the other follower takes over from a %s leader that %s',
    async (replication, fault, withinMs) => {
      const { world, first, write, findLeader, slowDown } = await startCluster(replication);
      const [lagging, healthy] = [(first + offset) % 3, (first + 3 - offset) % 3];
      slowDown(lagging, 60_000);
      await write(healthy, 'cold');
      await world.pass(2000);
      if (fault === 'is killed') world.crash(first);
      else if (fault === 'stops') void world.nodes.get(first)!.stop();
      else world.machines[first]!.disk.hang();
      expect(await write(healthy, 'hot')).toBeLessThan(withinMs);
      await world.pass(200);
      expect(findLeader(healthy)).toBe(healthy);
    },
  );
});

test('members that all lag keep their leader, and still elect one when it dies', async () => {
  const { world, first, second, third, findLeader, slowDown } = await startCluster('raft');
  for (const number of [first, second, third]) slowDown(number, 60_000);
  world.submit(world.nodes.get(first)!, ['SET', 'cold', 1]);
  await world.pass(6000);
  expect(findLeader(second)).toBe(first);
  world.crash(first);
  await world.until('another member leads', () => [second, third].includes(findLeader(second)), 700);
});

describe('a planted bug is detected', () => {
  test('in a leader that ignores lag reports', async () => {
    onTestFinished(patchMethod(MemberLag.prototype, 'reported', () => () => {}));
    expect((await returnWithBacklog('raft')).waitMs).toBeGreaterThan(500);
  });

  test('in a member that takes over with a backlog that its leader has not heard of', async () => {
    onTestFinished(patchMethod(DeferredTakeover.prototype, 'holds', () => () => false));
    onTestFinished(patchMethod(MemberLag.prototype, 'reported', () => () => {}));
    expect((await returnWithBacklog('raft')).waitMs).toBeGreaterThan(2000);
  });

  test('in a leader that stays although it is far behind', async () => {
    onTestFinished(patchGetter(MemberLag.prototype, 'isFarBehind', () => false));
    expect((await hangLeader('raft')).waitMs).toBeGreaterThan(8000);
  });
});
