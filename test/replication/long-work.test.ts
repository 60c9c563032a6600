/** Announced work on whole nodes: peers wait for a node that lives, and replace one that has stopped. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { SimulatedProcess } from '../../sim/env/scheduler.js';
import { SimulatedWatchdog } from '../../sim/env/watchdog.js';
import { patchHidden } from '../../sim/patch.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { PulseSender } from '../../src/env/pulse-sender.js';
import { LateWrites } from '../../src/node/failover/late-writes.js';
import { BRIEF_NOTICE_MS, BusyNotices, type BusyNoticesHost } from '../../src/replication/busy-notices.js';
import type { Driven } from '../../src/replication/driver.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';
import { bytes, command, plain, TestMachine, type Word } from '../support/nodes/test-machine.js';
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
] as const)('a %s leader that stops %s long work is replaced soon', async (replication, _when, afterMs) => {
  const { world, follower, process, beginWork } = await startCluster({ replication });
  expect(process.pulseThread).toBeUndefined();
  await beginWork();
  await world.pass(afterMs);
  const stoppedAtMs = world.scheduler.nowMs;
  process.pauseUntil(stoppedAtMs + 600_000);
  expect(await world.run(follower, ['SET', 'k', 1])).toBe('+OK');
  expect(world.scheduler.nowMs - stoppedAtMs).toBeLessThan(2500);
});

test('a busy leader stays although its pulse links break and its followers stall', async () => {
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

test.each([
  ['whose pulse thread opens no links', {}, true],
  ['at level 2', { release: { version: 'older', lowestLevel: 1, highestLevel: 2 } }, false],
])('a busy leader %s stays for the announced time', async (_name, options, hasThread) => {
  const { world, process, beginWork, listTerms } = await startCluster({}, options);
  vi.spyOn(PulseSender.prototype, 'order').mockImplementation(() => {});
  const terms = listTerms();
  const replies = await beginWork();
  await world.pass(5000);
  expect([replies, listTerms(), process.pulseThread !== undefined]).toEqual([[1], terms, hasThread]);
});

/** Makes each entry take this long at its proposer, until the returned function is called. */
function slowDownLeader(world: NodeWorld, process: SimulatedProcess, applyMs: number): () => void {
  const speedUp = patchHidden(
    Object.getPrototypeOf(new TestMachine().machine) as object,
    'apply',
    (_machine, args, next) => {
      const [, , isResponding] = args;
      if (isResponding === true) process.busyUntilMs = world.scheduler.nowMs + applyMs;
      return next(args);
    },
  );
  onTestFinished(speedUp);
  return speedUp;
}

const MEMBERS = Array.from({ length: 1000 }, (_, member) => member);
const ADDITIONS = MEMBERS.map((member) => ({
  bucketId: 0,
  definition: command('sadd'),
  args: ['k', member].map(bytes),
}));

test.each<[string, Word[][]]>([
  ['command', [['SADD', 'k', ...MEMBERS]]],
  ['pipeline', MEMBERS.map((member) => ['SADD', 'k', member])],
  ['transaction', [['quoin.exec', ...encodeTransaction(bytes('k'), [], ADDITIONS)]]],
])('a %s of a thousand elements is announced until such entries prove quick', async (_name, commands) => {
  const { world, leader, process, listTerms } = await startCluster();
  const terms = listTerms();
  const send = async () => {
    const replies = commands.map((words) => world.submit(leader, words));
    await world.until('all have replies', () => replies.every(({ length }) => length > 0));
    await world.pass(2000);
  };
  // The speed of another command says nothing.
  for (let entry = 0; entry < 6; entry++) await world.run(leader, ['RPUSH', 'list', ...MEMBERS]);
  await world.pass(2000);
  const speedUp = slowDownLeader(world, process, 1200);
  await send();
  await send();
  speedUp();
  expect([await world.run(leader, ['SCARD', 'k']), listTerms()]).toEqual([MEMBERS.length, terms]);
  for (let entry = 0; entry < 10; entry++) await world.run(leader, ['SADD', 'k', ...MEMBERS]);
  const announce = vi.spyOn(BusyNotices.prototype, 'announce');
  await send();
  expect(announce.mock.calls.length).toBe(0);
});

test('a brief notice for an entry that proves quick starts no thread, and delays no failover', async () => {
  const { world, leader, follower, process } = await startCluster();
  await world.run(leader, ['SADD', 'set', ...MEMBERS]);
  await world.pass(20);
  const stoppedAtMs = world.scheduler.nowMs;
  process.pauseUntil(stoppedAtMs + 600_000);
  expect(await world.run(follower, ['SET', 'k', 1])).toBe('+OK');
  expect(world.scheduler.nowMs - stoppedAtMs).toBeLessThan(900);
  expect(process.pulseThread).toBeUndefined();
});

test.each([1700, 3000])(
  'a brief notice does not excuse a hang of %i ms, after which writes may be late',
  async (hangMs) => {
    const { world, leader, process } = await startCluster();
    const noteAbsence = vi.spyOn(LateWrites.prototype, 'noteAbsence');
    slowDownLeader(world, process, hangMs);
    world.submit(leader, ['SADD', 'k', ...MEMBERS]);
    await world.pass(hangMs + 500);
    expect(noteAbsence.mock.calls.map(([reason]) => reason)).toContainEqual(
      expect.stringMatching(/^stalled/),
    );
  },
);

/** Creates the notices of a node without peers, which needs no acknowledgements. */
function createNotices(monotonicMs = () => 0): BusyNotices {
  const pulses: Partial<BusyNoticesHost['peers']['pulses']> = {
    prepare: (_isBusy, onReady) => onReady(),
    start: vi.fn(),
    stopAfter: vi.fn(),
  };
  return new BusyNotices({
    self: 'n1',
    clock: { monotonicMs } as BusyNoticesHost['clock'],
    peers: { linkedIds: (): readonly string[] => [], pulses } as BusyNoticesHost['peers'],
    driver: { addParticipant: vi.fn(), markDirty: vi.fn(), schedule: vi.fn() },
  });
}

test('the notice of a replica with two tasks is long enough for either', () => {
  const busy = createNotices();
  const [first, second] = [{}, {}] as [Driven, Driven];
  const iterate = () => {
    const granted = [busy.announce(first, 5000), busy.announce(second, 9000), busy.announce(second, 5000)];
    busy.endIteration();
    return granted.indexOf(true);
  };
  expect([iterate(), iterate()]).toEqual([0, 1]);
});

test.each([
  [BRIEF_NOTICE_MS, false],
  [5000, true],
])(
  'a brief task in the recovery from long work leaves a request for %i ms queued: %s',
  (askedMs, isQueued) => {
    let nowMs = 0;
    const busy = createNotices(() => nowMs);
    const [first, second] = [{}, {}] as [Driven, Driven];
    expect([busy.announce(first, 5000), busy.announce(second, askedMs)]).toEqual([true, false]);
    nowMs += 3000;
    busy.endIteration();
    expect([busy.announce(second, BRIEF_NOTICE_MS), busy.isWaiting(second)]).toEqual([true, isQueued]);
  },
);

test('work that outlasts its notice still extends the deadlines at its own node', () => {
  let nowMs = 0;
  const busy = createNotices(() => nowMs);
  busy.announce({} as Driven, 5000);
  nowMs += 11_000;
  busy.endIteration();
  expect(busy.delaysRequests('n1', nowMs + 1)).toBe(true);
});

test('replicas get notices in turn, also if one always asks first and another never returns', () => {
  const busy = createNotices();
  const [eager, gone, other] = [{}, {}, {}] as [Driven, Driven, Driven];
  const iterate = (...replicas: Driven[]) => {
    busy.beginIteration();
    const granted = replicas.map((replica) => busy.announce(replica, BRIEF_NOTICE_MS));
    busy.endIteration();
    return granted.indexOf(true);
  };
  expect(iterate(eager, gone, other)).toBe(0);
  expect(Array.from({ length: 4 }, () => iterate(eager, other))).toEqual([-1, 1, 0, 1]);
});

test('a replica that waits for a notice does not postpone its entries', async () => {
  const { world, leader } = await startCluster();
  const mayPostpone = new Set<boolean | undefined>();
  onTestFinished(
    patchHidden(BusyNotices.prototype, 'announce', (_busy, args, next) => {
      const isGranted = next(args);
      if (isGranted === false) mayPostpone.add((args[0] as Driven).canApplyLater);
      return isGranted;
    }),
  );
  await world.run(leader, ['SADD', 'k', ...MEMBERS]);
  await world.pass(500);
  expect([...mayPostpone]).toEqual([false]);
});

test('long stale reads that follow each other do not starve an entry that needs a notice', async () => {
  const { world, leader } = await startCluster();
  const elements = Array.from({ length: 10_000 }, (_, element) => element);
  await world.run(leader, ['RPUSH', 'list', ...elements]);
  const read = () => world.submit(leader, ['LPOS', 'list', 'none'], { consistency: 'stale' });
  const written = world.submit(leader, ['SADD', 'k', ...MEMBERS]);
  for (let count = 0; count < 40 && written.length === 0; count++) {
    const replies = read();
    await world.until('the read is served', () => replies.length > 0);
  }
  expect(written).toEqual([MEMBERS.length]);
});

test('a brief task does not shorten the recovery from long work', async () => {
  const { world, leader, process, listTerms } = await startCluster();
  const terms = listTerms();
  await world.run(leader, evalWords(SLOW, 'runs'));
  await world.run(leader, ['SADD', 'k', ...MEMBERS]);
  await world.pass(1200);
  process.busyUntilMs = world.scheduler.nowMs + 1400;
  await world.pass(2000);
  expect(listTerms()).toEqual(terms);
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

test('a script that keeps reaching its limit is logged, and gets only quick runs for a minute', async () => {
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
    [/limit$/, /limit again/, /slow script/].map((message) => [fields, expect.stringMatching(message)]),
  );
});

test('a script that is restricted in one bucket keeps its time in another', async () => {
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
    expect(plain(replies.at(-1)![0]!)).toMatch(/no answer in time/);
  },
);

test('a request without a pipeline is dropped too when its caller has left', async () => {
  const { world, follower } = await startCluster();
  const caller = { hasLeft: true };
  for (let count = 0; count < 6; count++) world.submit(follower, evalWords(SLOW, 'runs'), { caller });
  expect(await world.run(follower, evalWords(SLOW, 'awaited'), { caller: { hasLeft: false } })).toBe(1);
  expect(await world.run(follower, ['GET', 'runs'])).toBe('3');
});

test('without descriptors for the watchdog, scripts fail and the writes around them go on', async () => {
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
