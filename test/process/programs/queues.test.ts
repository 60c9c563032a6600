/** Queues, and the watch of a table. They need nodes that can wait, so they run on a test store. */
import {
  afterAll,
  beforeAll,
  beforeEach,
  describe,
  expect,
  expectTypeOf,
  onTestFinished,
  test,
  vi,
} from 'vitest';
import { z } from 'zod';
import type { StructureBucket } from '../../../src/client/transactions/structures.js';
import type { Bucket, JobQueue, RunningJob } from '../../../src/index.js';
import type { TestStore } from '../../../src/testing/index.js';
import { collect } from '../../client/transactions/setup.js';
import { variants } from '../../support/effort.js';
import { connect } from '../../support/processes/applications.js';
import { createTestCluster, createTestStore } from '../../support/processes/built-testing.js';

const MINUTE_MS = 60_000;
const DEADLINE = { timeout: 120_000 };
const QUIET = { onError: () => undefined };

let store: TestStore;
beforeAll(async () => {
  store = await createTestStore({
    buckets: [
      { name: 'expiring', keys: 'together', ttl: '1h' },
      { name: 'by-mencius', keys: 'together', replication: 'mencius' },
      { name: 'by-primary', keys: 'together', replication: 'primary' },
      { name: 'evicting', keys: 'together', engine: 'memory', maxIdle: '1h' },
    ],
  });
});
beforeEach(() => store.reset());
afterAll(() => store.close());

function connectBucket(url: string): (name?: string) => Bucket {
  const client = connect({ nodes: [url] });
  onTestFinished(() => client.close());
  return (name) => client.bucket(name);
}

/** Starts a worker whose handler never ends, and waits for its first job. */
async function startHanging<Value>(queue: JobQueue<Value>) {
  let started: (job: RunningJob<Value>) => void;
  const starting = new Promise<RunningJob<Value>>((resolve) => {
    started = resolve;
  });
  const worker = queue.work((job) => new Promise(() => started(job)), QUIET);
  return { worker, job: await starting };
}

describe.each([
  ['thread', 'default'],
  ['network', 'default'],
  ['thread', 'by-mencius'],
  ['thread', 'by-primary'],
])('over the %s, in the bucket %s', (way, usual) => {
  const open = (name = usual): Bucket =>
    way === 'thread' ? store.bucket(name) : connectBucket(store.url)(name);

  test('a job exists only if its transaction commits, and is deduplicated by id', async () => {
    const bucket = open();
    const queue = bucket.queue('q', z.number());
    const failing = bucket.transaction(async (tx) => {
      await tx.queue(queue).add(1);
      // @ts-expect-error The queue has numbers.
      await tx.queue(queue).add('two');
    });
    await expect(failing).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
    const ids = await bucket.transaction((tx) =>
      Promise.all([3, 4].map((value) => tx.queue(queue).add(value, { id: 'a', replace: false }))),
    );
    expect([...ids, await queue.add(3, { id: 'a' })]).toEqual(['a', undefined, undefined]);
    await queue.delete((await queue.add(6))!);
    const values: number[] = [];
    const worker = queue.work(({ value }) => {
      expectTypeOf(value).toEqualTypeOf<number>();
      values.push(value);
    });
    await worker.idle();
    await worker.stop();
    expect(values).toEqual([3]);
    const keys = (await collect(bucket.scan())).sort();
    expect([keys, await bucket.stream('queue:q:ready').length()]).toEqual([
      ['queue:q:lease', 'queue:q:ready'],
      0,
    ]);
  });

  test('waiting workers share new and delayed jobs', async () => {
    const bucket = open();
    const queue = bucket.queue('q', z.number(), { leaseMs: 60 * MINUTE_MS });
    const handler = vi.fn(({ complete }: RunningJob<number>) => complete((tx) => tx.increment('done')));
    const workers = [1, 3].map((concurrency) => queue.work(handler, { concurrency }));
    await Promise.all(workers.map((worker) => worker.idle()));
    await Promise.all(
      Array.from({ length: 12 }, (_, value) => queue.add(value, { delayMs: (value % 3) * 100 })),
    );
    await expect.poll(() => bucket.getText('done'), DEADLINE).toBe('12');
    await Promise.all(workers.map((worker) => worker.stop()));
    expect(handler).toHaveBeenCalledTimes(12);
  });

  test('stop releases an unfinished job, whose old attempt cannot complete', async () => {
    const queue = open().queue('q', z.number(), { attempts: 1 });
    await queue.add(1);
    const first = await startHanging(queue);
    await first.worker.stop({ waitMs: 0 });
    const second = await startHanging(queue);
    expect([first.job.signal.aborted, second.job.attempt]).toEqual([true, 1]);
    await expect(first.job.complete()).rejects.toMatchObject({ code: 'LOCK_LOST' });
    await second.worker.stop({ waitMs: 0 });
  });

  test('a bucket with a TTL or eviction is rejected for queues', async () => {
    await expect(open('expiring').queue('q', z.number()).add(1)).rejects.toThrow('time to live');
    await expect(open('evicting').queue('q', z.number()).add(1)).rejects.toThrow('evicts');
  });

  test('watching a table yields rows, and no index entries', async () => {
    const table = open().table('t', z.object({ id: z.number() }), { key: ['id'], unique: { byId: ['id'] } });
    const changes = table.watch();
    await changes.ready();
    await table.set({ id: 7 });
    await table.delete(7);
    expect((await changes.next()).value).toMatchObject({ type: 'put', key: 7, value: { id: 7 } });
    expect((await changes.next()).value).toMatchObject({ type: 'delete', key: 7 });
    await changes.return?.();
  });
});

test('delay and backoff follow the test clock, and a dead job can be retried', async () => {
  const queue = store.bucket().queue('q', z.number(), { attempts: 3, backoffMs: 10 * MINUTE_MS });
  const handler = vi.fn().mockRejectedValue(new Error('no mail server'));
  const worker = queue.work(handler, QUIET);
  await queue.add(1, { id: 'a', delayMs: 20 * MINUTE_MS });
  for (const calls of [0, 1, 2, 2, 3, 3]) {
    await store.clock.advance(10 * MINUTE_MS);
    await worker.idle();
    expect(handler).toHaveBeenCalledTimes(calls);
  }
  expect(await collect(queue.dead())).toEqual([
    { id: 'a', value: 1, raw: '1', attempts: 3, error: 'no mail server' },
  ]);
  handler.mockResolvedValue(undefined);
  expect([await queue.retry('a'), await queue.retry('a')]).toEqual([true, false]);
  await worker.idle();
  expect([handler.mock.calls.length, await collect(queue.dead())]).toEqual([4, []]);
});

test('an invalid job is dead at once, and a failed completion fails its attempt even if not awaited', async () => {
  await store.bucket().queue('q', z.string()).add('text', { id: 'a' });
  const queue = store.bucket().queue('q', z.number(), { attempts: 2, backoffMs: 0, whenInvalid: 'dead' });
  await queue.add(1, { id: 'b' });
  await queue.work(({ complete }) => void complete(() => Promise.reject(new Error('no'))), QUIET).idle();
  expect(await collect(queue.dead())).toMatchObject([
    { id: 'a', value: undefined, attempts: 1 },
    { id: 'b', attempts: 2 },
  ]);
});

test.each([
  [2, '1', 0],
  [1, undefined, 1],
])(
  'the job of an unresponsive worker is reclaimed after its lease, with %i attempts',
  async (attempts, effects, dead) => {
    const options = { attempts, leaseMs: 30 * MINUTE_MS };
    const queue = store.bucket().queue('q', z.number(), options);
    await queue.add(1);
    // A client over the network has the real clock, so it misses its renewals as if it were paused.
    const { job } = await startHanging(connectBucket(store.url)().queue('q', z.number(), options));
    const worker = queue.work(({ complete }) => complete((tx) => tx.increment('effects')));
    await store.clock.advance(31 * MINUTE_MS);
    await worker.idle();
    await expect(job.complete((tx) => tx.increment('effects'))).rejects.toMatchObject({ code: 'LOCK_LOST' });
    expect(await store.bucket().getText('effects')).toBe(effects);
    expect(await collect(queue.dead())).toHaveLength(dead);
  },
);

test('a worker that was paused before its start leaves the job to its successor', async () => {
  const options = { attempts: 1, leaseMs: 30 * MINUTE_MS };
  const queue = store.bucket().queue('q', z.string(), options);
  // A smaller job would be started by its take.
  await queue.add('x'.repeat(100_000));
  const bucket = connectBucket(store.url)() as StructureBucket;
  const paused = bucket.queue('q', z.string(), options).work(() => undefined);
  const { transport } = bucket;
  const resume = await new Promise<() => void>((onPause) => {
    const call = transport.call.bind(transport);
    const spy = vi.spyOn(transport, 'call').mockImplementation(async (...args) => {
      // A worker first looks for ordered jobs, which is not the start of one.
      if (String(args[1]).endsWith(':ready')) return await call(...args);
      spy.mockRestore();
      await new Promise<void>((resolve) => onPause(resolve));
      return await call(...args);
    });
  });
  await store.clock.advance(31 * MINUTE_MS);
  const { job } = await startHanging(queue);
  resume();
  await paused.stop();
  expect(await collect(queue.dead())).toEqual([]);
  await job.complete();
});

test('a worker that was paused after its claim leaves the last attempt to its successor', async () => {
  const options = { attempts: 2, leaseMs: 30 * MINUTE_MS };
  const queue = store.bucket().queue('q', z.number(), options);
  await queue.add(1);
  await startHanging(connectBucket(store.url)().queue('q', z.number(), options));
  await store.clock.advance(31 * MINUTE_MS);
  const bucket = connectBucket(store.url)() as StructureBucket;
  const paused = bucket.queue('q', z.number(), options).work(() => undefined);
  const runCommand = bucket.runCommand.bind(bucket);
  const resume = await new Promise<() => void>((onPause) => {
    vi.spyOn(bucket, 'runCommand').mockImplementation(async (...args) => {
      const reply = await runCommand(...args);
      if (args[0].name.endsWith('CLAIM')) await new Promise<void>((resolve) => onPause(resolve));
      return reply;
    });
  });
  await store.clock.advance(31 * MINUTE_MS);
  const { job } = await startHanging(queue);
  resume();
  await paused.stop();
  expect(await collect(queue.dead())).toEqual([]);
  await job.complete();
});

test.each([0, MINUTE_MS])(
  'corrupt jobs with a delay of %i ms become dead, and block no other job',
  async (delayMs) => {
    const bucket = store.bucket();
    const queue = bucket.queue('q', z.number());
    const corrupt = ['', 'null', '{', '{"state":"delayed"}'];
    for (const [at, raw] of corrupt.entries()) {
      const key = `queue:q:job:${await queue.add(0, { id: `${at}`, delayMs })}`;
      await bucket.delete(key);
      await (raw === '' ? bucket.list(key).push('a') : bucket.set(key, raw));
    }
    await queue.add(1, { delayMs });
    await queue.add(2, { id: 'later', delayMs: 60 * MINUTE_MS });
    for (const member of ['later', Buffer.of(255)])
      await bucket.sortedSet('queue:q:delayed').bytes().add(member, 0);
    await store.clock.advance(MINUTE_MS);
    const values: number[] = [];
    await queue.work(({ value }) => values.push(value)).idle();
    const dead = await collect(queue.dead());
    expect([values, dead.map(({ raw }) => raw).sort()]).toEqual([[1], corrupt]);
    for (const { id } of dead) await queue.delete(id);
    expect(await collect(bucket.scan({ prefix: 'queue:q:job:' }))).toEqual(['queue:q:job:later']);
  },
);

test('index entries expire with a row that one transaction sets and updates in a bucket with a TTL', async () => {
  const bucket = store.bucket('expiring');
  const table = bucket.table('t', z.object({ id: z.int(), age: z.int() }), {
    key: ['id'],
    indexes: { byAge: ['age'] },
  });
  await bucket.transaction(async (tx) => {
    for (const [id, options] of [{}, { ttlMs: MINUTE_MS }, { ttlMs: Number.POSITIVE_INFINITY }].entries()) {
      await tx.table(table).set({ id, age: 1 }, options);
      await tx.table(table).update(id, () => ({ id, age: 2 }));
    }
  });
  await store.clock.advance(61 * MINUTE_MS);
  expect(await collect(bucket.scan({ prefix: 'table:t:index:' }))).toHaveLength(1);
  expect(await collect(table.index('byAge').entries())).toMatchObject([{ value: { id: 2 } }]);
});

test('without onError, each failure of a job is a warning', async () => {
  const emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => emitWarning.mockRestore());
  const queue = store.bucket().queue('q', z.number(), { attempts: 2, backoffMs: 0 });
  await queue.add(1, { id: 'a' });
  await queue.work(() => Promise.reject(new Error('no'))).idle();
  expect(emitWarning.mock.calls).toEqual(Array(2).fill(["queue 'q', job 'a': no", 'QuoinWarning']));
});

test('a worker keeps the lease of a long job, until the job is deleted or the store is reset', async () => {
  const queue = store.bucket().queue('q', z.number(), { leaseMs: 30 * MINUTE_MS });
  await queue.add(1);
  await queue.add(2);
  const [first, second] = [await startHanging(queue), await startHanging(queue)];
  const handler = vi.fn();
  const other = queue.work(handler);
  await queue.delete(first.job.id);
  for (let step = 0; step < 5; step++) await store.clock.advance(10 * MINUTE_MS);
  await other.idle();
  expect([first.job.signal.aborted, second.job.signal.aborted]).toEqual([true, false]);
  await store.reset();
  await queue.add(3);
  await other.idle();
  expect([second.job.signal.aborted, handler.mock.calls]).toEqual([true, []]);
});

test.each(variants(['raft', 'mencius', 'primary'] as const))(
  'with %s each effect commits once when a node is killed, and replicas check ranges alike',
  async (replication) => {
    const name = replication === 'raft' ? 'default' : 'shop';
    const cluster = await createTestCluster({ buckets: [{ name, replication, keys: 'together' }] });
    onTestFinished(() => cluster.close());
    const bucket = cluster.bucket(name);
    const queue = bucket.queue('q', z.number(), { attempts: 100, leaseMs: 1000, backoffMs: 0 });
    const values = Array.from({ length: 10 }, (_, value) => value);
    await Promise.all(values.map((value) => queue.add(value)));
    const leader = await cluster.leader();
    queue.work(
      async ({ value, attempt, complete }) => {
        if (value === 5 && attempt === 1) await cluster.kill(leader);
        await complete(async (tx) => {
          const earlier = await collect(tx.entries({ prefix: 'effect:' }));
          tx.set(`effect:${earlier.length}`, String(value));
        });
      },
      { ...QUIET, concurrency: 3 },
    );
    await expect.poll(() => collect(bucket.scan({ prefix: 'queue:q:job:' })), DEADLINE).toEqual([]);
    const effects = await collect(bucket.json().entries({ prefix: 'effect:' }));
    expect(effects.map(({ value }) => value).sort()).toEqual(values);
  },
);
