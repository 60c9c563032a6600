/** Misspelled options are ignored with one warning each, which suggests the correct name. */
import { afterEach, beforeEach, expect, type MockInstance, test, vi } from 'vitest';
import { BucketHandle } from '../../src/client/bucket/bucket-handle.js';
import { connect } from '../../src/client/index.js';
import { WorkerTransport } from '../../src/embed/worker-transport.js';

let warning: MockInstance<typeof process.emitWarning>;

beforeEach(() => {
  warning = vi.spyOn(process, 'emitWarning').mockReturnValue();
});
afterEach(() => warning.mockRestore());

const warnings = (): readonly unknown[] => warning.mock.calls.map(([message]) => message);

test('connect warns once about an unknown option, and suggests the right name', () => {
  const options = { nodes: ['http://127.0.0.1:1'], timeout: 5 };
  for (let time = 0; time < 2; time++) connect(options).close();
  expect(warnings()).toEqual([
    'connect: the option timeout is unknown and has no effect; did you mean timeoutMs?',
  ]);
});

test('an option of another method causes a warning, except for a held lock and quorums', async () => {
  const bucket = new BucketHandle(
    new WorkerTransport('default', () => Promise.reject(new Error('not sent'))),
  );
  const held = { signal: new AbortController().signal, token: 1 };
  const first = (items: AsyncIterable<unknown>): Promise<unknown> => items[Symbol.asyncIterator]().next();
  await Promise.allSettled([
    bucket.get('key', { ...held, ...{ r: 1, w: 1, ttlMs: undefined } }),
    bucket.hash('key').get('field', held),
    first(bucket.sortedSet('key').entries({ min: 1, limit: 5, reverse: true, pageSize: 2 })),
    first(bucket.scan({ prefix: 'a', ...{ limit: 5 } })),
    bucket.getAndDelete('key', { ...held, ...{ ttlMs: 5 } }),
    bucket.increment('key', 1, { ...held, ...{ expire: 5 } }),
    bucket.set('key', 'value', 5000 as never),
    bucket.transaction(async (tx) => tx.set('key', 'value', { ttlMs: 1, ...{ token: 1 } })),
    bucket.list('key').push('value', { ...held, ...{ maxLength: 5 } }),
    first(bucket.list('key').values({ pageSize: 2, ...{ reverse: true } })),
    bucket.setOf('key').pop({ ...held, ...{ waitMs: 5 } }),
    bucket.elect('name', () => 1, { ttlMs: 1000, ...{ waitMs: 5 } }),
  ]);
  expect(warnings().map(String).sort()).toEqual([
    expect.stringContaining('a bucket: options must be an object; the number'),
    expect.stringContaining('a bucket: the option expire is unknown'),
    'a bucket: the option limit has no effect on scan',
    'a bucket: the option token has no effect on tx.set',
    'a bucket: the option ttlMs has no effect on getAndDelete',
    'a collection: the option maxLength has no effect on RPUSH',
    'a collection: the option reverse has no effect on a loop over a hash, list or set',
    'a collection: the option waitMs has no effect on SPOP',
    'a lock: the option waitMs has no effect on elect',
  ]);
});

test('bucket methods warn about unknown options, and suggest the right name', async () => {
  const bucket = new BucketHandle(new WorkerTransport('default', () => Promise.resolve(1)));
  const { set, keys } = { set: { ttl: 5000, ttlMs: 1 }, keys: { page: 7, prefix: 'a' } };
  await bucket.set('key', 'value', set);
  await bucket.delete('key', { w: 1 });
  await expect(bucket.scan(keys)[Symbol.asyncIterator]().next()).rejects.toThrow();
  expect(warnings()).toEqual([
    'a bucket: the option ttl is unknown and has no effect; did you mean ttlMs?',
    'a bucket: the option page is unknown and has no effect; did you mean pageSize?',
  ]);
});
