/** Bucket methods other than single-key reads and writes, over every transport. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Bucket } from '../../src/client/bucket/bucket.js';
import { type OpenWay, openWay, WAYS } from '../support/bucket-ways.js';

describe.each(WAYS)('a bucket over %s', (way) => {
  let open: OpenWay;
  let bucket: Bucket;
  let eventual: Bucket;

  beforeAll(async () => {
    // On a busy machine, 1,500 queued calls take longer than the default timeout.
    open = await openWay(way, { timeoutMs: 120_000 });
    open.nodes[0]!.store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
    bucket = open.bucket();
    eventual = open.bucket('eventual');
  });
  afterAll(() => open.close());
  beforeEach(() => open.nodes[0]!.store.keyspace().clear());

  test('increment starts at 0, loses no concurrent update, and rejects non-integers', async () => {
    expect(await bucket.increment('visits')).toBe(1);
    expect(await bucket.increment('visits', -5)).toBe(-4);
    const sums = await Promise.all(Array.from({ length: 50 }, () => bucket.increment('visits', 2)));
    expect([new Set(sums).size, Math.max(...sums), await bucket.getText('visits')]).toEqual([50, 96, '96']);
    await bucket.set('visits', 'many');
    await expect(bucket.increment('visits')).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
    await expect(bucket.increment('visits', 0.5)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
  });

  test('setMany and getMany handle 1,500 keys and keep their order', async () => {
    const keys = Array.from({ length: 1500 }, (_, index) => `key:${index}`);
    const versions = await bucket.setMany(keys.map((key) => [key, `value of ${key}`]));
    expect([versions.length, new Set(versions).size]).toEqual([1500, 1500]);
    const values = await bucket.getMany(['absent', ...keys]);
    expect(values.map((value) => value?.toString())).toEqual([
      undefined,
      ...keys.map((key) => `value of ${key}`),
    ]);
    expect(await bucket.getMany([])).toEqual([]);
  });

  test('has returns whether a key exists', async () => {
    await eventual.set('key', '');
    expect([await eventual.has('key', { r: 2 }), await bucket.has('key')]).toEqual([true, false]);
  });

  test('touch sets or removes the TTL of a key', async () => {
    await bucket.set('key', 'value');
    expect([await bucket.touch('key', 60_000), await bucket.touch('absent', 60_000)]).toEqual([true, false]);
    expect((await bucket.getEntry('key'))?.expiresAt).toBeInstanceOf(Date);
    expect([
      await bucket.touch('key', Number.POSITIVE_INFINITY),
      await bucket.touch('key', Number.POSITIVE_INFINITY),
      await bucket.touch('absent', Number.POSITIVE_INFINITY),
    ]).toEqual([true, true, false]);
    expect((await bucket.getEntry('key'))?.expiresAt).toBeUndefined();
  });

  test('getAndDelete deletes a key and returns its value', async () => {
    const value = Buffer.from([0xff, 0, 1]);
    await bucket.set('key', value);
    expect([await bucket.getAndDelete('key'), await bucket.getAndDelete('key')]).toEqual([value, undefined]);
  });

  test('rejects read-modify-write calls in an eventual bucket', async () => {
    for (const call of [
      () => eventual.increment('key'),
      () => eventual.touch('key', 5),
      () => eventual.getAndDelete('key'),
      () => eventual.transaction(async (tx) => tx.set('key', (await tx.get('key')) ?? '')),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'READ_MODIFY_WRITE' });
  });

  test('concurrent getOrSet calls compute a missing value once', async () => {
    for (const one of [bucket, eventual]) {
      let computed = 0;
      const compute = async (): Promise<string> => {
        await new Promise((resolve) => setImmediate(resolve));
        return `value ${++computed}`;
      };
      // These are separate handles of the same client.
      const handles = Array.from({ length: 20 }, () =>
        way === 'an embedded node' ? one : open.bucket(one.name),
      );
      const values = await Promise.all(handles.map((handle) => handle.getOrSet('page', compute)));
      expect([new Set(values.map(String)), await one.getText('page')]).toEqual([
        new Set(['value 1']),
        'value 1',
      ]);
    }
    expect(await bucket.has('page:computing')).toBe(false);
  });

  test('getOrSet computes the value again after a computation has thrown', async () => {
    const fail = (): never => {
      throw new Error('no database');
    };
    await expect(bucket.getOrSet('page', fail)).rejects.toThrow('no database');
    expect(String(await bucket.getOrSet('page', () => 'found', { ttlMs: 60_000 }))).toBe('found');
    expect((await bucket.getEntry('page'))?.expiresAt).toBeInstanceOf(Date);
  });

  test('getOrSet keeps a value that was written during its computation', async () => {
    const value = await bucket.getOrSet('page', async () => {
      await bucket.set('page', 'written');
      return 'computed';
    });
    expect([String(value), await bucket.getText('page')]).toEqual(['written', 'written']);
  });

  test('concurrent transactions on the same keys are atomic and lose no update', async () => {
    await bucket.setMany([
      ['{a}from', '100'],
      ['{a}to', '0'],
    ]);
    const move = (amount: number): Promise<number> =>
      bucket.transaction(async (tx) => {
        const from = Number(await tx.getText('{a}from')) - amount;
        tx.set('{a}from', String(from));
        tx.set('{a}to', String(Number(await tx.getText('{a}to')) + amount));
        tx.delete('{a}note');
        return from;
      });
    const left = await Promise.all([1, 2, 3, 4, 5].map(move));
    expect([Math.min(...left), await bucket.getText('{a}from'), await bucket.getText('{a}to')]).toEqual([
      85,
      '85',
      '15',
    ]);
  });

  test('runs a transaction again when a key that it only read has changed', async () => {
    await bucket.set('{a}rate', '2');
    let runs = 0;
    await bucket.transaction(async (tx) => {
      const rate = await tx.getText('{a}rate');
      const isNew = (await tx.get('{a}price')) === undefined;
      if (runs++ === 0) await bucket.outside(() => bucket.set('{a}rate', '3'));
      tx.set('{a}price', `${rate} ${isNew}`);
    });
    expect([runs, await bucket.getText('{a}price')]).toEqual([2, '3 true']);
  });

  test('a transaction reads its own writes and deletions', async () => {
    await bucket.set('key', 'before');
    const seen = await bucket.transaction(async (tx) => {
      const first = await tx.getText('key');
      await bucket.outside(() => bucket.set('other', 'x'));
      tx.delete('key');
      const deleted = await tx.getText('key');
      tx.set('key', 'after', { ttlMs: 60_000 });
      return [first, deleted, await tx.getText('key')];
    });
    expect([seen, await bucket.getText('key')]).toEqual([['before', undefined, 'after'], 'after']);
    expect((await bucket.getEntry('key'))?.expiresAt).toBeInstanceOf(Date);
  });

  test('a transaction writes nothing if it throws or its keys are in different slots', async () => {
    const failing = bucket.transaction((tx) => {
      tx.set('key', 'value');
      return Promise.reject(new Error('changed my mind'));
    });
    await expect(failing).rejects.toThrow('changed my mind');
    const apart = bucket.transaction(async (tx) => ['a', 'b'].map((key) => tx.set(key, 'value')));
    await expect(apart).rejects.toMatchObject({ code: 'CROSS_SLOT' });
    expect(await bucket.getMany(['key', 'a', 'b'])).toEqual([undefined, undefined, undefined]);
  });

  test('validates JSON against its schema on write and on read', async () => {
    const visits = bucket.json(z.object({ name: z.string(), at: z.coerce.date<Date | string>() }));
    const at = new Date(1_800_000_000_000);
    await visits.set('ada', { name: 'Ada', at });
    expect(await visits.get('ada')).toEqual({ name: 'Ada', at });
    expect(await visits.getMany(['ada', 'bob'])).toEqual([{ name: 'Ada', at }, undefined]);
    expect(await visits.getOrSet('bob', () => ({ name: 'Bob', at }))).toEqual({ name: 'Bob', at });
    await expect(visits.set('ada', { name: 5 as never, at })).rejects.toMatchObject({
      code: 'WRONG_ARGUMENTS',
      message: expect.stringContaining("'ada'") && expect.stringContaining('name: '),
    });
    await bucket.set('ada', '{"name": "Ada"}');
    await expect(visits.get('ada')).rejects.toMatchObject({ code: 'WRONG_TYPE' });
    await bucket.set('ada', 'Ada');
    await expect(bucket.json<string>().get('ada')).rejects.toMatchObject({ code: 'WRONG_TYPE' });
    await expect(bucket.json().set('ada', undefined)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
  });

  test('rejects a call with the reason of its aborted signal', async () => {
    const reason = new Error('the user has left');
    const aborted = AbortSignal.abort(reason);
    for (const call of [
      () => bucket.get('key', { signal: aborted }),
      () => bucket.set('key', 'value', { signal: aborted }),
      () => bucket.increment('key', 1, { signal: aborted }),
      () => bucket.setMany([['key', 'value']], { signal: aborted }),
      () => bucket.transaction(async (tx) => tx.set('key', 'value'), { signal: aborted }),
      () => bucket.getOrSet('key', () => 'value', { signal: aborted }),
      () => bucket.scan({ signal: aborted })[Symbol.asyncIterator]().next(),
    ])
      await expect(call()).rejects.toBe(reason);
    expect(await bucket.has('key')).toBe(false);

    const warnings: Error[] = [];
    const warned = (warning: Error): unknown => warnings.push(warning);
    process.on('warning', warned);
    const { signal } = new AbortController();
    await bucket.getMany(Array.from({ length: 100 }, String), { signal });
    process.off('warning', warned);
    expect(warnings).toEqual([]);

    const controller = new AbortController();
    for (const node of open.nodes) node.holding = true;
    const waiting = bucket.get('key', { signal: controller.signal });
    controller.abort(reason);
    await expect(waiting).rejects.toBe(reason);
    for (const node of open.nodes) node.holding = false;
  });
});
