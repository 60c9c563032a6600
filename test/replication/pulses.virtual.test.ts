/** The pulse thread on whole nodes: any computing is waited for, and nothing else. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { MAX_WORK_MS } from '../../src/env/env.js';
import type { Reply } from '../../src/keyspace/reply.js';
import { LateWrites } from '../../src/node/failover/late-writes.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';
import { command, plain } from '../support/nodes/test-machine.js';

async function startCluster(options: StartOptions = {}) {
  onTestFinished(() => void vi.restoreAllMocks());
  const world = new NodeWorld('pulses', 3);
  const buckets = [{ ...SPREAD_BUCKET, keys: 'together' } as const];
  const nodes = await world.startAll({ buckets, electionTimeoutMs: 1000, ...options });
  await world.run(nodes[0]!, ['SET', 'k', 0]);
  // Leadership moves to the preferred members first.
  await world.pass(2000);
  const bucket = nodes[0]!.data.bucketByName('default')!;
  const findLeader = (at: number) => nodes[at]!.data.locate(bucket.slot!, bucket).leader;
  const first = nodes.findIndex(({ id }) => id === findLeader(0));
  const describe = (offset: number) => {
    const number = (first + offset) % 3;
    return { number, node: nodes[number]!, process: world.machines[number]!.process! };
  };
  const [leader, follower, other] = [describe(0), describe(1), describe(2)];
  /** Returns for how long the follower goes on naming the same leader. */
  const measureLead = async (maxMs: number): Promise<number> => {
    const beganMs = world.scheduler.nowMs;
    const getElapsedMs = () => Math.min(maxMs, world.scheduler.nowMs - beganMs);
    const isOver = () => getElapsedMs() === maxMs || findLeader(follower.number) !== leader.node.id;
    await world.until('the lead or the time ends', isOver, 2 * maxMs);
    return getElapsedMs();
  };
  return { world, leader, follower, other, measureLead };
}

function slowDownKeys({ scheduler }: NodeWorld, workMs: number) {
  const { execute } = command('keys');
  return vi.spyOn(command('keys'), 'execute').mockImplementation((context, args) => {
    scheduler.running!.workFor(workMs);
    return execute(context, args);
  });
}

test('an unexpectedly slow command causes no election, recorded absence or timeout', async () => {
  const { world, follower, measureLead } = await startCluster();
  const noteAbsence = vi.spyOn(LateWrites.prototype, 'noteAbsence');
  slowDownKeys(world, 11_000);
  const replies = world.submit(follower.node, ['KEYS', '*']);
  expect(await measureLead(12_000)).toBe(12_000);
  expect([replies.map(plain), noteAbsence.mock.calls]).toEqual([[['k']], []]);
});

test.each([
  ['is blocked', 0, 700],
  ['works and is then blocked', 2000, 3800],
])('a leader whose loop %s is replaced quickly, and records its stall', async (_name, workMs, maxMs) => {
  const { world, leader, measureLead } = await startCluster();
  const noteAbsence = vi.spyOn(LateWrites.prototype, 'noteAbsence');
  leader.process.workFor(workMs);
  leader.process.busyUntilMs = world.scheduler.nowMs + workMs + 3000;
  expect(await measureLead(5000)).toSatisfy((ledMs: number) => ledMs > workMs && ledMs < maxMs);
  await world.pass(3000);
  expect(noteAbsence.mock.calls.map(([reason]) => reason)).toContainEqual(expect.stringMatching(/^stalled/));
});

test.each([
  ['stays while it reads page after page from a slow disk', 0.05, true],
  ['is replaced if its blocked loop only handles signals', 0.005, false],
])('a leader %s', async (_name, workMs, stays) => {
  const { leader, measureLead } = await startCluster();
  for (let count = 0; count < 600; count++) {
    leader.process.workFor(workMs);
    leader.process.busyUntilMs += 5;
  }
  expect(await measureLead(4000)).toSatisfy((ledMs: number) => (stays ? ledMs === 4000 : ledMs < 700));
});

test.each([
  ['is followed by short stalls waits for late responses', { gapMs: 0, stallMs: 160, silentMs: 1800 }, 0],
  ['has gaps without CPU time waits for late responses', { gapMs: 700, stallMs: 0, silentMs: 1800 }, 0],
  ['is followed by short stalls steps down without responses', { gapMs: 0, stallMs: 160, silentMs: 9000 }, 1],
])('a leader whose long work %s', async (_name, { gapMs, stallMs, silentMs }, stepDowns) => {
  const { world, leader, follower, other } = await startCluster();
  const noteStepDown = vi.spyOn(leader.node.status.transfers, 'noteStepDown');
  // No response is in flight when the work begins.
  for (const { process } of [follower, other]) process.pauseUntil(world.scheduler.nowMs + 100);
  await world.pass(50);
  for (let count = 0; count < 4; count++) {
    leader.process.workFor(500);
    leader.process.busyUntilMs += gapMs;
    leader.process.workFor(500);
  }
  for (const { process } of [follower, other]) process.pauseUntil(leader.process.busyUntilMs + silentMs);
  await world.pass(leader.process.busyUntilMs - world.scheduler.nowMs + 10);
  for (let count = 0; count < 20; count++) {
    leader.process.workFor(stallMs);
    await world.pass(200);
  }
  expect(noteStepDown.mock.calls.filter(([log]) => log !== 0)).toHaveLength(stepDowns);
});

test('a process pause in the middle of work counts as a stall', async () => {
  const { world, follower } = await startCluster();
  const noteAbsence = vi.spyOn(LateWrites.prototype, 'noteAbsence');
  follower.process.workFor(500);
  await world.pass(400);
  follower.process.pauseUntil(world.scheduler.nowMs + 2500);
  follower.process.workFor(500);
  await world.pass(3500);
  expect(noteAbsence.mock.calls.map(([reason]) => reason)).toContainEqual(expect.stringMatching(/^stalled/));
});

test('a short task delays the failover after a pause by no more than its own time', async () => {
  const { world, leader, measureLead } = await startCluster();
  leader.process.workFor(200);
  await world.pass(250);
  leader.process.pauseUntil(world.scheduler.nowMs + 5000);
  expect(await measureLead(5000)).toBeLessThan(1000);
});

test('an endlessly computing event loop counts as hung after two minutes', async () => {
  const world = new NodeWorld('endless work', 1);
  const { process, env } = world.machines[0]!.start();
  const thread = env.startPulseThread!({ overdueMs: 100, onFailure: vi.fn() });
  process.workFor(2 * MAX_WORK_MS);
  await world.pass(2 * MAX_WORK_MS);
  expect(thread.readWorkedMs() / MAX_WORK_MS).toBeCloseTo(1, 2);
});

test('followers that read the busy notice only after their own work do not campaign', async () => {
  const { leader, follower, other, measureLead } = await startCluster();
  leader.process.workFor(5000);
  for (const { process } of [follower, other]) process.workFor(2000);
  expect(await measureLead(6000)).toBe(6000);
});

test('pulses reach a follower through its relay', async () => {
  const { world, leader, follower, measureLead } = await startCluster();
  world.separate([leader.number], [follower.number]);
  await world.pass(6000);
  leader.process.workFor(5000);
  expect(await measureLead(6000)).toBe(6000);
});

test('a node outside the group still knows a busy leader, and publishes to its subscribers', async () => {
  const { world, leader, follower, measureLead } = await startCluster({ replicas: 1 });
  const [channel, receive] = [Buffer.from('news'), vi.fn()];
  leader.node.data.channels.subscriptions.add('channel', channel, { receive });
  leader.process.workFor(6000);
  expect(await measureLead(5000)).toBe(5000);
  expect(follower.node.status.membership.states().map(({ state }) => state)).toContain('dead');
  expect(await world.settled(follower.node.data.channels.publish(channel, channel))).toBe(1);
  expect(receive).toHaveBeenCalledOnce();
});

const RECENT = { maxStalenessMs: 60_000 };

test.each(['stale', RECENT] as const)(
  'writes are not starved by a constant stream of slow reads (%j)',
  async (consistency) => {
    const { world, leader, follower } = await startCluster();
    await world.run(leader.node, ['GET', 'k'], { consistency });
    const keys = slowDownKeys(world, 300);
    const read = () => world.submit(leader.node, ['KEYS', '*'], { consistency });
    world.scheduler.schedule(0, leader.process, () => Array.from({ length: 4 }, read));
    await world.pass(100);
    expect(keys).toHaveBeenCalledOnce();
    const written = world.submit(follower.node, ['SET', 'k', 1]);
    for (let count = 0; count < 20 && written.length === 0; count++) {
      world.scheduler.schedule(0, leader.process, read);
      await world.pass(300);
    }
    expect(written.map(plain)).toEqual(['+OK']);
  },
);

test.each(['linearizable', 'stale', RECENT] as const)(
  'queued %j reads see no later write',
  async (consistency) => {
    const { world, leader } = await startCluster();
    await world.run(leader.node, ['GET', 'k'], { consistency });
    slowDownKeys(world, 300);
    const replies: (readonly Reply[])[] = [];
    world.scheduler.schedule(0, leader.process, () => {
      while (replies.length < 5) replies.push(world.submit(leader.node, ['KEYS', '*'], { consistency }));
      replies.push(world.submit(leader.node, ['DEL', 'k']));
    });
    await world.pass(2500);
    expect(replies.flat().map(plain)).toEqual([['k'], ['k'], ['k'], ['k'], ['k'], 1]);
  },
);

test('slow reads of a disconnected client are dropped at their deadline', async () => {
  const { world, follower } = await startCluster();
  const keys = slowDownKeys(world, 3000);
  const caller = { hasLeft: true };
  const replies = Array.from({ length: 10 }, () => world.submit(follower.node, ['KEYS', '*'], { caller }));
  await world.until('all have replies', () => replies.every(({ length }) => length > 0));
  await world.pass(6000);
  expect(keys.mock.calls.length).toBeLessThan(6);
});

test.each<[string, number, StartOptions]>([
  ['a single node', 1, {}],
  ['a ring without logs', 3, { topology: 'chord', buckets: [{ ...EVENTUAL_BUCKET, name: 'default' }] }],
])('%s starts no pulse thread', async (_name, count, options) => {
  const world = new NodeWorld('no pulses', count);
  await world.startAll(options);
  await world.pass(500);
  expect(world.machines.filter(({ process }) => process!.pulseThread !== undefined).length).toBe(0);
});
