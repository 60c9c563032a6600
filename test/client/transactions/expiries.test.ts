/** A value that is read, changed and written back keeps its expiry or rejects, and a TTL of 0 never means "forever". */
import { setImmediate } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { z } from 'zod';
import type { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import type { Bucket, Transaction } from '../../../src/client/index.js';
import { beforeEachWithBucket, collect } from './setup.js';

type Expiry = { readonly ttlMs?: number; readonly keepTtl?: boolean } | undefined;

const HOUR_MS = 3_600_000;
const NEVER_MS = Number.POSITIVE_INFINITY;
const LOST = { code: 'WRONG_ARGUMENTS', remedy: expect.stringContaining('keepTtl: true') };
const ROW = { id: 'ada', visits: 2 };

describe.each(['an embedded node', 'the Redis protocol', 'HTTP'] as const)('over %s', (way) => {
  let bucket: Bucket;
  const store = beforeEachWithBucket(way, (opened) => {
    bucket = opened;
  });
  const openTable = () => bucket.table('t', z.object({ id: z.string(), visits: z.int() }), { key: ['id'] });
  const readVersion = async () => (await bucket.getEntry('key'))!.version;
  /** Writes a key or a row, and returns the key that holds it. */
  const seed = async (name: string, expiry?: Expiry): Promise<string> => {
    if (name.includes('row')) await openTable().set({ ...ROW, visits: 1 }, expiry);
    else await bucket.set('key', '1', expiry);
    return (await collect(bucket.scan({ prefix: name.includes('row') ? 'table:t:row:' : 'key' })))[0]!;
  };
  const setAfter = (read: (tx: Transaction) => Promise<unknown>) => (expiry: Expiry) =>
    bucket.transaction(async (tx) => {
      await read(tx);
      tx.set('key', '2', expiry);
    });

  describe.each<[string, (expiry: Expiry) => Promise<unknown>]>([
    ['compareAndSet', async (expiry) => bucket.compareAndSet('key', await readVersion(), '2', expiry)],
    [
      'compareAndSet of JSON',
      async (expiry) => bucket.json().compareAndSet('key', await readVersion(), 2, expiry),
    ],
    ['tx.set after get', setAfter((tx) => tx.get('key'))],
    ['tx.set after has', setAfter((tx) => tx.has('key'))],
    ['tx.set after a loop', setAfter((tx) => collect(tx.entries()))],
    ['set of a row', (expiry) => openTable().set(ROW, expiry)],
    ['setMany of rows', (expiry) => openTable().setMany([{ id: 'new', visits: 0 }, ROW], expiry)],
    [
      'set of a row through tx',
      (expiry) => bucket.transaction((tx) => tx.table(openTable()).set(ROW, expiry)),
    ],
  ])('%s', (name, change) => {
    test('rejects without effect if it would remove an expiry, and each remedy works', async () => {
      const key = await seed(name, { ttlMs: HOUR_MS });
      const [before, all] = [await bucket.getEntry(key), await collect(bucket.entries())];
      await expect(change(undefined)).rejects.toMatchObject({ ...LOST, key });
      expect(await collect(bucket.entries())).toEqual(all);

      await change({ keepTtl: true });
      const kept = await bucket.getEntry(key);
      expect([kept?.expiresAt, kept?.value.includes('2')]).toEqual([before?.expiresAt, true]);
      await change({ ttlMs: 2 * HOUR_MS });
      expect((await bucket.getEntry(key))?.expiresAt?.getTime()).toBeGreaterThan(Number(before?.expiresAt));
      await change({ ttlMs: NEVER_MS });
      expect(await bucket.getEntry(key)).toMatchObject({ expiresAt: undefined });
      await change(undefined);
    });

    test("renews the bucket's own TTL without an option", async () => {
      Object.assign(store.buckets.find((found) => found.name === bucket.name)!, { ttlMs: HOUR_MS });
      const key = await seed(name, { ttlMs: HOUR_MS });
      await change(undefined);
      expect((await bucket.getEntry(key))?.value.includes('2')).toBe(true);
    });
  });

  test.each<[string, (tx: Transaction) => Promise<unknown>]>([
    ['does not read the key', async (tx) => tx.set('key', '2')],
    [
      'touches the key afterwards',
      async (tx) => [await tx.get('key'), tx.set('key', '2'), tx.touch('key', 5000)],
    ],
    ['deletes the key first', async (tx) => [await tx.get('key'), tx.delete('key'), tx.set('key', '2')]],
    [
      'has removed the expiry',
      async (tx) => [await tx.get('key'), tx.touch('key', NEVER_MS), tx.set('key', '2')],
    ],
    ['passes keepTtl: false', async (tx) => [await tx.get('key'), tx.set('key', '2', { keepTtl: false })]],
  ])('a transaction needs no other option if it %s', async (_, work) => {
    await bucket.set('key', '1', { ttlMs: HOUR_MS });
    await bucket.transaction(work);
    expect(await bucket.getText('key')).toBe('2');
  });

  test('a transaction rejects if it would remove the expiry of its own write', async () => {
    const call = bucket.transaction(async (tx) => {
      tx.set('key', '1', { ttlMs: HOUR_MS });
      tx.set('key', `${await tx.getText('key')}2`);
    });
    await expect(call).rejects.toMatchObject(LOST);
  });

  test('a loop finds the one expiring key among more than a thousand', async () => {
    await bucket.transaction((tx) => {
      for (let at = 0; at < 1001; at++)
        tx.set(`key:${1000 + at}`, '1', at === 1000 ? { ttlMs: HOUR_MS } : {});
    });
    const call = bucket.transaction(async (tx) => {
      for await (const { key } of tx.entries()) tx.set(key, '2');
    });
    await expect(call).rejects.toMatchObject({ ...LOST, key: 'key:2000' });
  });

  test('concurrent loops share one bound on their reads of expiries', async () => {
    const prefixes = ['a:', 'b:', 'c:'];
    const keys = prefixes.flatMap((prefix) => Array.from({ length: 400 }, (_, at) => prefix + at));
    await bucket.transaction((tx) => {
      for (const key of keys) tx.set(key, '1');
    });
    const versions = new Map((await collect(bucket.entries())).map(({ key, version }) => [key, version]));
    let [inFlight, mostInFlight] = [0, 0];
    vi.spyOn(bucket, 'getEntry').mockImplementation(async (key) => {
      mostInFlight = Math.max(mostInFlight, ++inFlight);
      await setImmediate();
      inFlight--;
      return { value: Buffer.from('1'), version: versions.get(String(key))!, expiresAt: undefined };
    });
    const listed = prefixes.map(() => Promise.withResolvers<void>());
    const change = (prefix: string, at: number) =>
      bucket.transaction(async (tx) => {
        for await (const { key } of tx.entries({ prefix })) tx.set(key, '2');
        listed[at]!.resolve();
        await Promise.all(listed.map(({ promise }) => promise));
      });
    await Promise.all(prefixes.map(change));
    expect(mostInFlight).toBeLessThan(keys.length);
    expect((await collect(bucket.entries())).map(({ value }) => String(value))).toEqual(keys.map(() => '2'));
  });

  test('compareAndSet with keepTtl returns the new version, and undefined for an old one', async () => {
    const first = await bucket.set('key', '1', { ttlMs: HOUR_MS });
    expect(await bucket.compareAndSet('key', first, '2', { keepTtl: true })).toBe(await readVersion());
    expect(await bucket.compareAndSet('key', first, '3', { keepTtl: true })).toBeUndefined();
    expect(await bucket.compareAndSet('key', first, '3')).toBeUndefined();
  });

  test('compareAndSet with keepTtl never returns the version of a write that has followed it', async () => {
    const first = await bucket.set('key', '1', { ttlMs: HOUR_MS });
    const handle = bucket as BucketHandle;
    const commit = handle.commit.bind(handle);
    vi.spyOn(handle, 'commit').mockImplementationOnce(async (...args) => {
      const isCommitted = await commit(...args);
      await bucket.set('key', 'rival');
      return isCommitted;
    });
    const second = await bucket.compareAndSet('key', first, '2', { keepTtl: true });
    expect(await bucket.compareAndSet('key', second!, '3')).toBeUndefined();
  });

  test('compareAndSet fails if the key has got an expiry since it was read', async () => {
    const version = await bucket.set('key', '1');
    await bucket.touch('key', HOUR_MS);
    expect(await bucket.compareAndSet('key', version, '2')).toBeUndefined();
  });

  test.each<[string, (ttlMs: number) => Promise<unknown>]>([
    ['setMany', (ttlMs) => bucket.setMany([['new', '1']], { ttlMs })],
    ['increment', (ttlMs) => bucket.increment('new', 1, { ttlMs })],
    ['getOrSet', (ttlMs) => bucket.getOrSet('new', () => '1', { ttlMs })],
    ['getOrSet of a key that exists', (ttlMs) => bucket.getOrSet('key', () => '1', { ttlMs })],
    ['compareAndSet', (ttlMs) => bucket.compareAndSet('new', 'absent', '1', { ttlMs })],
    ['a JSON set', (ttlMs) => bucket.json().set('new', 1, { ttlMs })],
    ['insert', (ttlMs) => openTable().insert(ROW, { ttlMs })],
    ['tx.set', (ttlMs) => bucket.transaction((tx) => tx.set('new', '1', { ttlMs }))],
    ['tx.increment', (ttlMs) => bucket.transaction((tx) => tx.increment('new', 1, { ttlMs }))],
    ['tx.touch', (ttlMs) => bucket.transaction((tx) => tx.touch('key', ttlMs))],
  ])('%s rejects a TTL of 0, and takes Infinity for none', async (_, write) => {
    await bucket.set('key', '1');
    await expect(write(0)).rejects.toMatchObject({
      code: 'WRONG_ARGUMENTS',
      remedy: expect.stringContaining('Infinity'),
    });
    expect(await collect(bucket.scan())).toEqual(['key']);
    await write(NEVER_MS);
    for (const key of await collect(bucket.scan()))
      expect(await bucket.getEntry(key)).toMatchObject({ expiresAt: undefined });
  });
});
