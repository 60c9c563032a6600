/**
 * Queues through deploys, crashes and hangs. A worker "crashes" by closing its own client. Such a client has the real clock, so it
 * renews no lease while the test advances the store's.
 */
import * as fc from 'fast-check';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import type { StructureBucket } from '../../../src/client/transactions/structures.js';
import type { Bucket, JobQueue, QueueOptions, QueueWorker, RunningJob } from '../../../src/index.js';
import type { TestStore } from '../../../src/testing/index.js';
import { collect } from '../../client/transactions/setup.js';
import { effort } from '../../support/effort.js';
import { connect } from '../../support/processes/applications.js';
import { createTestStore } from '../../support/processes/built-testing.js';
import { beforeAllWithReleasedClient } from '../../support/released-client.js';

const LEASE_MS = 1_800_000;
const DEADLINE = { timeout: 120_000, interval: 10 };
const QUIET = { onError: () => undefined };
const EMPTY = { ready: 0, running: 0, delayed: 0, dead: 0 };
const hang = (): Promise<never> => new Promise(() => {});

const connectReleased = beforeAllWithReleasedClient();
let store: TestStore;
beforeAll(async () => {
  store = await createTestStore();
});
beforeEach(() => store.reset());
afterAll(() => store.close());

function openClient(open = connect) {
  const client = open({ nodes: [store.url] });
  onTestFinished(() => client.close());
  return client;
}

const openNumbers = (options?: QueueOptions, bucket = store.bucket()): JobQueue<number> =>
  bucket.queue('q', z.number(), { leaseMs: LEASE_MS, ...options });

async function passLease(): Promise<void> {
  for (let step = 0; step < 3; step++) await store.clock.advance(LEASE_MS / 3 + 1000);
}

test.each(['thread', 'network'])('get and counts show each state over the %s', async (way) => {
  const queue = openNumbers({ attempts: 1 }, way === 'thread' ? store.bucket() : openClient().bucket());
  expect([await queue.counts(), await queue.get('a')]).toEqual([EMPTY, undefined]);
  await queue.add(0, { id: 'dead', delayMs: -5 });
  await queue.add(1, { id: 'running' });
  await queue.add(2, { id: 'ready', delayMs: -0.5 });
  await queue.add(3, { id: 'delayed', delayMs: LEASE_MS + 0.5 });
  await expect(queue.add(4, { delayMs: Number.NaN })).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
  expect(await queue.counts()).toEqual({ ...EMPTY, ready: 3, delayed: 1 });
  const handler = vi.fn(hang).mockRejectedValueOnce({ message: 'declined', code: 'card' });
  queue.work(handler, QUIET);
  await expect.poll(() => handler.mock.calls.length, DEADLINE).toBe(2);
  expect(await queue.counts()).toEqual({ ready: 1, running: 1, delayed: 1, dead: 1 });
  expect(await Promise.all(['dead', 'running', 'ready', 'delayed'].map((id) => queue.get(id)))).toMatchObject(
    [
      { state: 'dead', value: 0, attempts: 1, error: 'declined', details: 'declined (code: card)' },
      { state: 'running', value: 1, attempts: 1 },
      { state: 'ready', value: 2, attempts: 0 },
      { state: 'delayed', value: 3, dueAt: expect.any(Date) },
    ],
  );
  const released = openNumbers({}, openClient(connectReleased).bucket());
  expect(await collect(released.dead())).toMatchObject([{ error: 'declined' }]);
});

test('a job that fails its schema keeps its attempts, unless whenInvalid is dead', async () => {
  const emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => emitWarning.mockRestore());
  const queue = store.bucket().queue('q', z.string());
  for (const id of ['a', 'b']) await queue.add('text', { id });
  const worker = openNumbers({ attempts: 1 }).work(hang);
  await worker.idle();
  await worker.stop();
  expect(await queue.get('a')).toMatchObject({ attempts: 0, value: 'text' });
  expect(emitWarning.mock.calls).toEqual([
    [expect.stringContaining('waits for a newer worker'), 'QuoinWarning'],
  ]);
  await store.clock.advance(5000);
  await openNumbers({ whenInvalid: 'dead' }).work(hang, QUIET).idle();
  expect((await queue.get('a'))?.error).toContain("whenInvalid: 'wait'");
});

describe('after a lost lease', () => {
  /** Runs a worker until it has started this many jobs. With a free slot, its last request could take a later job. */
  async function crashWith(jobs: number, attempts: number): Promise<void> {
    const client = openClient();
    const handler = vi.fn(hang);
    openNumbers({ attempts }, client.bucket()).work(handler, { ...QUIET, concurrency: jobs });
    await expect.poll(() => handler.mock.calls.length, DEADLINE).toBe(jobs);
    client.close();
  }

  test.each([2, 5])(
    'a job that crashes its workers is the only one to become dead, with %i attempts',
    async (attempts) => {
      const queue = openNumbers({ attempts });
      for (let value = 0; value < 10; value++) await queue.add(value);
      for (let attempt = 1; attempt <= attempts + 1; attempt++) {
        if (attempt < Math.min(attempts, 3)) await crashWith(10, attempts);
        else {
          const client = openClient();
          const bucket = client.bucket();
          const worker = openNumbers({ attempts }, bucket).work(
            ({ value, complete }) => (value === 4 ? client.close() : complete((tx) => tx.increment('done'))),
            { ...QUIET, concurrency: 10 },
          );
          await worker.idle().catch(() => undefined);
        }
        await passLease();
      }
      expect(await collect(queue.dead())).toMatchObject([{ value: 4, attempts }]);
      expect(await store.bucket().getText('done')).toBe('9');
    },
  );

  test('a lost job waits one lease for a hung job, and then blocks new jobs for one more', async () => {
    const queue = openNumbers({ attempts: 2 });
    await queue.add(0, { id: 'suspect' });
    await crashWith(1, 2);
    await queue.add(1);
    const started: number[] = [];
    queue.work(({ value }) => started.push(value) && hang(), { concurrency: 10 });
    await expect.poll(() => started, DEADLINE).toEqual([1]);
    await store.clock.advance(0.51 * LEASE_MS);
    await store.clock.advance(0.51 * LEASE_MS);
    await queue.add(2);
    expect([started, (await queue.get('suspect'))?.attempts]).toEqual([[1], 1]);
    await passLease();
    await expect.poll(() => started, DEADLINE).toEqual([1, 0]);
    await passLease();
    await expect.poll(() => started, DEADLINE).toEqual([1, 0, 2]);
  });

  test('a lost job that hangs delays the other lost jobs by two leases', async () => {
    const queue = openNumbers({ attempts: 2 });
    for (let value = 0; value < 5; value++) await queue.add(value);
    await crashWith(5, 2);
    await passLease();
    const started: number[] = [];
    queue.work(({ value }) => started.push(value) === 1 && hang(), { concurrency: 2 });
    await expect.poll(() => started, DEADLINE).toEqual([0]);
    await passLease();
    await passLease();
    await expect.poll(() => started, DEADLINE).toEqual([0, 1, 2, 3, 4]);
  });
});

describe('timeoutMs', () => {
  test.each<[string, (job: RunningJob<number>) => unknown]>([
    ['handler', hang],
    ['callback of complete', ({ complete }) => complete(hang)],
  ])('fails an attempt whose %s hangs, and frees its slot', async (_, first) => {
    const queue = openNumbers({ attempts: 1, timeoutMs: 600_000 });
    for (const value of [1, 2]) await queue.add(value);
    const handler = vi.fn<typeof first>().mockImplementationOnce(first);
    const worker = queue.work(handler, QUIET);
    await expect.poll(() => handler.mock.calls.length, DEADLINE).toBe(1);
    await store.clock.advance(600_000);
    await worker.idle();
    const [job] = handler.mock.calls[0]!;
    expect(job.signal.reason).toMatchObject({ code: 'TIMEOUT' });
    await expect(job.complete()).rejects.toMatchObject({ code: 'LOCK_LOST' });
    expect(await collect(queue.dead())).toMatchObject([
      { value: 1, error: expect.stringContaining('timeoutMs') },
    ]);
    expect(await queue.counts()).toEqual({ ...EMPTY, dead: 1 });
  });

  test('lets a commit in flight complete the job', async () => {
    const bucket = openClient().bucket() as StructureBucket;
    const queue = openNumbers({ attempts: 1, timeoutMs: 1 }, bucket);
    await queue.add(1);
    const { transport } = bucket;
    const onError = vi.fn();
    const handler = ({ complete, signal }: RunningJob<number>) => {
      vi.spyOn(transport, 'commit').mockImplementationOnce(async (...args) => {
        await expect.poll(() => signal.aborted, DEADLINE).toBe(true);
        return await transport.commit(...args);
      });
      return complete((tx) => tx.set('done', '1'));
    };
    await queue.work(handler, { onError }).idle();
    expect([await queue.counts(), await bucket.getText('done'), onError.mock.calls]).toEqual([
      EMPTY,
      '1',
      [],
    ]);
  });
});

test('stop returns although the store never responds', async () => {
  const bucket = openClient().bucket() as StructureBucket;
  const queue = openNumbers({}, bucket);
  await queue.add(1);
  const handler = vi.fn<(job: RunningJob<number>) => unknown>(hang);
  const worker = queue.work(handler, QUIET);
  await expect.poll(() => handler.mock.calls.length, DEADLINE).toBe(1);
  vi.spyOn(bucket.transport, 'call').mockImplementation(hang);
  await worker.stop({ waitMs: 0.5 });
  expect(handler.mock.calls[0]![0].signal.aborted).toBe(true);
});

describe('a model of rolling deploys', () => {
  /** Each deploy adds one of these kinds of jobs, in a drawn order. */
  const KINDS = [
    { schema: z.object({ to: z.string().default('ada') }), input: {}, output: { to: 'ada' } },
    { schema: z.number().transform((euros) => Math.round(euros * 100)), input: 19.99, output: 1999 },
    {
      schema: z.looseObject({ a: z.object({ b: z.int().default(1) }) }),
      input: { a: {}, c: 2 },
      output: { a: { b: 1 }, c: 2 },
    },
    { schema: z.union([z.null(), z.coerce.date()]), input: 0, output: new Date(0) },
  ];
  const NEWEST = KINDS.length - 1;
  const code = { deploy: fc.nat(NEWEST), isReleased: fc.boolean() };
  const jobs = fc.record({
    ...code,
    delayMs: fc.constantFrom(0, 0, 20),
    first: fc.constantFrom('works', 'works', 'throws', 'hangs'),
  });
  const rounds = fc.record({
    started: fc.record({ ...code, concurrency: fc.integer({ min: 1, max: 4 }) }),
    added: fc.array(jobs, { minLength: 2, maxLength: 6 }),
    event: fc.constantFrom('none', 'stop', 'crash', 'pause'),
  });
  const deploys = [
    fc.shuffledSubarray(KINDS, { minLength: KINDS.length }),
    fc.array(rounds, { minLength: 3, maxLength: 6 }),
  ] as const;

  test('each job commits once with its value, and only an outdated worker that does not wait makes one dead', async () => {
    const property = fc.property(...deploys, async (kinds, plan) => {
      await store.reset();
      const openQueue = (
        bucket: Bucket,
        deploy: number,
        isReleased: boolean,
      ): JobQueue<unknown, { data: unknown }> => {
        const known = kinds
          .slice(0, deploy + 1)
          .map(({ schema }, kind) => z.object({ kind: z.literal(kind), data: schema }));
        const options = { attempts: 20, backoffMs: 0, leaseMs: LEASE_MS };
        return bucket.queue('q', z.union(known), isReleased ? options : { ...options, whenInvalid: 'wait' });
      };
      const expected: string[] = [];
      const firstRuns = new Map<string, string>();
      const rejectedByReleased = new Set<unknown>();
      const handler = async ({ id, value, complete }: RunningJob<{ data: unknown }>): Promise<void> => {
        const first = firstRuns.get(id);
        firstRuns.delete(id);
        if (first === 'throws') throw new Error('the first run fails');
        await (first === 'hangs'
          ? hang()
          : complete((tx) => tx.list('done').push(JSON.stringify([id, value.data]))));
      };
      const producer = openClient(connectReleased);
      const processes: { readonly worker: QueueWorker; readonly client: typeof producer }[] = [];
      const endOldest = async (isGraceful: boolean): Promise<void> => {
        const { worker, client } = processes.shift()!;
        if (isGraceful) await worker.stop({ waitMs: 0 });
        client.close();
      };
      try {
        for (const { started, added, event } of plan) {
          const client = openClient(started.isReleased ? connectReleased : connect);
          await client.bucket().has('done');
          const worker = openQueue(client.bucket(), started.deploy, started.isReleased).work(handler, {
            concurrency: started.concurrency,
            onError: (error, id) => started.isReleased && 'raw' in error && rejectedByReleased.add(id),
          });
          processes.push({ worker, client });
          for (const { deploy, isReleased, delayMs, first } of added) {
            const [id, { input, output }] = [String(expected.length), kinds[deploy]!];
            expected.push(JSON.stringify([id, output]));
            firstRuns.set(id, first);
            const queue = openQueue(isReleased ? producer.bucket() : store.bucket(), deploy, isReleased);
            await queue.add({ kind: deploy, data: input }, { id, delayMs });
          }
          if (event === 'pause') await passLease();
          else if (event !== 'none') await endOldest(event === 'stop');
        }
      } finally {
        while (processes.length > 0) await endOldest(true);
        producer.close();
      }
      firstRuns.clear();
      const queue = openQueue(store.bucket(), NEWEST, false);
      const worker = queue.work(handler, { ...QUIET, concurrency: 4 });
      const dead: string[] = [];
      // A request of a closed client may still arrive, so one pass does not suffice.
      const drain = async () => {
        await passLease();
        for await (const { id } of queue.dead()) if (await queue.retry(id)) dead.push(id);
        await worker.idle();
        return await collect(store.bucket().scan({ prefix: 'queue:q:job:' }));
      };
      await expect.poll(drain, DEADLINE).toEqual([]);
      expect(dead.filter((id) => !rejectedByReleased.has(id))).toEqual([]);
      expect((await store.bucket().list('done').slice()).sort()).toEqual(expected.sort());
      expect(await queue.counts()).toEqual(EMPTY);
    });
    await fc.assert(property, { numRuns: effort(30, 4), endOnFailure: true });
  });
});
