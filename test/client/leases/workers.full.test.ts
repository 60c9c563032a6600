/** Queues and their workers in virtual time. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { QuoinError } from '../../../src/base/errors.js';
import { BucketSortedSet } from '../../../src/client/collections/sorted-set.js';
import { JobDeliveries } from '../../../src/client/queues/deliveries.js';
import { countJobs } from '../../../src/client/queues/job-listing.js';
import { type JobAttempt, JobStore } from '../../../src/client/queues/job-store.js';
import { computeJobBackoffMs, parseJobPolicy } from '../../../src/client/queues/options.js';
import { PermanentJobError } from '../../../src/client/queues/permanent-job-error.js';
import type { QueueOptions, RunningJob } from '../../../src/client/queues/types.js';
import { abortableDelay } from '../../../src/client/signals.js';
import { openTimedBucket } from '../../support/fakes/timed-bucket.js';
import { hang, observe, pass, separateTimers, settle, sleep } from '../../support/fakes/virtual-time.js';

separateTimers();

const LEASE_MS = 3000;
const POLL_MS = 250;
const EMPTY = { ready: 0, running: 0, delayed: 0, dead: 0 };
const OUTAGE = new QuoinError('NO_LEADER', 'an election');

type Handler = (job: RunningJob<number>) => unknown;

/** The jobs have the values 0, 1, 2 and so on, which are also their ids. */
async function openQueue(jobCount: number, given: QueueOptions = {}) {
  const { store, bucket, connect, closing } = openTimedBucket();
  const options = { leaseMs: LEASE_MS, ...given };
  const queue = bucket.queue('q', z.number(), options);
  const other = connect();
  const jobs = new JobStore(other, 'q', parseJobPolicy(options));
  // Fake nodes cannot wait.
  vi.spyOn(bucket, 'waitUntilReady').mockImplementation(async ({ name, args }, waitMs, signal) => {
    await abortableDelay(Math.min(waitMs, POLL_MS), signal);
    if (name === 'XREADGROUP') return (await countJobs(jobs)).ready > 0;
    return (await other.stream('queue:q:wake').lastId()) !== String(args.at(-2));
  });
  for (let value = 0; value < jobCount; value++) await queue.add(value, { id: String(value) });
  const started: (RunningJob<number> & { readonly atMs: number })[] = [];
  const errors: unknown[] = [];
  const work = (handler: Handler = () => {}, concurrency = 1) =>
    queue.work(
      (job) => {
        started.push({ ...job, atMs: performance.now() });
        return handler(job);
      },
      {
        concurrency,
        onError: (error) => errors.push(error instanceof QuoinError ? error.code : error.message),
      },
    );
  /** Starts jobs in another process, which never renews their leases. */
  const startElsewhere = async (limit = 1): Promise<JobAttempt[]> => {
    const deliveries = await new JobDeliveries(jobs, undefined).fetch(limit, {
      mustClaim: true,
      isNewFirst: false,
    });
    return await Promise.all(deliveries.map(async (delivery) => (await jobs.start(delivery))!));
  };
  /** Passes the commands with this name through `intercept`. */
  const onCommand = (name: string, intercept: <Reply>(send: () => Promise<Reply>) => Promise<Reply>) =>
    vi
      .spyOn(bucket, 'runCommand')
      .mockImplementation((...args) =>
        args[0].name === name ? intercept(() => other.runCommand(...args)) : other.runCommand(...args),
      );
  const listValues = () => started.map(({ value }) => value);
  return {
    store,
    bucket,
    other,
    closing,
    queue,
    jobs,
    started,
    errors,
    work,
    startElsewhere,
    onCommand,
    listValues,
  };
}

describe('a worker', () => {
  test('runs as many jobs as its concurrency, and takes the next when one has ended', async () => {
    const { queue, started, work } = await openQueue(5);
    work(({ value }) => sleep(100 * (value + 1)), 2);
    await pass(1000);
    expect([started.map(({ atMs }) => atMs), await queue.counts()]).toEqual([[0, 0, 100, 200, 400], EMPTY]);
  });

  test('takes at most twice its concurrency while completions hang, and goes on after them', async () => {
    const { bucket, other, started, work, onCommand } = await openQueue(5);
    onCommand('QUOIN.TAKE-JOBS', () => Promise.reject(new QuoinError('NOT_PERMITTED', 'narrow rights')));
    vi.spyOn(bucket, 'commit').mockImplementation((...args) => sleep(100).then(() => other.commit(...args)));
    work();
    await pass(1000);
    expect(started.map(({ atMs }) => atMs)).toEqual([0, 0, 100, 100, 200]);
  });

  test('wakes for a delayed job when it is due, also for one that is added during a promotion', async () => {
    const { queue, started, work, onCommand } = await openQueue(0, { leaseMs: 60_000 });
    let isAdded = false;
    onCommand('ZRANGE', async (send) => {
      const reply = await send();
      if (!isAdded) await queue.add(0, { delayMs: 1000 });
      isAdded = true;
      return reply;
    });
    work();
    await pass(1000 + 2 * POLL_MS);
    expect(started).toHaveLength(1);
    expect(started[0]!.atMs).toBeGreaterThanOrEqual(1000);
  });

  test('with a long lease keeps its job beside a worker that still has the default', async () => {
    const { other, started, work } = await openQueue(1, { leaseMs: 600_000 });
    work(hang);
    await settle();
    const rival = new JobDeliveries(new JobStore(other, 'q', parseJobPolicy({})), undefined);
    await pass(35_000);
    const claimed = await rival.fetch(1, { mustClaim: true, isNewFirst: false });
    expect([started.length, claimed]).toEqual([1, []]);
  });

  test('notices within a lease that the clock was set past the time of a delayed job', async () => {
    const { queue, started, work } = await openQueue(0);
    await queue.add(0, { delayMs: 3_600_000 });
    work();
    await settle();
    vi.setSystemTime(Date.now() + 3_600_000);
    await pass(LEASE_MS + 2 * POLL_MS);
    expect(started).toHaveLength(1);
  });

  test('doubles the pause before each attempt, and the last failure makes the job dead', async () => {
    const { queue, errors, work } = await openQueue(1, { attempts: 3, backoffMs: 500 });
    const failedAtMs: number[] = [];
    const pausesMs: number[] = [];
    work(() => {
      failedAtMs.push(Date.now());
      void sleep(1).then(async () =>
        pausesMs.push(Number((await queue.get('0'))?.dueAt) - failedAtMs.at(-1)!),
      );
      throw new Error('no');
    });
    await pass(3000);
    expect([pausesMs, errors]).toEqual([
      [500, 1000, Number.NaN],
      ['no', 'no', 'no'],
    ]);
    expect([await queue.get('0'), await queue.counts()]).toMatchObject([
      { state: 'dead', attempts: 3, error: 'no' },
      { ...EMPTY, dead: 1 },
    ]);
  });

  test.each([
    ['NO_LEADER', 100],
    ['CLOSED', 1000],
    ['INTERNAL', 1000],
  ] as const)('reports a take that fails with %s, and tries again after %i ms', async (code, atMs) => {
    const { started, errors, work, onCommand } = await openQueue(1);
    const failures = [new QuoinError(code, 'failed')];
    onCommand('XPENDING', (send) => (failures.length > 0 ? Promise.reject(failures.pop()!) : send()));
    work();
    await pass(1000);
    expect([started, errors]).toMatchObject([[{ atMs }], [code]]);
  });

  test('goes on after its bucket was emptied', async () => {
    const { bucket, queue, listValues, work } = await openQueue(1);
    work();
    await settle();
    await bucket.delete('queue:q:ready');
    await queue.add(1);
    await pass(2000);
    expect(listValues()).toEqual([0, 1]);
  });

  test('takes no job from a bucket that has got a TTL', async () => {
    const { store, started, errors, work } = await openQueue(1);
    store.update('default', { ttlMs: 3_600_000 });
    work();
    await settle();
    expect([started, errors]).toEqual([[], ['NOT_SUPPORTED']]);
  });

  test('is idle only after the jobs that have just become due, or have just lost their lease', async () => {
    const { queue, listValues, work, startElsewhere } = await openQueue(1);
    await startElsewhere();
    await queue.add(1, { delayMs: LEASE_MS });
    const worker = work();
    await settle();
    vi.setSystemTime(Date.now() + LEASE_MS);
    await worker.idle();
    expect(listValues()).toEqual([0, 1]);
  });

  test('with fewer attempts than a waiting job has used makes it dead', async () => {
    const { bucket, jobs, queue, started, work } = await openQueue(1, { attempts: 2 });
    await bucket.set('queue:q:job:0', JSON.stringify({ ...(await jobs.read('0')).job, attempts: 2 }));
    work();
    await settle();
    expect([started, await queue.counts()]).toEqual([[], { ...EMPTY, dead: 1 }]);
  });

  test('is idle only when its running jobs and those that they add have ended', async () => {
    const { queue, work } = await openQueue(1);
    const idle = observe(
      work(({ value }) => sleep(100).then(() => (value === 0 ? queue.add(1) : undefined))).idle(),
    );
    await pass(199);
    expect(idle.outcome).toBe('pending');
    await pass(1);
    expect(idle.outcome).toBeUndefined();
  });
});

describe('a handler that throws PermanentJobError', () => {
  class UnknownAddress extends PermanentJobError {}

  test.each<[string, Handler]>([
    ['itself', () => Promise.reject(new PermanentJobError('no'))],
    ['as a subclass', () => Promise.reject(new UnknownAddress('no'))],
    ['inside complete', ({ complete }) => complete(() => Promise.reject(new PermanentJobError('no')))],
  ])('%s makes its job dead at the first attempt', async (_, handler) => {
    const { queue, errors, work } = await openQueue(1);
    work(handler);
    await pass(3000);
    expect([await queue.get('0'), errors]).toMatchObject([
      { state: 'dead', attempts: 1, error: 'no' },
      ['no'],
    ]);
  });
});

describe('a lease', () => {
  test('that has ended is claimed within half a lease, and counts as an attempt', async () => {
    const { started, work, startElsewhere } = await openQueue(1);
    await startElsewhere();
    await pass(100);
    work();
    await pass(1.5 * LEASE_MS);
    expect(started).toMatchObject([{ attempt: 2, atMs: LEASE_MS + 100 }]);
  });

  test('that has ended for many jobs lets them all run at once', async () => {
    const { started, work, startElsewhere } = await openQueue(3);
    await startElsewhere(3);
    await pass(LEASE_MS);
    work();
    await pass(1);
    expect(started).toHaveLength(3);
  });

  test('of the last attempt makes its job dead when it ends', async () => {
    const { queue, started, work, startElsewhere } = await openQueue(1, { attempts: 1 });
    await startElsewhere();
    await pass(LEASE_MS);
    work();
    await settle();
    expect([started, await queue.counts()]).toEqual([[], { ...EMPTY, dead: 1 }]);
  });

  test('is renewed for each running job', async () => {
    const { work, startElsewhere, started } = await openQueue(2);
    work(hang, 2);
    await pass(1.5 * LEASE_MS);
    vi.setSystemTime(Date.now() + 0.7 * LEASE_MS);
    expect([await startElsewhere(), started.map(({ signal }) => signal.aborted)]).toEqual([
      [],
      [false, false],
    ]);
  });

  test('that has ended while its worker was cut off aborts the handler once another has the job', async () => {
    const { started, work, startElsewhere, onCommand } = await openQueue(1);
    onCommand('XCLAIM', hang);
    work(hang);
    await pass(LEASE_MS);
    await startElsewhere();
    await pass(LEASE_MS / 3);
    expect(started[0]!.signal.reason).toMatchObject({ code: 'LOCK_LOST' });
  });

  test('is not renewed by a former attempt that still hangs in its completion', async () => {
    const { started, work, startElsewhere, bucket } = await openQueue(1);
    work(({ complete }) => complete(hang));
    await settle();
    vi.setSystemTime(Date.now() + LEASE_MS);
    await startElsewhere();
    await pass(LEASE_MS / 3 + 1);
    const commands = vi.spyOn(bucket, 'runCommand');
    await pass(LEASE_MS);
    expect([started.length, commands.mock.calls.filter(([{ name }]) => name === 'XCLAIM')]).toEqual([1, []]);
  });

  test('does not abort a handler that goes on after its own completion', async () => {
    const { started, errors, work } = await openQueue(1);
    work(({ complete }) => complete().then(() => sleep(LEASE_MS)));
    await pass(LEASE_MS);
    expect([started[0]!.signal.aborted, errors]).toEqual([false, []]);
  });

  test('that its own worker claims does not start the job again', async () => {
    const { started, work, errors } = await openQueue(1);
    work(hang, 2);
    await pass(LEASE_MS / 2 - 1);
    vi.setSystemTime(Date.now() + LEASE_MS);
    await pass(LEASE_MS);
    expect([started.length, started[0]!.signal.aborted, errors]).toEqual([1, false, []]);
  });
});

describe('a job that has lost its lease before its last attempt', () => {
  async function openWithSuspects(jobCount: number, suspects: number) {
    const opened = await openQueue(jobCount, { attempts: 2 });
    await opened.startElsewhere(suspects);
    return opened;
  }

  test('runs alone, and after a lease and a half new jobs go first for as long', async () => {
    const { started, work } = await openWithSuspects(7, 3);
    await pass(LEASE_MS);
    work(({ attempt }) => sleep(attempt === 2 ? 2500 : 2000), 2);
    await pass(5 * LEASE_MS);
    expect(started.map(({ value, atMs }) => [value, atMs - LEASE_MS])).toEqual([
      [0, 0],
      [1, 2500],
      [3, 5000],
      [4, 7000],
      [5, 9000],
      [2, 11_000],
      [6, 13_500],
    ]);
  });

  test.each([
    [1, 0.5],
    [2, 100],
    [20, 0.9],
    [20, 5],
    [20, 100],
  ])(
    'advances with concurrency %i beside a backlog of jobs that take %d leases',
    async (concurrency, leases) => {
      const { started, work } = await openWithSuspects(200, 20);
      await pass(LEASE_MS);
      work(({ attempt }) => sleep((attempt === 2 ? 0.2 : leases) * LEASE_MS), concurrency);
      await pass(10 * LEASE_MS);
      expect(started.filter(({ attempt }) => attempt === 2)).toHaveLength(20);
      expect(started.find(({ attempt }) => attempt === 1)!.atMs - LEASE_MS).toBeLessThan(3 * LEASE_MS);
    },
  );

  test.each([
    ['before an ordinary job runs without it', 0, { attempts: 2 }, [0], 'running'],
    ['after an ordinary job waits for it', 1, { attempts: 2 }, [0], 'running'],
    [
      'is an ordinary job if that attempt has never started',
      0,
      { attempts: 2, isStarted: undefined },
      [0, 1],
      'running',
    ],
    ['holds up no other once it has no attempt left', 1, { attempts: 3 }, [0], 'dead'],
  ])('%s', async (_, id, fields, values, state) => {
    const { jobs, bucket, queue, listValues, work, errors, startElsewhere } = await openQueue(2, {
      attempts: 3,
    });
    await startElsewhere(2);
    await bucket.set(
      `queue:q:job:${id}`,
      JSON.stringify({ ...(await jobs.read(String(id))).job, ...fields }),
    );
    await pass(LEASE_MS);
    work(hang, 2);
    await pass(1000);
    expect([listValues(), errors, (await queue.get(String(id)))?.state]).toEqual([values, [], state]);
  });

  test('waits a lease for a long job, and later ones do not wait for that job again', async () => {
    const { started, work } = await openWithSuspects(3, 2);
    work(({ value }) => value === 2 && hang(), 2);
    await pass(2 * LEASE_MS + 1);
    expect(started.map(({ value, atMs }) => [value, atMs])).toEqual([
      [2, 0],
      [0, 2 * LEASE_MS],
      [1, 2 * LEASE_MS],
    ]);
  });

  test('does not start if its worker stops while it waits for other jobs', async () => {
    const { queue, listValues, work } = await openWithSuspects(2, 1);
    const worker = work(() => sleep(LEASE_MS + 1000), 2);
    await pass(LEASE_MS + 500);
    observe(worker.stop());
    await pass(1000);
    expect([listValues(), await queue.get('0')]).toMatchObject([[1], { attempts: 1 }]);
  });
});

describe('stop', () => {
  test('lets a running job complete, takes no other, and leaves no timer', async () => {
    const { queue, work } = await openQueue(2);
    const worker = work(() => sleep(1000));
    await settle();
    const stopping = observe(worker.stop());
    await pass(999);
    expect(stopping.outcome).toBe('pending');
    await pass(1);
    expect([stopping.outcome, await queue.counts(), vi.getTimerCount()]).toEqual([
      undefined,
      { ...EMPTY, ready: 1 },
      0,
    ]);
  });

  test('keeps a pending call of idle from taking another job', async () => {
    const { bucket, queue, started, work, onCommand } = await openQueue(0);
    const worker = work();
    await settle();
    onCommand('ZRANGE', (send) => sleep(100).then(send));
    observe(worker.idle());
    await queue.add(0);
    const lastId = await bucket.stream('queue:q:ready').lastId();
    await worker.stop();
    await pass(100);
    expect([
      started,
      await queue.counts(),
      (await bucket.stream('queue:q:ready').lastId()) === lastId,
    ]).toEqual([[], { ...EMPTY, ready: 1 }, true]);
  });

  test('waits for the job of a take that is in flight', async () => {
    const { queue, work, onCommand } = await openQueue(1);
    onCommand('QUOIN.TAKE-JOBS', (send) => sleep(100).then(send));
    const worker = work(() => sleep(100));
    await settle();
    const stopping = observe(worker.stop().then(() => queue.counts()));
    await pass(300);
    expect(stopping.outcome).toEqual(EMPTY);
  });

  test('returns the job of a take that ends after waitMs, without running it', async () => {
    const { queue, started, work, onCommand } = await openQueue(1);
    onCommand('QUOIN.TAKE-JOBS', (send) => sleep(100).then(send));
    const worker = work(hang);
    await settle();
    const stopping = observe(worker.stop({ waitMs: 0 }).then(() => queue.get('0')));
    await pass(100);
    expect([started, stopping.outcome]).toMatchObject([[], { state: 'ready', attempts: 0 }]);
  });

  test('waits as long as the store keeps taking jobs back', async () => {
    const { bucket, other, queue, errors, work } = await openQueue(3);
    const worker = work(hang, 3);
    await settle();
    let delayMs = 0;
    vi.spyOn(bucket, 'commit').mockImplementation(async (...args) => {
      delayMs += 900;
      await sleep(delayMs);
      return await other.commit(...args);
    });
    const stopping = observe(worker.stop({ waitMs: 0 }).then(() => queue.counts()));
    await pass(3000);
    expect([stopping.outcome, errors]).toEqual([{ ...EMPTY, ready: 3 }, []]);
  });

  test('follows from the end of the store, which aborts the handler and reports nothing', async () => {
    const { closing, started, errors, work } = await openQueue(1);
    work(hang);
    await settle();
    closing.abort();
    await settle();
    expect([started[0]!.signal.aborted, errors, vi.getTimerCount()]).toEqual([true, [], 0]);
    expect(() => work()).toThrow();
  });
});

describe('timeoutMs', () => {
  test('does not count the time that a completion takes after the handler has returned', async () => {
    const { queue, started, errors, work, onCommand } = await openQueue(1, { timeoutMs: 100 });
    onCommand('QUOIN.TAKE-JOBS', (send) => sleep(200).then(send));
    work();
    await pass(1000);
    expect([started[0]!.signal.aborted, errors, await queue.counts()]).toEqual([false, [], EMPTY]);
  });

  test('does not abort the signal of a handler that has completed its job in time', async () => {
    const { started, work } = await openQueue(1, { timeoutMs: 100 });
    work(({ complete }) => complete());
    await pass(200);
    expect(started[0]!.signal.aborted).toBe(false);
  });

  test('keeps a late callback of complete from running, although the failure is not recorded yet', async () => {
    const { bucket, work } = await openQueue(1, { timeoutMs: 100 });
    vi.spyOn(bucket, 'commit').mockImplementationOnce(hang);
    const callback = vi.fn();
    work(({ complete }) => sleep(200).then(() => complete(callback)));
    await pass(300);
    expect(callback).not.toHaveBeenCalled();
  });

  test('of a schema fails the attempt, and does not make the job dead as invalid', async () => {
    const { bucket, queue } = await openQueue(1);
    bucket.queue('q', z.number().refine(hang), { timeoutMs: 100 }).work(() => {}, { onError() {} });
    await pass(100);
    expect(await queue.get('0')).toMatchObject({ state: 'delayed', attempts: 1 });
  });
});

describe('the keys of a queue', () => {
  test('get a job of another schema back five seconds later with whenInvalid', async () => {
    const { bucket, queue } = await openQueue(1);
    bucket.queue('q', z.string(), { whenInvalid: 'wait' }).work(() => {}, { onError() {} });
    await settle();
    expect(await queue.get('0')).toMatchObject({ attempts: 0, dueAt: new Date(Date.now() + 5000) });
  });

  test('let a completion add a job with its own id', async () => {
    const { queue, jobs, startElsewhere } = await openQueue(1);
    const [attempt] = await startElsewhere();
    await jobs.complete(attempt!, (tx) => tx.queue(queue).add(7, { id: '0' }));
    expect([await queue.get('0'), await queue.counts()]).toMatchObject([
      { value: 7, state: 'ready' },
      { ...EMPTY, ready: 1 },
    ]);
  });

  test('hold a job in one collection after each change of its state', async () => {
    const { queue, jobs, startElsewhere } = await openQueue(2);
    for (const attempt of await startElsewhere(2)) await jobs.markDead(attempt, { error: 'no' });
    await queue.add(2, { id: 'late', delayMs: 1000 });
    await queue.add(3, { id: 'due', delayMs: 1000 });
    expect([
      await queue.retry('0'),
      await queue.delete('1'),
      await queue.delete('late'),
      await queue.delete('late'),
    ]).toEqual([true, true, true, false]);
    await pass(1000);
    await jobs.promote([Buffer.from('due')]);
    await jobs.promote([Buffer.from('due')]);
    expect([await queue.get('0'), await queue.counts()]).toMatchObject([
      { attempts: 0 },
      { ...EMPTY, ready: 2 },
    ]);
  });

  test('keep a job delayed that is promoted too early', async () => {
    const { queue, jobs } = await openQueue(0);
    await queue.add(0, { id: 'a', delayMs: 1000 });
    await jobs.promote([Buffer.from('a')]);
    expect(await queue.counts()).toEqual({ ...EMPTY, delayed: 1 });
  });

  test('promote jobs one by one if together they are too large, and report other errors', async () => {
    const { other, queue, jobs } = await openQueue(0);
    for (const id of 'ab') await queue.add(0, { id, delayMs: 1 });
    await pass(1);
    const ids = [Buffer.from('a'), Buffer.from('b')];
    vi.spyOn(other, 'commit')
      .mockRejectedValueOnce(OUTAGE)
      .mockRejectedValueOnce(new QuoinError('REQUEST_TOO_LARGE', 'too large'));
    await expect(jobs.promote(ids)).rejects.toBe(OUTAGE);
    await jobs.promote(ids);
    expect(await queue.counts()).toEqual({ ...EMPTY, ready: 2 });
  });

  test('do not count as corrupt or empty during an outage', async () => {
    const { bucket, other, queue, onCommand } = await openQueue(1);
    vi.spyOn(bucket.transport, 'call')
      .mockRejectedValueOnce(OUTAGE)
      .mockRejectedValueOnce(new QuoinError('VALUE_DAMAGED', 'damaged'));
    onCommand('XPENDING', () => Promise.reject(OUTAGE));
    for (const call of [() => queue.get('0'), () => queue.retry('0'), () => queue.counts()])
      await expect(call()).rejects.toThrow();
    expect(await other.stream('queue:q:ready').length()).toBe(1);
  });

  test('list each dead job once, even if the loop retries it and it dies again', async () => {
    const { queue, jobs, startElsewhere } = await openQueue(4);

    const paging = vi.spyOn(BucketSortedSet.prototype, 'entries').mockImplementationOnce(function (
      this: BucketSortedSet<unknown>,
      options,
    ) {
      return this.entries({ ...options, pageSize: 2 });
    });
    onTestFinished(() => paging.mockRestore());
    const killAll = async (limit: number) => {
      for (const attempt of await startElsewhere(limit)) await jobs.markDead(attempt, { error: 'no' });
    };
    await killAll(4);
    await pass(1);
    const ids: string[] = [];
    for await (const { id } of queue.dead()) {
      if (ids.push(id) > 1) continue;
      await queue.retry(id);
      await killAll(1);
      await queue.retry('1');
    }
    expect(ids).toEqual(['0', '2', '3']);
  });

  test('take no job in a bucket with a TTL, however often it is added', async () => {
    const { store, queue } = await openQueue(0);
    store.update('default', { ttlMs: 3_600_000 });
    for (const value of [0, 1]) await expect(queue.add(value)).rejects.toThrow('time to live');
  });

  test('take no fencing token for a single job of a transaction', async () => {
    const { bucket, queue } = await openQueue(0);
    await expect(bucket.transaction((tx) => tx.queue(queue).add(0, { token: 1 }))).rejects.toThrow(
      'pass the token',
    );
  });
});

test('a queue has five attempts and a lease of 30 s by default, and its backoff ends at an hour', () => {
  const policy = parseJobPolicy(undefined);
  expect(policy).toMatchObject({ attempts: 5, leaseMs: 30_000, whenInvalid: 'wait' });
  expect([1, 2, 5000].map((attempt) => computeJobBackoffMs(policy, attempt))).toEqual([
    1000, 2000, 3_600_000,
  ]);
  expect([0, 7_200_000].map((backoffMs) => computeJobBackoffMs({ ...policy, backoffMs }, 5000))).toEqual([
    0, 7_200_000,
  ]);
});
