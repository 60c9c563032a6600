/** A misspelled option is rejected before anything is sent, with the correct name. A held lock is not a misspelling. */
import { expect, test, vi } from 'vitest';
import { z } from 'zod';
import { BucketHandle } from '../../src/client/bucket/bucket-handle.js';
import { connect, Quoin } from '../../src/client/index.js';
import { WorkerTransport } from '../../src/embed/worker-transport.js';

const HELD = { signal: new AbortController().signal, token: 1 };

function createBucket() {
  const send = vi.fn(() => Promise.reject(new Error('sent')));
  return { send, bucket: new BucketHandle(new WorkerTransport('default', send)) };
}

const first = (items: AsyncIterable<unknown>): Promise<unknown> => items[Symbol.asyncIterator]().next();

test('connect throws for an unknown option, and suggests the right name', () => {
  const options = { nodes: ['http://127.0.0.1:1'], timeout: 5 };
  expect(() => connect(options)).toThrow('connect: the option timeout is unknown; did you mean timeoutMs?');
});

test.each<[string, (bucket: BucketHandle) => Promise<unknown>]>([
  ['ttl is unknown; did you mean ttlMs?', (bucket) => bucket.set('key', 'value', { ...HELD, ...{ ttl: 5 } })],
  ['page is unknown; did you mean pageSize?', (bucket) => first(bucket.scan({ ...HELD, ...{ page: 7 } }))],
  ['time is unknown', (bucket) => bucket.set('key', 'value', { w: 1, ...{ time: 5 } })],
  ['options must be an object, not a number', (bucket) => bucket.set('key', 'value', 5000 as never)],
  ['limit has no effect on scan', (bucket) => first(bucket.scan({ prefix: 'a', ...{ limit: 5 } }))],
  [
    'ttlMs has no effect on getAndDelete',
    (bucket) => bucket.getAndDelete('key', { ...HELD, ...{ ttlMs: 5 } }),
  ],
  [
    'token has no effect on tx.set',
    (bucket) => bucket.transaction(async (tx) => tx.set('key', 'value', { ttlMs: 1, ...{ token: 1 } })),
  ],
  ['maxLength has no effect', (bucket) => bucket.list('key').push('value', { ...HELD, ...{ maxLength: 5 } })],
  [
    'reverse has no effect',
    (bucket) => first(bucket.list('key').values({ pageSize: 2, ...{ reverse: true } })),
  ],
  ['waitMs has no effect on SPOP', (bucket) => bucket.setOf('key').pop({ ...HELD, ...{ waitMs: 5 } })],
  [
    'waitMs has no effect on elect',
    (bucket) => bucket.elect('name', () => 1, { ttlMs: 1000, ...{ waitMs: 5 } }),
  ],
])('a call rejects with "%s", and sends nothing', async (message, call) => {
  const { bucket, send } = createBucket();
  await expect(call(bucket)).rejects.toMatchObject({
    code: 'WRONG_ARGUMENTS',
    message: expect.stringContaining(message),
  });
  expect(send).not.toHaveBeenCalled();
});

test.each([
  ['a held lock', HELD],
  ['the run of a schedule', { ...HELD, time: new Date(0) }],
])('%s is valid as the options of every call that takes a signal', async (_, held) => {
  const { bucket } = createBucket();
  const table = bucket.table('rows', z.object({ id: z.int() }), { key: ['id'] });
  const queue = bucket.queue('jobs', z.string());
  const calls = [
    bucket.get('key', { ...held, ...{ r: 1, w: 1, ttlMs: undefined } }),
    bucket.set('key', 'value', held),
    bucket.hash('key').get('field', held),
    first(bucket.sortedSet('key').entries(held)),
    bucket.transaction((tx) => tx.get('key'), held),
    bucket.lock('inner', () => 1, held),
    table.set({ id: 1 }, held),
    table.page(held),
    table.clear(held),
    table.prepare(held),
    queue.add('job', held),
    queue.counts(held),
    first(queue.jobs(held)),
  ];
  await Promise.all(calls.map((call) => expect(call).rejects.toThrow(/^sent$/)));

  const closed = new Quoin('redis://127.0.0.1:1');
  await closed.close();
  for (const call of [() => closed.publish('news', 'text', held), () => closed.ready(held)])
    await expect(call()).rejects.toMatchObject({ code: 'CLOSED' });
});
