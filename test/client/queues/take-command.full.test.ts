/** The requests that a worker sends for its jobs. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { type ErrorCode, QuoinError } from '../../../src/base/errors.js';
import { abortableDelay } from '../../../src/client/signals.js';
import type { StructureBucket } from '../../../src/client/transactions/structures.js';
import { openWay, type Way } from '../../support/bucket-ways.js';
import { FakeStore } from '../../support/fake-store.js';
import { CLOSED_DEFAULT, userWith } from '../../support/users.js';

const TAKE = 'QUOIN.TAKE-JOBS';
const EMPTY = { ready: 0, running: 0, delayed: 0, dead: 0 };

async function openQueue(way: Way, rules?: string) {
  const store = new FakeStore();
  if (rules !== undefined) store.users = [CLOSED_DEFAULT, userWith('ada', 'secret', rules)];
  const open = await openWay(way, rules === undefined ? {} : { username: 'ada', password: 'secret' }, store);
  onTestFinished(() => open.close());
  const bucket = open.bucket() as StructureBucket;
  // Fake nodes cannot wait.
  vi.spyOn(bucket, 'waitUntilReady').mockImplementation((_, waitMs, signal) =>
    abortableDelay(waitMs, signal).then(() => false),
  );
  for (const node of open.nodes) node.recording = true;
  const queue = bucket.queue('q', z.string(), { leaseMs: 3_600_000, backoffMs: 0 });
  const takeRequests = () =>
    open.nodes.flatMap(({ requests }) => requests.splice(0).map(({ definition }) => definition));
  /** Runs each value as a job, and returns the commands that have reached the store meanwhile. */
  const runJobs = async (values: readonly string[], concurrency: number, onJob?: (value: string) => void) => {
    await bucket.transaction(async (tx) => {
      for (const [at, value] of values.entries()) await tx.queue(queue).add(value, { id: `a${at}` });
    });
    takeRequests();
    const seen: string[] = [];
    const errors: Error[] = [];
    let worker: AsyncDisposable | undefined;
    await new Promise<void>((resolve) => {
      worker = queue.work(
        ({ value }) => {
          onJob?.(value);
          if (seen.push(value) === values.length) resolve();
        },
        { concurrency, onError: (error) => errors.push(error) },
      );
    });
    await worker?.[Symbol.asyncDispose]();
    const commands = takeRequests();
    expect([seen.sort(), await queue.counts()]).toEqual([[...values].sort(), EMPTY]);
    return { commands, errors };
  };
  return { bucket, runJobs };
}

function rejectTakes(bucket: StructureBucket, code: ErrorCode, isRejected: () => boolean): void {
  const runCommand = bucket.runCommand.bind(bucket);
  vi.spyOn(bucket, 'runCommand').mockImplementation(async (...args) => {
    if (args[0].name === TAKE && isRejected()) throw new QuoinError(code, 'the take is rejected');
    return await runCommand(...args);
  });
}

const listNumbers = (length: number): string[] => Array.from({ length }, (_, at) => String(at));

describe.each(['HTTP', 'the Redis protocol', 'an embedded node'] as const)('over %s', (way) => {
  test.each([
    [1, 30],
    [50, 200],
  ])('with a concurrency of %i, one write fetches that many jobs', async (concurrency, jobs) => {
    const { bucket, runJobs } = await openQueue(way);
    // Only a queue's first worker records its lease.
    await bucket.set('queue:q:lease', '3600000');
    const { commands, errors } = await runJobs(listNumbers(jobs), concurrency);
    // The worker also creates its group, completes its last jobs, reads the lease, and looks for delayed, lost and ordered ones.
    expect(commands.filter(({ isWrite }) => isWrite)).toHaveLength(jobs / concurrency + 2);
    expect(commands.filter(({ isWrite }) => !isWrite).length).toBeLessThanOrEqual(7);
    expect(errors).toEqual([]);
  });

  test('a worker that falls back to separate commands runs many jobs concurrently', async () => {
    const { bucket, runJobs } = await openQueue(way);
    rejectTakes(bucket, 'NOT_PERMITTED', () => true);
    expect((await runJobs(listNumbers(100), 50)).errors).toEqual([]);
  });
});

test('jobs that exceed the size of one reply all run', async () => {
  const { runJobs } = await openQueue('an embedded node');
  const values = ['x'.repeat(100_000), ...listNumbers(300).map((value) => value.padEnd(500, 'é'))];
  expect((await runJobs(values, 1000)).errors).toEqual([]);
});

test('a completion whose outcome stays unknown does not run its job again', async () => {
  const { bucket, runJobs } = await openQueue('an embedded node');
  const runCommand = bucket.runCommand.bind(bucket);
  vi.spyOn(bucket, 'runCommand').mockImplementation(async (...args) => {
    const reply = await runCommand(...args);
    if (args[0].name === TAKE && args[0].args.length > 3) throw new QuoinError('OUTCOME_UNKNOWN', 'no reply');
    return reply;
  });
  expect((await runJobs(['a'], 1)).errors[0]).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});

test.each(['NO_DISK_SPACE', 'VALUE_DAMAGED'] as const)(
  'running jobs complete while takes fail with %s',
  async (code) => {
    const { bucket, runJobs } = await openQueue('an embedded node');
    const onJob = vi.fn();
    rejectTakes(bucket, code, () => onJob.mock.calls.length > 0);
    await runJobs(['a', 'b'], 2, onJob);
    expect(onJob).toHaveBeenCalledTimes(2);
  },
);

describe('ACL rules', () => {
  test.each([
    '~queue:q:ready',
    '~queue:q:job:*',
    '~queue:q:ready %R~queue:q:job:*',
    '~queue:q:ready %W~queue:q:job:*',
    '%R~queue:q:ready ~queue:q:job:*',
    ...['get', 'set', 'del', 'xreadgroup', 'xack', 'xdel'].map((name) => `~* -${name}`),
  ])('%s denies QUOIN.TAKE-JOBS', async (rules) => {
    const { bucket } = await openQueue('HTTP', `+@all ${rules}`);
    const args = ['queue:q:ready', '1', '5'].map((arg) => Buffer.from(arg));
    await expect(
      bucket.runCommand({ name: TAKE, key: args[0]!, args, isWrite: true }, undefined),
    ).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  });

  test.each([
    ['~queue:q:*', true],
    ['~queue:q:[rdwo]* ~queue:q:job:a*', false],
  ])('a worker with %s runs its jobs', async (rules, usesCommand) => {
    const { runJobs } = await openQueue('the Redis protocol', `+@all ~? ${rules}`);
    const { commands, errors } = await runJobs(listNumbers(3), 1);
    expect([commands.some(({ name }) => name === 'quoin.take-jobs'), errors]).toEqual([usesCommand, []]);
  });

  test('a plain worker whose user lacks EXISTS runs ordered jobs', async () => {
    const { bucket } = await openQueue('the Redis protocol', '+@all ~? ~queue:q:* -exists');
    const Event = z.object({ user: z.int() });
    await bucket.queue('q', Event, { orderedBy: 'user' }).add({ user: 7 });
    const users: number[] = [];
    await using worker = bucket.queue('q', Event).work(({ value }) => users.push(value.user));
    await worker.idle();
    expect(users).toEqual([7]);
  });

  test('counts need only the commands that count', async () => {
    const { bucket } = await openQueue('the Redis protocol', '+@all ~? ~queue:q:* -exists');
    expect(await bucket.queue('q', z.string()).counts()).toEqual(EMPTY);
  });
});
