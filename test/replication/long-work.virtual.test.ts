/** Long work on whole nodes: peers wait for a node that lives, and replace one that has stopped. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { SimulatedWatchdog } from '../../sim/env/watchdog.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';
import { plain } from '../support/nodes/test-machine.js';
import { evalWords } from '../support/nodes/trial-machine.js';

/** In the simulator this takes about four seconds. */
const SLOW = "for i = 1, 1190 do redis.call('ping') end return redis.call('incr', KEYS[1])";

async function startCluster(bucket: Partial<BucketSpecification> = {}, options: StartOptions = {}) {
  onTestFinished(() => void vi.restoreAllMocks());
  const world = new NodeWorld('long work', 3);
  const buckets = [{ ...SPREAD_BUCKET, keys: 'together', ...bucket } as BucketSpecification];
  const nodes = await world.startAll({ buckets, ...options });
  await world.run(nodes[0]!, ['SET', 'ready', 1]);
  // Leadership moves to the preferred members first.
  await world.pass(2000);
  const description = nodes[0]!.data.bucketByName('default')!;
  const number = nodes.findIndex(
    ({ id }) => id === nodes[0]!.data.locate(description.slot!, description).leader,
  );
  const others = [0, 1, 2].filter((other) => other !== number);
  const [leader, follower] = [nodes[number]!, nodes[others[0]!]!];
  const process = world.machines[number]!.process!;
  const beginWork = async () => {
    const replies = world.submit(leader, evalWords(SLOW, 'runs'));
    await world.until('the leader is busy', () => process.busyUntilMs > world.scheduler.nowMs + 3000);
    return replies;
  };
  const listTerms = () => follower.status.groupStatus().map(({ local }) => local?.term);
  return { world, number, others, leader, follower, process, beginWork, listTerms };
}

test.each([
  ['raft', 'during', 100],
  ['raft', 'just after', 4300],
  ['primary', 'during', 100],
] as const)(
  'a %s leader that freezes %s long work is replaced quickly',
  async (replication, _when, afterMs) => {
    const { world, follower, process, beginWork } = await startCluster({ replication });
    await beginWork();
    await world.pass(afterMs);
    const stoppedAtMs = world.scheduler.nowMs;
    process.pauseUntil(stoppedAtMs + 600_000);
    expect(await world.run(follower, ['SET', 'k', 1])).toBe('+OK');
    expect(world.scheduler.nowMs - stoppedAtMs).toBeLessThan(2500);
  },
);

test('a busy leader keeps its term although its pulse links reset and its followers stall', async () => {
  const { world, others, process, beginWork, listTerms } = await startCluster();
  const terms = listTerms();
  const replies = await beginWork();
  const links = [...world.fabric.connections].filter(
    ({ dialled }) => dialled.process === process.pulseThread,
  );
  expect(links.length).toBe(2);
  for (const link of links) link.reset();
  await world.pass(500);
  for (const other of others) world.machines[other]!.process!.pauseUntil(world.scheduler.nowMs + 1500);
  await world.pass(5000);
  expect([replies, listTerms()]).toEqual([[1], terms]);
});

test('a primary with acks 0 that was cut off during long work acknowledges nothing afterwards', async () => {
  const { world, number, others, leader, beginWork } = await startCluster({
    replication: 'primary',
    primary: { acks: 0 },
  });
  const replies = await beginWork();
  world.separate([number], others);
  await world.pass(4300);
  expect(await world.run(leader, ['SET', 'k', 1])).toMatch(/may have happened/);
  expect(replies).not.toContain(1);
});

test('a primary with acks 0 waits for no replica once a majority has confirmed it after long work', async () => {
  const { world, number, others, leader } = await startCluster({
    replication: 'primary',
    primary: { acks: 0 },
  });
  expect(await world.run(leader, evalWords(SLOW, 'runs'))).toBe(1);
  await world.run(leader, ['SET', 'k', 1]);
  world.separate([number], others);
  expect(await world.run(leader, ['SET', 'k', 2])).toBe('+OK');
});

test('a script that keeps hitting its time limit is logged, and limited to short runs for a minute', async () => {
  const warn = vi.fn();
  const logger = { ...SILENT_LOGGER, warn, child: () => logger };
  const { world, follower } = await startCluster({}, { logger });
  const run = (count: number) =>
    world.run(follower, evalWords("for i = 1, ARGV[1] do redis.call('ping') end return 1", 'k', count));
  const beganMs = world.scheduler.nowMs;
  for (let attempt = 0; attempt < 8; attempt++) expect(await run(1e9)).toMatch(/runs too long/);
  expect(world.scheduler.nowMs - beganMs).toBeLessThan(12_000);
  expect([await run(1), await run(1100)]).toEqual([1, expect.stringContaining('repeatedly')]);
  await world.pass(60_000);
  expect(await run(1100)).toBe(1);
  const fields = {
    script: expect.stringMatching(/^\w{40}$/),
    bucket: 'default',
    durationMs: expect.any(Number),
  };
  expect(warn.mock.calls.filter(([, message]) => /script/.test(message))).toEqual(
    [/limit, without effect/, /limit again/, /slow script/].map((message) => [
      fields,
      expect.stringMatching(message),
    ]),
  );
});

test('a script that is restricted in one bucket keeps its time limit in another', async () => {
  const world = new NodeWorld('two teams', 1);
  const [node] = await world.startAll({ buckets: [SPREAD_BUCKET, { ...SPREAD_BUCKET, name: 'other' }] });
  const source = "for i = 1, ARGV[1] do redis.call('ping') end return 1";
  const run = (bucket: string, count: number) => world.run(node!, evalWords(source, 'k', count), { bucket });
  for (const bucket of ['other', 'default', 'other']) expect(await run(bucket, 1e9)).toMatch(/runs too long/);
  expect([await run('default', 1100), await run('other', 1100)]).toEqual([
    1,
    expect.stringContaining('repeatedly'),
  ]);
});

test.each(['leader', 'follower'] as const)(
  'slow scripts of a client that has left the %s are dropped at their deadline',
  async (at) => {
    const { world, [at]: node } = await startCluster();
    const client = { hasLeft: true };
    const replies = Array.from({ length: 8 }, () => world.submit(node, evalWords(SLOW, 'runs'), { client }));
    world.submit(node, evalWords("return redis.call('incr', KEYS[1])", 'quick'), { client });
    expect(await world.run(node, evalWords(SLOW, 'awaited'), { client: { hasLeft: false } })).toBe(1);
    expect(await world.run(node, ['MGET', 'runs', 'quick'])).toEqual(['3', '1']);
    // An earlier attempt of a dropped script may have run.
    expect(replies.at(-1)).toMatchObject([{ code: 'OUTCOME_UNKNOWN' }]);
  },
);

test('a request outside a pipeline is also dropped when its caller has disconnected', async () => {
  const { world, follower } = await startCluster();
  const caller = { hasLeft: true };
  for (let count = 0; count < 6; count++) world.submit(follower, evalWords(SLOW, 'runs'), { caller });
  expect(await world.run(follower, evalWords(SLOW, 'awaited'), { caller: { hasLeft: false } })).toBe(1);
  expect(await world.run(follower, ['GET', 'runs'])).toBe('3');
});

test('without file descriptors for the watchdog, scripts fail and other writes succeed', async () => {
  const { world, follower } = await startCluster();
  const run = vi.spyOn(SimulatedWatchdog.prototype, 'run').mockReturnValue('not-run');
  const script = evalWords("return redis.call('incr', KEYS[1])", 'n');
  const client = {};
  const replies = [script, ['INCR', 'n'], script, ['INCR', 'n']].map((words) =>
    world.submit(follower, words, { client }),
  );
  const failed = expect.stringContaining('too many open files');
  expect(await world.run(follower, ['quoin.eval-ro', ...script.slice(1)])).toEqual(failed);
  await world.pass(100);
  expect(plain(replies.flat())).toEqual([failed, 1, failed, 2]);
  run.mockRestore();
  expect(await world.run(follower, script)).toBe(3);
});
