import { expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { LIMITS } from '../../src/base/limits.js';
import { needsSpace } from '../../src/commands/definition.js';
import { estimateReplyBytes } from '../../src/keyspace/reply-size.js';
import { bytes, command, TestMachine, type Word } from '../support/nodes/test-machine.js';

type TakeReply = [outcomes: Buffer, deliveries: Buffer[][], version: number];
const READY = 'queue:q:ready';
const encodeJob = (fields = {}): string =>
  JSON.stringify({ raw: '1', attempts: 0, state: 'ready', ticket: 't', ...fields });

function openQueue(machine = new TestMachine()) {
  machine.run('xgroup', 'create', READY, 'workers', '0', 'MKSTREAM');
  const add = (id: string, job = encodeJob(), ticket = 't'): void => {
    machine.run('set', `queue:q:job:${id}`, job);
    machine.run('xadd', READY, '*', 'id', id, 'ticket', ticket);
  };
  const take = (count: Word, ...completions: Word[]) =>
    machine.run('quoin.take-jobs', READY, count, 2, ...completions) as TakeReply;
  return { machine, add, take };
}

test('only the attempt with the current version completes a job', () => {
  const { machine, add, take } = openQueue();
  for (const id of ['a', 'b', 'c']) add(id);
  const [, deliveries, version] = take(2);
  const started = encodeJob({ attempts: 1, isStarted: true });
  expect([deliveries[0]![3], machine.run('get', 'queue:q:job:a')]).toEqual([bytes(started), bytes(started)]);
  machine.run('set', 'queue:q:job:a', started);
  const [outcomes, next] = take(0, ...deliveries.flatMap(([entryId, id]) => [entryId!, id!, version]));
  expect([String(outcomes), next, machine.run('xlen', READY)]).toEqual(['01', [], 2]);
  expect(['a', 'b'].map((id) => machine.run('exists', `queue:q:job:${id}`))).toEqual([1, 0]);
  expect(machine.run('xpending', READY, 'workers', '-', '+', 9)).toHaveLength(1);
});

test('a job that cannot start is delivered as it is, and holds back no other', () => {
  const { machine, add, take } = openQueue();
  const jobs = [
    '',
    '{',
    ...[{ ticket: 'u' }, { isStarted: true }, { attempts: 2 }, { state: 'delayed', dueMs: 1 }].map((fields) =>
      encodeJob(fields),
    ),
  ];
  for (const [at, job] of jobs.entries()) add(String(at), job);
  machine.run('rpush', 'queue:q:job:list', 'a');
  machine.run('xadd', READY, '*', 'id', 'list');
  add('nested', `{"more":${'['.repeat(20_000)}${']'.repeat(20_000)},${encodeJob().slice(1)}`);
  expect(take(10)[1].map(({ length }) => length)).toEqual([3, 3, 3, 3, 3, 3, 3, 4]);
  expect(jobs.map((_, at) => machine.run('get', `queue:q:job:${at}`))).toEqual(jobs.map(bytes));
});

test.each([LIMITS.maxJobIdBytes, 2000])(
  'with ids of %i bytes, a retry gets the same reply and starts nothing',
  (idBytes) => {
    const { machine, add, take } = openQueue();
    const ticket = 't'.repeat(64);
    for (let at = 0; at <= LIMITS.maxTakenJobs; at++)
      add(String(at).padEnd(idBytes), encodeJob({ raw: 'x'.repeat(1000), ticket }), ticket);
    const completions = Array.from({ length: LIMITS.maxCompletedJobs }, () => ['1-1', 'a', 1]).flat();
    const requestId = { session: 'fedcba9876543210', sequence: 1, acknowledgedBelow: 1 };
    const send = () =>
      machine.write(command('quoin.take-jobs'), [READY, 1000, 2, ...completions].map(bytes), requestId);
    const reply = send();
    expect(estimateReplyBytes(reply)).toBeLessThanOrEqual(LIMITS.maxRememberedReplyBytes);
    expect(send()).toEqual(reply);
    expect(take(1000)[1]).toHaveLength(1);
  },
);

test('a command reads few large jobs, and leaves the rest to the worker', () => {
  const { machine, add, take } = openQueue();
  for (const id of 'abcdef') add(id, encodeJob({ raw: 'x'.repeat(LIMITS.maxReadJobBytes / 4) }));
  add('small');
  const [, deliveries] = take(10);
  expect.soft(deliveries.map(({ length }) => length)).toEqual([3, 3, 3, 3, 3, 3, 3]);
  const completions = deliveries.flatMap(([entryId, id]) => [
    entryId!,
    id!,
    (machine.run('quoin.get', `queue:q:job:${String(id)}`) as [Buffer, number])[1],
  ]);
  expect([String(take(0, ...completions)[0]), machine.run('xlen', READY)]).toEqual(['1111000', 3]);
});

test.each([
  [0, false],
  [1, true],
])('whether a take of %i jobs needs free space is %s', (count, expected) => {
  const args = [READY, count, 2, '1-1', 'a', 1].map(bytes);
  expect(needsSpace(command('quoin.take-jobs'), args, 5)).toBe(expected);
});

test('invalid requests are rejected', () => {
  const { machine, take } = openQueue();
  for (const reply of [
    take(-1),
    take(1, '1-1'),
    take(1, 'x', 'a', 1),
    take(1, '1-1', 'a'.repeat(LIMITS.maxJobIdBytes + 1), 1),
    machine.run('quoin.take-jobs', READY, 1, 'x'),
    machine.run('quoin.take-jobs', 'q', 1, 1),
  ])
    expect(reply).toMatchObject({ code: 'WRONG_ARGUMENTS' });
  expect(machine.run('quoin.take-jobs', 'queue:other:ready', 1, 1)).toMatchObject({
    text: expect.stringContaining('consumer group'),
  });
  expect(openQueue(new TestMachine({ keys: 'spread' })).take(1)).toMatchObject({ code: 'NOT_SUPPORTED' });
});

test('a queue whose consumer group is gone gives an error, and stops no replica', () => {
  const { machine, take } = openQueue();
  machine.run('xgroup', 'destroy', READY, 'workers');
  expect(take(1)).toMatchObject({ text: expect.stringContaining('consumer group') });
});

test('a started job loses the TTL of its key, and is delivered once', () => {
  const { machine, add, take } = openQueue();
  add('a');
  machine.run('pexpire', 'queue:q:job:a', 1000);
  expect([take(5)[1].length, take(5)[1].length, machine.run('pttl', 'queue:q:job:a')]).toEqual([1, 0, -1]);
});

test('a job that fits into the reply only before its start is left to the worker', () => {
  const job = encodeJob({ raw: 'x'.repeat(500) });
  for (let maxBytes = job.length; maxBytes < 2 * job.length; maxBytes += 14) {
    onTestFinished(changeLimits({ maxRememberedReplyBytes: maxBytes }));
    const { add, take } = openQueue();
    add('a', job);
    expect(estimateReplyBytes(take(1))).toBeLessThanOrEqual(maxBytes);
  }
});
