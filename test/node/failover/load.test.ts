/**
 * What load, starvation and a disk that hangs do to the master and to clients that follow the Sentinels (`docs/internals/stalls.md`),
 * with the shipped timers.
 */
import { describe, expect, onTestFinished, test } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { observeLongReads, submitLongReads } from '../../../sim/faults/long-reads.js';
import { type StarvationKind, starve } from '../../../sim/faults/starvation.js';
import { SentinelClient } from '../../../sim/resp/sentinel-client.js';
import { listShards } from '../../../sim/shards.js';
import { defaultConfiguration } from '../../../src/config/types.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';

const { buckets, cluster } = defaultConfiguration();
const { electionTimeoutMs, heartbeatIntervalMs } = cluster;
const MACHINES = [0, 1, 2];

async function startCluster(options: StartOptions = {}) {
  const world = new NodeWorld('load', MACHINES.length);
  const { scheduler, machines, nodes } = world;
  await world.startAll({ electionTimeoutMs, heartbeatIntervalMs, ...options });
  await world.run(nodes.get(0)!, ['SET', 'counter', 0]);
  // The preferred leader takes over meanwhile.
  await world.pass(3000);
  const site = {
    size: MACHINES.length,
    get nowMs() {
      return scheduler.nowMs;
    },
    findServer: (machine: number) => nodes.get(machine),
    within: (machine: number, work: () => void) =>
      void scheduler.schedule(0, machines[machine]!.process, work),
    later: (delayMs: number, callback: () => void) => scheduler.schedule(delayMs, undefined, callback),
  };
  const client = new SentinelClient(site);
  const errors: unknown[] = [];
  let calls = 0;
  let isCalling = true;
  let longestMs = 0;
  const call = (): void => {
    if (!isCalling) return;
    const sentAtMs = scheduler.nowMs;
    calls++;
    client.send('INCR counter', (reply) => {
      if (typeof reply !== 'number') errors.push(reply);
      longestMs = Math.max(longestMs, scheduler.nowMs - sentAtMs);
      site.later(150, call);
    });
  };
  for (const delayMs of [0, 50, 100]) site.later(delayMs, call);
  await world.pass(500);
  const getMaster = (): number => client.masters.at(-1)!;

  /** Starves the machines that `list` names in each period. */
  const starveFor = (forMs: number, kind: StarvationKind, share: number, list: () => number[]): void => {
    const untilMs = scheduler.nowMs + forMs;
    const listVictims = () =>
      scheduler.nowMs < untilMs ? list().flatMap((machine) => machines[machine]!.process ?? []) : undefined;
    starve(site, { kind, share, random: new SeededRandom('starvation'), listVictims });
  };
  /** Returns the longest time that a call takes during this time. */
  const measure = async (forMs: number): Promise<number> => {
    longestMs = 0;
    await world.pass(forMs);
    return longestMs;
  };
  const finish = async () => {
    isCalling = false;
    await world.until('all calls are answered', () => client.unanswered === 0);
    const count = Number(await world.run(nodes.get(getMaster())!, ['GET', 'counter']));
    return { errors, handovers: client.masters.length - 1, doubled: count - calls };
  };
  return { world, site, client, first: getMaster(), getMaster, starveFor, measure, finish };
}

const UNDISTURBED = { errors: [], handovers: 0, doubled: 0 };

const ROLES = {
  'a Raft leader': {},
  'an elected primary': { shards: listShards(3) },
} satisfies Record<string, StartOptions>;

test.each([
  ['a Raft leader', 20],
  ['a Raft leader', 300],
  ['an elected primary', 300],
] as const)(
  '%s stays during 9 s of reads that take %i ms each, and each write runs once',
  async (role, readMs) => {
    const { world, site, first, finish } = await startCluster(ROLES[role]);
    onTestFinished(observeLongReads(() => world.scheduler.running));
    site.within(first, () => submitLongReads(world.nodes.get(first)!, readMs, 9000));
    await world.pass(10_000);
    expect(await finish()).toEqual(UNDISTURBED);
  },
);

test.each([
  ['a Raft leader', 'quota', 25_000],
  ['a Raft leader', 'neighbours', 2000],
  ['an elected primary', 'quota', 2000],
] as const)(
  '%s that starves by %s hands over within 6 s, and does not take the lead back meanwhile',
  async (role, kind, laterMs) => {
    const { world, first, getMaster, starveFor, measure, finish } = await startCluster(ROLES[role]);
    starveFor(6000 + laterMs, kind, 0.02, () => [first]);
    await world.pass(6000);
    expect(getMaster()).not.toBe(first);
    expect(await measure(laterMs)).toBeLessThan(20);
    expect(await finish()).toMatchObject({ errors: [], handovers: 1 });
  },
);

describe('the master stays, and each write runs once,', () => {
  test.each([
    ['all nodes starve alike', 0.02, () => MACHINES],
    ['a follower starves', 0.02, (first: number) => [(first + 1) % 3]],
    ['it has a quarter of a core', 0.25, (first: number) => [first]],
  ])('when %s', async (_name, share, list) => {
    const { first, starveFor, measure, finish } = await startCluster();
    starveFor(8000, 'quota', share, () => list(first));
    // A failed handover would hold writes for an election timeout.
    expect(await measure(8000)).toBeLessThan(electionTimeoutMs);
    expect(await finish()).toEqual(UNDISTURBED);
  });

  test('when its event loop waits for the disk nearly all the time', async () => {
    const { world, first, finish } = await startCluster();
    const process = world.machines[first]!.process!;
    for (let read = 0; read < 100; read++) {
      process.busyUntilMs = world.scheduler.nowMs + 98;
      await world.pass(100);
    }
    expect(await finish()).toEqual(UNDISTURBED);
  });

  test('during 6 s of cold reads', async () => {
    const { world, site, first, finish } = await startCluster();
    let loads = 0;
    // The disk loads one key after the other.
    const doneAtMs = new Map<string, number>();
    world.getFileCache(first).drawLoadMs = (key) => {
      if (!String(key).includes('cold')) return 0;
      if (!doneAtMs.has(String(key))) doneAtMs.set(String(key), site.nowMs + 30 * ++loads);
      return Math.max(0, doneAtMs.get(String(key))! - site.nowMs);
    };
    for (let key = 0; key < 200; key++) world.submit(world.nodes.get(first)!, ['GET', `cold${key}`]);
    await world.pass(8000);
    expect(loads).toBeGreaterThanOrEqual(200);
    expect(await finish()).toEqual(UNDISTURBED);
  });
});

test('the lead moves once when load starves every leader, and returns when the load has fallen', async () => {
  const { world, client, first, getMaster, starveFor } = await startCluster();
  starveFor(30_000, 'quota', 0.02, () => [getMaster()]);
  await world.pass(30_000);
  expect(client.masters).toHaveLength(2);
  await world.until('the preferred member leads', () => getMaster() === first, 15_000);
});

test('a preferred member that starves only while it leads waits longer each time', async () => {
  const { world, first, getMaster, starveFor } = await startCluster();
  starveFor(100_000, 'quota', 0.02, () => (getMaster() === first ? [first] : []));
  await world.until('it hands over', () => getMaster() !== first, 6000);
  await world.until('it leads again', () => getMaster() === first, 30_000);
  await world.until('it hands over again', () => getMaster() !== first, 6000);
  await expect(world.until('it leads', () => getMaster() === first, 25_000)).rejects.toThrow('did not come');
});

test('a successor that starves later hands over too', async () => {
  const { world, first, getMaster, starveFor } = await startCluster();
  starveFor(15_000, 'quota', 0.02, () => [first]);
  await world.pass(15_000);
  const second = getMaster();
  starveFor(6000, 'quota', 0.02, () => [second]);
  await world.pass(6000);
  expect([first, second]).not.toContain(getMaster());
});

test('a leader whose read hangs hands over even to a member that starves', async () => {
  const { world, first, getMaster, starveFor } = await startCluster();
  starveFor(12_000, 'quota', 0.05, () => MACHINES.filter((machine) => machine !== first));
  await world.pass(4000);
  world.getFileCache(first).drawLoadMs = (key) => (String(key).includes('cold') ? 60_000 : 0);
  world.submit(world.nodes.get(first)!, ['GET', 'cold']);
  await world.until('another member leads', () => getMaster() !== first, 6000);
});

test('a starved Mencius leader leaves its duties to another member', async () => {
  const { world, first, starveFor } = await startCluster({
    buckets: [{ ...buckets[0]!, replication: 'mencius' }],
  });
  const { data, status } = world.nodes.get((first + 1) % 3)!;
  const bucket = data.bucketByName('default')!;
  const findLeader = () =>
    status.groupStatus().find(({ group }) => group === data.locate(bucket.slot ?? 0, bucket).group)?.leader;
  const leader = findLeader();
  const machine = MACHINES.find((one) => world.nodes.get(one)!.id === leader)!;
  starveFor(10_000, 'quota', 0.02, () => [machine]);
  await world.pass(6000);
  expect(findLeader()).not.toBe(leader);
});

test('a leader that hands over by choice first answers its committed writes', async () => {
  const { world, site, first, getMaster } = await startCluster();
  const leader = world.nodes.get(first)!;
  // The write is committed at once, and the leader needs 150 ms to apply it.
  world.getFileCache(first).drawLoadMs = (key) => (String(key).includes('cold') ? 150 : 0);
  const replies = world.submit(leader, ['SET', 'cold', 1]);
  await world.pass(10);
  site.within(first, () => void leader.stop());
  const { data } = world.nodes.get((first + 1) % 3)!;
  const bucket = data.bucketByName('default')!;
  await world.until('it has handed over', () => data.locate(bucket.slot!, bucket).leader !== leader.id, 500);
  expect(replies).toHaveLength(1);
  // The end of a process closes its connections.
  world.crash(first);
  await world.until('the client follows', () => getMaster() !== first, 3000);
});
