/** The guarantees of a bucket handle, over every transport. */
import * as fc from 'fast-check';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { computeSlot } from '../../src/base/slots.js';
import type { Bucket, EntriesOptions } from '../../src/client/bucket/bucket.js';
import type { Request } from '../../src/replication/request.js';
import { type OpenWay, openWay, WAYS } from '../support/bucket-ways.js';

const rejection = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    () => {
      throw new Error('it succeeded');
    },
    (error: unknown) => error,
  );

async function collect<T>(keys: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const key of keys) found.push(key);
  return found;
}

describe.each(WAYS)('a bucket over %s', (way) => {
  let open: OpenWay;
  let bucket: Bucket;
  let requests: () => Request[];

  beforeAll(async () => {
    open = await openWay(way);
    open.nodes[0]!.store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
    requests = () => open.nodes.flatMap((node) => node.requests);
  });
  afterAll(() => open.close());

  beforeEach(() => {
    bucket = open.bucket();
    open.nodes[0]!.store.keyspace().clear();
    for (const node of open.nodes) {
      node.recording = true;
      node.requests.length = 0;
    }
  });

  test('returns the value and version of a key until it is deleted', async () => {
    expect(await bucket.get('greeting')).toBeUndefined();
    const version = await bucket.set('greeting', 'hëllo');
    expect(await bucket.getText('greeting')).toBe('hëllo');
    const entry = await bucket.getEntry('greeting');
    expect(entry).toEqual({ value: Buffer.from('hëllo'), version, expiresAt: undefined });
    expect(await bucket.delete('greeting')).toBe(true);
    expect(await bucket.delete('greeting')).toBe(false);
    expect(await bucket.getEntry('greeting')).toBeUndefined();
  });

  test('lets a replica answer within maxStalenessMs, except in an eventual bucket', async () => {
    await bucket.set('key', 'value');
    expect(await bucket.getText('key', { maxStalenessMs: 500 })).toBe('value');
    expect(requests().map(({ consistency }) => consistency)).toContainEqual({ maxStalenessMs: 500 });
    expect(await rejection(open.bucket('eventual').get('key', { maxStalenessMs: 500 }))).toMatchObject({
      code: 'WRONG_ARGUMENTS',
    });
  });

  test('compareAndSet writes only if the version matches', async () => {
    const first = await bucket.compareAndSet('key', 'absent', 'one');
    expect(first).toBeTypeOf('number');
    expect(await bucket.compareAndSet('key', 'absent', 'two')).toBeUndefined();
    const second = await bucket.compareAndSet('key', first ?? 0, 'two');
    expect(second).toBeGreaterThan(first ?? 0);
    expect(await bucket.compareAndSet('key', first ?? 0, 'three')).toBeUndefined();
    expect(await bucket.getText('key')).toBe('two');
  });

  test('sets a TTL with millisecond precision', async () => {
    const now = 1_800_000_000_123;
    const { store } = open.nodes[0]!;
    store.nowMs = () => now;
    await bucket.set('brief', 'x', { ttlMs: 90_001 });
    await bucket.set('endless', 'x', { ttlMs: Number.POSITIVE_INFINITY });
    expect((await bucket.getEntry('brief'))?.expiresAt).toEqual(new Date(now + 90_001));
    expect((await bucket.getEntry('endless'))?.expiresAt).toBeUndefined();
    store.nowMs = () => Date.now();
  });

  test('sends r and w only if the call sets them, and rejects values above n', async () => {
    const eventual = open.bucket('eventual');
    for (const [call, quorum] of [
      [() => eventual.set('key', 'value', { w: 3, ttlMs: 60_000 }), { r: undefined, w: 3 }],
      [() => eventual.get('key', { r: 1 }), { r: 1, w: undefined }],
      [() => eventual.getText('key', { r: 2 }), { r: 2, w: undefined }],
      [() => eventual.getEntry('key', { r: 3 }), { r: 3, w: undefined }],
      [() => eventual.delete('key', { w: 1 }), { r: undefined, w: 1 }],
      [() => eventual.set('key', 'value'), undefined],
    ] as const) {
      await call();
      expect(requests().map((request) => request.quorum)).toEqual([quorum]);
      for (const node of open.nodes) node.requests.length = 0;
    }
    for (const call of [() => eventual.get('key', { r: 4 }), () => eventual.set('key', 'x', { w: 4 })])
      expect(await rejection(call())).toMatchObject({
        code: 'WRONG_ARGUMENTS',
        message: expect.stringContaining('from 1 to 3'),
      });
  });

  test('rejects r and w in a linearizable bucket', async () => {
    for (const call of [
      () => bucket.get('key', { r: 1 }),
      () => bucket.set('key', 'x', { w: 1 }),
      () => bucket.delete('key', { w: 1 }),
      () => bucket.compareAndSet('key', 'absent', 'x', { w: 1 } as never),
    ])
      expect(await rejection(call())).toMatchObject({
        code: 'WRONG_ARGUMENTS',
        message: expect.stringContaining("'default' is one of raft"),
      });
    expect(requests()).toEqual([]);
  });

  test('round-trips binary keys and values', async () => {
    await fc.assert(
      fc.property(
        fc.uint8Array({ minLength: 1, maxLength: 40 }),
        fc.uint8Array({ maxLength: 40 }),
        async (key, value) => {
          await bucket.set(key, value);
          expect(await bucket.get(key)).toEqual(Buffer.from(value));
          expect(await collect(bucket.scanBytes({ prefix: key }))).toContainEqual(Buffer.from(key));
          expect(await bucket.delete(key)).toBe(true);
        },
      ),
      { seed: 11, numRuns: 15 },
    );
  });

  test.each(['', '.', '..', 'a/../b', '/', '%2e', '?', '#', ' ', 'ключ'])(
    'round-trips the key %j',
    async (key) => {
      await bucket.set(key, 'here');
      expect(await collect(bucket.scan())).toEqual([key]);
      expect(await bucket.getText(key)).toBe('here');
      expect([await bucket.delete(key), await bucket.get(key)]).toEqual([true, undefined]);
    },
  );

  test.each([65_535, 65_536, 65_537, 1_000_000])('round-trips a value of %i bytes', async (size) => {
    const value = Buffer.alloc(size, 'quoin');
    const version = await bucket.set('large', value);
    expect((await bucket.get('large'))?.equals(value)).toBe(true);
    const entry = await bucket.getEntry('large');
    expect([entry?.version, entry?.value.equals(value)]).toEqual([version, true]);
  });

  test('copies key and value at the call, so the caller may reuse its buffers', async () => {
    const key = Buffer.from('key');
    const value = Buffer.from('before');
    const writing = bucket.set(key, value);
    value.fill('x');
    key.fill('x');
    await writing;
    expect(await bucket.getText('key')).toBe('before');
  });

  test('scans page by page with a text or binary prefix', async () => {
    const keys = Array.from({ length: 25 }, (_, index) => `user:${index}`);
    await Promise.all([...keys, 'other'].map((key) => bucket.set(key, '')));
    const found = await collect(bucket.scan({ prefix: 'user:', pageSize: 4 }));
    expect([...new Set(found)].sort()).toEqual([...keys].sort());
    expect(await collect(bucket.scan({ prefix: Buffer.from('other') }))).toEqual(['other']);
  });

  test('fetches no further page after a break from a scan', async () => {
    await Promise.all(Array.from({ length: 30 }, (_, index) => bucket.set(`key:${index}`, '')));
    for (const node of open.nodes) node.requests.length = 0;
    for await (const key of bucket.scan({ pageSize: 1 })) {
      expect(key).toContain('key:');
      break;
    }
    expect(requests()).toHaveLength(1);
  });

  test('entries yields a half-open key range in order', async () => {
    const keys = Array.from({ length: 40 }, (_, index) => `key:${index}`).sort();
    await Promise.all([...keys, 'other'].map((key) => bucket.set(key, `value of ${key}`)));
    const version = await bucket.set('key:7', 'new');
    const keysOf = async (options: EntriesOptions) =>
      (await collect(bucket.entries(options))).map(({ key }) => key);

    expect(await keysOf({})).toEqual([...keys, 'other']);
    expect(await keysOf({ prefix: 'key:', pageSize: 7, reverse: true })).toEqual(keys.toReversed());
    expect(await keysOf({ from: 'key:2', to: 'key:3' })).toEqual(
      keys.filter((key) => key >= 'key:2' && key < 'key:3'),
    );
    expect(await keysOf({ from: 'key:30', limit: 5, pageSize: 2 })).toEqual(
      keys.filter((key) => key >= 'key:30').slice(0, 5),
    );
    expect(await collect(bucket.entries({ prefix: 'key:7' }))).toEqual([
      { key: 'key:7', keyBytes: Buffer.from('key:7'), value: Buffer.from('new'), version },
    ]);
    const [first] = await collect(bucket.entries({ limit: 1, keysOnly: true }));
    expect(first).toMatchObject({ key: 'key:0', value: Buffer.alloc(0), version: expect.any(Number) });
  });

  test('entries yields binary and maximum-length keys in order, also in reverse', async () => {
    const long = (last: string): Buffer => Buffer.from(`m${'x'.repeat(65_534)}${last}`);
    const keys = [Buffer.from([0]), Buffer.from([0, 255]), long('a'), long('b'), Buffer.from([255, 255])];
    await Promise.all(keys.map((key) => bucket.set(key, key.subarray(0, 3))));
    for (const reverse of [false, true]) {
      const found = await collect(bucket.entries({ pageSize: 1, reverse }));
      expect(found.map(({ keyBytes }) => keyBytes.length)).toEqual(
        (reverse ? keys.toReversed() : keys).map(({ length }) => length),
      );
      for (const { keyBytes, value } of found) expect(value).toEqual(keyBytes.subarray(0, 3));
    }
  });

  test('fails with UNKNOWN_BUCKET if the bucket does not exist', async () => {
    const nowhere = open.bucket('nowhere');
    for (const call of [() => nowhere.get('key'), () => nowhere.set('key', ''), () => nowhere.delete('key')])
      expect(await rejection(call())).toMatchObject({
        name: 'QuoinError',
        code: 'UNKNOWN_BUCKET',
        message: "no bucket 'nowhere'",
        definite: true,
      });
  });

  test('is empty after it is dropped and created again', async () => {
    const { store } = open.nodes[0]!;
    const specification = { name: 'passing', replication: 'raft', engine: 'memory', ttlMs: 0 } as const;
    store.create(specification);
    const passing = open.bucket('passing');
    await passing.set('key', 'first');
    store.drop('passing');
    expect(await rejection(passing.get('key'))).toMatchObject({ code: 'UNKNOWN_BUCKET' });
    store.create(specification);
    expect(await passing.get('key')).toBeUndefined();
    store.drop('passing');
  });

  test('accepts a key of 65,536 bytes, and rejects a longer one', async () => {
    expect(await rejection(bucket.get('k'.repeat(65_537)))).toMatchObject({ code: 'KEY_TOO_LARGE' });
    await bucket.set('k'.repeat(65_536), 'v');
  });

  test('matches the replies of 300 concurrent calls to their requests', async () => {
    const keys = Array.from({ length: 300 }, (_, index) => `key:${index}`);
    await Promise.all(keys.map((key) => bucket.set(key, key)));
    expect(await Promise.all(keys.map((key) => bucket.getText(key)))).toEqual(keys);
  });

  test.each<readonly [string, () => Promise<unknown>]>([
    ['a key that is not bytes', () => bucket.get(7 as never)],
    ['a value that is not bytes', () => bucket.set('key', undefined as never)],
    ['half a millisecond', () => bucket.set('key', 'value', { ttlMs: 0.5 })],
    ['a negative time to live', () => bucket.set('key', 'value', { ttlMs: -1 })],
    ['a read of no replica', () => bucket.get('key', { r: 0 })],
    ['a write of half a replica', () => bucket.set('key', 'value', { w: 1.5 })],
    ['a delete of too many replicas to count', () => bucket.delete('key', { w: 1e300 })],
    ['replicas that are text', () => bucket.get('key', { r: '1' as never })],
    ['a version that no key has', () => bucket.compareAndSet('key', 0, 'value')],
    ['a page of nothing', () => collect(bucket.scan({ pageSize: 0 }))],
    ['a limit of nothing', () => collect(bucket.entries({ limit: 0 }))],
    ['a page without end', () => collect(bucket.scan({ pageSize: 1e9 }))],
  ])('rejects %s before anything is sent', async (_what, call) => {
    expect(await rejection(call())).toMatchObject({ code: 'WRONG_ARGUMENTS' });
    expect(requests()).toEqual([]);
  });
});

test.each(['the Redis protocol', 'a proxy'] as const)('over %s each call goes to the leader', async (way) => {
  const open = await openWay(way);
  const { nodes } = open;
  for (const key of ['a', 'b', 'c', 'd', '{a}e']) {
    await open.bucket().set(key, key);
    const { leader } = nodes[0]!.data.locate(computeSlot(Buffer.from(key)));
    expect(nodes.filter(({ requests }) => requests.length > 0).map(({ id }) => id)).toEqual([leader]);
    for (const node of nodes) node.requests.length = 0;
  }
  await open.close();
});
