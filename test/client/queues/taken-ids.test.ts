/** `add` with an id that another job has. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { JobDeliveries } from '../../../src/client/queues/deliveries.js';
import { JobStore } from '../../../src/client/queues/job-store.js';
import { parseJobPolicy } from '../../../src/client/queues/options.js';
import type { AddJobOptions } from '../../../src/client/queues/producer.js';
import { checkRepeatedJob } from '../../../src/client/queues/taken-ids.js';
import type { StructureBucket } from '../../../src/client/transactions/structures.js';
import { openWay } from '../../support/bucket-ways.js';
import { FakeStore } from '../../support/fake-store.js';

const HOUR_MS = 3_600_000;
const VALUE = { a: 1, b: 2 };
const REJECTION = {
  code: 'CONDITION_FAILED',
  duplicate: { queue: 'q', id: 'job' },
  message: expect.stringMatching(/replace: true.*replace: false/) as unknown,
};

describe.each(['alone', 'in a transaction'])('add %s', (way) => {
  async function openQueue() {
    const open = await openWay('an embedded node', {}, new FakeStore());
    onTestFinished(() => open.close());
    const bucket = open.bucket() as StructureBucket;
    const queue = bucket.queue('q', z.record(z.string(), z.number()));
    const jobs = new JobStore(bucket, 'q', parseJobPolicy({}));
    const deliveries = new JobDeliveries(jobs, undefined);
    const add = (value: Record<string, number>, given?: AddJobOptions) => {
      const options = { id: 'job', ...given };
      return way === 'alone'
        ? queue.add(value, options)
        : bucket.transaction((tx) => tx.queue(queue).add(value, options));
    };
    const start = async () =>
      (await jobs.start((await deliveries.fetch(1, { mustClaim: false, isNewFirst: true }))[0]!))!;
    return { bucket, queue, jobs, add, start };
  }

  test.each([0, HOUR_MS])(
    'keeps an equal job with a delay of %i ms, and rejects another value',
    async (delayMs) => {
      const { queue, add } = await openQueue();
      await add(VALUE, { delayMs });
      expect(await add({ b: 2, a: 1 }, { delayMs })).toBeUndefined();
      await expect(add({ a: 2, b: 1 }, { delayMs })).rejects.toMatchObject(REJECTION);
      expect(await add({ a: 3 }, { replace: false })).toBeUndefined();
      expect(await queue.get('job')).toMatchObject({ value: VALUE });
    },
  );

  test.each([
    [0, HOUR_MS],
    [HOUR_MS, 0],
    [HOUR_MS, 2 * HOUR_MS],
    [2 * HOUR_MS, HOUR_MS],
  ])('rejects an equal value that moves the delay from %i to %i ms', async (first, second) => {
    const { add } = await openQueue();
    await add(VALUE, { delayMs: first });
    await expect(add(VALUE, { delayMs: second })).rejects.toMatchObject(REJECTION);
  });

  test('keeps a job whose delay is computed from the same date', async () => {
    const { queue, add } = await openQueue();
    await add(VALUE, { delayMs: HOUR_MS });
    const { dueAt } = (await queue.get('job'))!;
    expect(await add(VALUE, { delayMs: Number(dueAt) - Date.now() - 1 })).toBeUndefined();
  });

  test.each(['running', 'failed', 'dead'])('rejects an equal value while the job is %s', async (state) => {
    const { queue, jobs, add, start } = await openQueue();
    await add(VALUE);
    const attempt = await start();
    if (state !== 'running') await jobs[state === 'dead' ? 'markDead' : 'fail'](attempt, { error: 'no' });
    await expect(add(VALUE)).rejects.toMatchObject(REJECTION);
    expect(await add(VALUE, { replace: false })).toBeUndefined();
    expect(await queue.get('job')).toMatchObject({ attempts: 1 });
  });

  test('keeps an equal job that waits for a newer worker', async () => {
    const { jobs, add, start } = await openQueue();
    await add(VALUE);
    await jobs.refuse(await start(), HOUR_MS);
    expect(await add(VALUE)).toBeUndefined();
  });

  test('rejects an id whose key holds a collection', async () => {
    const { bucket, add } = await openQueue();
    await bucket.list('queue:q:job:job').push('x');
    await expect(add(VALUE)).rejects.toMatchObject(REJECTION);
  });
});

describe('a value with its fields in another order', () => {
  const check = (earlier: string, raw: string) => () =>
    checkRepeatedJob(
      'q',
      { raw: earlier, attempts: 0, state: 'ready', ticket: '' },
      { id: 'job', raw, delayMs: 0 },
      0,
    );

  test.each(['0.30000000000000004', '1767225600000000', '"1234567890123456789"'])(
    'is equal if it has the long number or id %s',
    (field) => expect(check(`{"a":${field},"b":1}`, `{"b":1,"a":${field}}`)).not.toThrow(),
  );

  test('differs if only the rounding of JSON makes its numbers equal', () => {
    expect(check('{"a":9007199254740992,"b":1}', '{"b":1,"a":9007199254740993}')).toThrow('another value');
  });
});
