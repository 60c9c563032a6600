/** Queues with `orderedBy`, and jobs that wait for a retry. They need nodes that can wait, so they run on a test store. */
import { once } from 'node:events';
import {
  afterAll,
  beforeAll,
  beforeEach,
  describe,
  expect,
  expectTypeOf,
  onTestFinished,
  test,
} from 'vitest';
import { z } from 'zod';
import { listQueues, readDeadJobPage, readJobPage } from '../../../src/client/inspection/queues.js';
import {
  type Bucket,
  type JobQueue,
  type QueueOptions,
  RetryJobError,
  type RunningJob,
} from '../../../src/index.js';
import type { TestStore } from '../../../src/testing/index.js';
import { quoin } from '../../cli/memory-io.js';
import { collect } from '../../client/transactions/setup.js';
import { connect } from '../../support/processes/applications.js';
import { createTestStore } from '../../support/processes/built-testing.js';
import { beforeAllWithReleasedClient } from '../../support/released-client.js';

const HOUR_MS = 3_600_000;
const DEADLINE = { timeout: 120_000, interval: 10 };
const QUIET = { onError: () => undefined };
const EMPTY = { ready: 0, running: 0, delayed: 0, dead: 0, blocked: 0 };
const Event = z.object({ user: z.string().toLowerCase(), note: z.string().optional() });
type Event = z.infer<typeof Event>;
type Handler = (job: RunningJob<Event>) => unknown;

const connectReleased = beforeAllWithReleasedClient();
let store: TestStore;
beforeAll(async () => {
  store = await createTestStore();
});
beforeEach(() => store.reset());
afterAll(() => store.close());

function connectBucket(open = connect): Bucket {
  const client = open({ nodes: [store.url] });
  onTestFinished(() => client.close());
  return client.bucket();
}

const openPlain = (bucket = store.bucket(), options?: QueueOptions) => bucket.queue('q', Event, options);
const openOrdered = (bucket = store.bucket(), options?: QueueOptions) =>
  bucket.queue('q', Event, { ...options, orderedBy: 'user' });
const listIds = async (jobs: AsyncIterable<{ id: string }>) => (await collect(jobs)).map(({ id }) => id);

/** The first letter of an id is the job's key. */
async function addJobs(queue: JobQueue<Event>, ids: string): Promise<void> {
  for (const id of ids.split(' ')) await queue.add({ user: id[0]! }, { id });
}

/** Runs all jobs that are due, and returns their ids in the order of their starts. */
async function runJobs(queue: JobQueue<Event>, handler: Handler = () => {}): Promise<string[]> {
  const started: string[] = [];
  await using worker = queue.work((job) => started.push(job.id) && handler(job), {
    ...QUIET,
    concurrency: 5,
  });
  await worker.idle();
  return started;
}

const failJobs =
  (...ids: string[]): Handler =>
  ({ id }) =>
    ids.includes(id) ? Promise.reject(new Error('no mailbox')) : undefined;

describe('ordered jobs', () => {
  test('of one key run one at a time in the order of their commits, beside those of other keys', async () => {
    const [here, there] = [store.bucket(), connectBucket()];
    const running = new Set<string>();
    const overlaps: string[] = [];
    const handle: Handler = async ({ id, value: { user }, complete }) => {
      if (running.has(user)) overlaps.push(id);
      running.add(user);
      await here.get('pause');
      running.delete(user);
      await complete((tx) => tx.list(`done:${user}`).push(id));
    };
    await addJobs(openOrdered(), 'z1');
    const hang: Handler = (job) => (job.id === 'z1' ? once(job.signal, 'abort') : handle(job));
    const workers = [here, there].map((bucket) => openOrdered(bucket).work(hang, { concurrency: 4 }));
    onTestFinished(async () => void (await Promise.all(workers.map((worker) => worker.stop({ waitMs: 0 })))));
    const add = (_: unknown, at: number) => {
      const [bucket, user] = [at % 2 === 0 ? here : there, 'abc'[at % 3]!];
      return bucket.transaction(async (tx) => {
        for (const name of [user, user.toUpperCase()])
          tx.list(`added:${user}`).push((await tx.queue(openOrdered(bucket)).add({ user: name }))!);
      });
    };
    await Promise.all(Array.from({ length: 30 }, add));
    await expect.poll(() => openOrdered().counts(), DEADLINE).toEqual({ ...EMPTY, running: 1 });
    const readLists = (name: string) =>
      Promise.all([...'abc'].map((user) => here.list(`${name}:${user}`).slice()));
    expect([await readLists('done'), overlaps]).toEqual([await readLists('added'), []]);
  });

  test('wait behind a retry and behind a dead job, until that is retried or deleted', async () => {
    const queue = openOrdered(store.bucket(), { attempts: 2, backoffMs: HOUR_MS });
    await addJobs(queue, 'a3 a2 a1 b1 b2 c1');
    expect(await runJobs(queue, failJobs('a3', 'b1'))).toEqual(['a3', 'b1', 'c1']);
    expect(await queue.counts()).toEqual({ ...EMPTY, delayed: 2, blocked: 3 });
    await store.clock.advance(HOUR_MS + 1000);
    await runJobs(queue, failJobs('a3', 'b1'));
    expect(await queue.counts()).toEqual({ ...EMPTY, dead: 2, blocked: 3 });
    expect((await listIds(queue.jobs({ state: 'blocked' }))).filter((id) => id !== 'b2')).toEqual([
      'a2',
      'a1',
    ]);
    expect(await queue.get('a2')).toMatchObject({ state: 'blocked', attempts: 0 });
    expect([await queue.retry('a2'), await queue.retry('a3'), await queue.delete('b1')]).toEqual([
      false,
      true,
      true,
    ]);
    expect(await runJobs(queue)).toEqual(['a3', 'b2', 'a2', 'a1']);
    expect(await collect(store.bucket().scan({ prefix: 'queue:q:ordered:' }))).toEqual([
      'queue:q:ordered:ready',
    ]);
  });

  test('keep their position when they are replaced, unless their key changes', async () => {
    const queue = openOrdered();
    await addJobs(queue, 'a1 a2 a3 a4 a5 a6 b1');
    await store.bucket().transaction(async (tx) => {
      const jobs = tx.queue(queue);
      for (const id of ['a1', 'a3']) await jobs.add({ user: 'a', note: 'new' }, { id, replace: true });
      await jobs.add({ user: 'a' }, { id: 'b1', replace: true });
      for (const id of ['a2', 'a6']) await jobs.delete(id);
      await jobs.add({ user: 'a' }, { id: 'a2' });
    });
    const notes: unknown[] = [];
    const handle: Handler = ({ id, value, complete }) =>
      complete(async (tx) => {
        notes.push(value.note);
        if (id === 'a4' && value.note === undefined)
          await tx.queue(queue).add({ user: 'a', note: 'again' }, { id });
      });
    expect(await runJobs(queue, handle)).toEqual(['a1', 'a3', 'a4', 'a5', 'b1', 'a2', 'a4']);
    expect(notes.filter(Boolean)).toEqual(['new', 'new', 'again']);
  });

  test('go on after the crash of a worker, which the list of queues shows', async () => {
    const options = { leaseMs: HOUR_MS / 2 };
    const client = connect({ nodes: [store.url] });
    await addJobs(openOrdered(), 'a1 a2');
    openOrdered(client.bucket(), options).work(() => new Promise(() => {}), QUIET);
    await expect.poll(() => openOrdered().counts(), DEADLINE).toEqual({ ...EMPTY, running: 1, blocked: 1 });
    const inspect = async () => (await listQueues(store.bucket())).items;
    expect(await inspect()).toMatchObject([{ expiredLeases: 0, oldestDueMs: 0, problems: [] }]);
    client.close();
    for (let step = 0; step < 4; step++) await store.clock.advance(HOUR_MS / 6);
    expect(await inspect()).toMatchObject([{ expiredLeases: 1, problems: ['stalled', 'expired leases'] }]);
    expect((await quoin(['queue', 'list'], { QUOIN_URL: store.url })).out).toMatch(
      /\nq +0 +1 +0 +1 +0 +1\d min[^\n]* 1 +0 +stalled, expired leases\n/,
    );
    expect(await runJobs(openOrdered(store.bucket(), options))).toEqual(['a1', 'a2']);
  });

  test('are not held back by a job whose key other code has deleted', async () => {
    const queue = openOrdered(store.bucket(), { attempts: 1 });
    await addJobs(queue, 'a1 a2 a3 b1 b2');
    await store.bucket().delete('queue:q:ordered:job:a2');
    expect((await runJobs(queue, failJobs('b1'))).sort()).toEqual(['a1', 'a3', 'b1']);
    await store.bucket().delete('queue:q:ordered:job:b1');
    await openPlain().delete('b1');
    expect([await runJobs(queue), await queue.counts()]).toEqual([['b2'], EMPTY]);
  });

  test('need a key, and take no delay', async () => {
    const bucket = store.bucket();
    const invalid = { code: 'WRONG_ARGUMENTS' };
    await expect(openOrdered().add({ user: 'a' }, { delayMs: 1 })).rejects.toMatchObject(invalid);
    // @ts-expect-error: A job may lack this field.
    const optional = bucket.queue('q', Event, { orderedBy: 'note' });
    await expect(optional.add({ user: 'a' })).rejects.toThrow("is ordered by 'note'");
    // @ts-expect-error: The option takes one field.
    expect(() => bucket.queue('q', Event, { orderedBy: ['user'] })).toThrow('the name of one field');
    expectTypeOf<QueueOptions<Event>['orderedBy']>().toEqualTypeOf<'user' | undefined>();
    expect(await collect(bucket.scan())).toEqual([]);
  });
});

describe('while orderedBy is turned on or off', () => {
  test.each(['thread', 'network'])(
    'a waiting worker over the %s runs the jobs of the other kind',
    async (way) => {
      const bucket = way === 'thread' ? store.bucket() : connectBucket();
      for (const [openWorker, openProducer] of [
        [openPlain, openOrdered],
        [openOrdered, openPlain],
      ] as const) {
        const started: string[] = [];
        await using worker = openWorker(bucket, { leaseMs: HOUR_MS }).work(({ id }) => started.push(id));
        await worker.idle();
        await addJobs(openProducer(), 'a1 a2');
        await expect.poll(() => started, DEADLINE).toEqual(['a1', 'a2']);
      }
    },
  );

  test('a backlog of one kind does not starve the other', async () => {
    await addJobs(openPlain(), 'a1 a2 a3 a4');
    await addJobs(openOrdered(), 'b1 c1 d1 e1');
    const started: string[] = [];
    await using worker = openOrdered().work(({ id }) => started.push(id));
    await worker.idle();
    expect(started).toEqual(['b1', 'a1', 'c1', 'a2', 'd1', 'a3', 'e1', 'a4']);
  });

  test.each([
    ['with', openOrdered, openPlain],
    ['without', openPlain, openOrdered],
  ])('ids, get, retry and delete find a job that was added %s it', async (_, openFirst, openSecond) => {
    const [first, second] = [openFirst(), openSecond(store.bucket(), { attempts: 1 })];
    await addJobs(first, 'a1 b1 c1');
    expect(await second.add({ user: 'a' }, { id: 'a1' })).toBeUndefined();
    await expect(second.add({ user: 'z' }, { id: 'a1' })).rejects.toMatchObject({ duplicate: { id: 'a1' } });
    await second.add({ user: 'b', note: 'new' }, { id: 'b1', replace: true });
    expect([await second.delete('c1'), await first.get('b1')]).toMatchObject([
      true,
      { value: { note: 'new' } },
    ]);
    expect((await runJobs(second, failJobs('a1', 'b1'))).sort()).toEqual(['a1', 'b1']);
    expect((await listIds(second.dead())).sort()).toEqual(['a1', 'b1']);
    const page = await readDeadJobPage(store.bucket(), 'q', { limit: 1 });
    const rest = await readDeadJobPage(store.bucket(), 'q', { limit: 1, after: page.next });
    expect([[page, rest].map(({ items }) => items[0]?.id).sort(), rest.next]).toEqual([
      ['a1', 'b1'],
      undefined,
    ]);
    expect([await second.retry('a1'), await first.retry('b1')]).toEqual([true, true]);
    expect(await second.counts()).toMatchObject({ ready: 2, dead: 0 });
  });

  test('a queue that never had the option keeps the size of its transactions', async () => {
    const queue = openPlain();
    const ids = Array.from({ length: 100 }, (_, at) => `a${at}`);
    await store.bucket().transaction(async (tx) => {
      for (let at = 0; at < 9690; at++) tx.set(`k${at}`, '');
      for (const id of ids) await tx.queue(queue).add({ user: 'a' }, { id });
      for (const id of ids) await tx.queue(queue).delete(id);
    });
    expect(await queue.get('a0')).toBeUndefined();
  });

  test('a large transaction finds the first ordered job, which is added during its run', async () => {
    let runs = 0;
    await store.bucket().transaction(async (tx) => {
      for (let at = 0; at < 50; at++) await tx.queue(openPlain()).delete(`a${at}`);
      if (runs++ === 0) await store.bucket().outside(() => addJobs(openOrdered(), 'a49'));
    });
    expect([runs, await openPlain().get('a49')]).toEqual([2, undefined]);
  });

  test('pages of jobs have both kinds', async () => {
    await addJobs(openOrdered(), 'a1 a2 a3 b1');
    await addJobs(openPlain(), 'c1');
    await openPlain().add({ user: 'd' }, { id: 'd1', delayMs: HOUR_MS });
    const ids: string[] = [];
    let after: string | undefined;
    do {
      const page = await readJobPage(store.bucket(), 'q', { limit: 1, after });
      ids.push(...page.items.map(({ id }) => id));
      after = page.next;
    } while (after !== undefined);
    expect(ids).toEqual(['c1', 'a1', 'b1', 'd1', 'a2', 'a3']);
  });

  test('a worker of 0.9 leaves ordered jobs alone, and runs a job that waits for a retry', async () => {
    await addJobs(openPlain(), 'b1');
    await runJobs(openPlain(store.bucket(), { backoffMs: 200 }), failJobs('b1'));
    await addJobs(openOrdered(), 'a1 a2');
    const released = openPlain(connectBucket(connectReleased));
    await expect.poll(() => runJobs(released), DEADLINE).toEqual(['b1']);
    expect(await runJobs(openPlain())).toEqual(['a1', 'a2']);
  });
});

describe('a job that waits for a retry', () => {
  test('has its last error until it starts again', async () => {
    const queue = openPlain(store.bucket(), { backoffMs: HOUR_MS });
    await addJobs(queue, 'a1');
    await runJobs(queue, () => Promise.reject(new Error('no mailbox', { cause: 550 })));
    const details = 'no mailbox; caused by 550';
    expect(await queue.get('a1')).toMatchObject({ state: 'delayed', error: 'no mailbox', details });
    await store.clock.advance(HOUR_MS + 1000);
    const seen: unknown[] = [];
    await runJobs(queue, async ({ id }) => seen.push((await queue.get(id))?.error));
    expect(seen).toEqual([undefined]);
  });

  test('keeps its attempts and its position after a RetryJobError, which is no failure', async () => {
    const queue = openOrdered(store.bucket(), { attempts: 1 });
    await addJobs(queue, 'a1 a2');
    const [runs, errors]: [string[], Error[]] = [[], []];
    await using worker = queue.work(
      ({ id, attempt }) => {
        if (runs.push(`${id} ${attempt}`) < 3) throw new RetryJobError('rate limited', { delayMs: HOUR_MS });
      },
      { onError: (error) => errors.push(error) },
    );
    for (const count of [1, 2]) {
      await worker.idle();
      const job = await queue.get('a1');
      expect([runs.length, job]).toMatchObject([
        count,
        { state: 'delayed', attempts: 0, error: 'rate limited' },
      ]);
      await expect(addJobs(queue, 'a1')).rejects.toThrow('waits for its next attempt');
      await store.clock.advance(HOUR_MS + 1000);
    }
    await worker.idle();
    expect([runs, errors]).toEqual([['a1 1', 'a1 1', 'a1 1', 'a2 1'], []]);
    expect(() => new RetryJobError('no header', { delayMs: Number.NaN })).toThrow('must be a number');
  });
});
