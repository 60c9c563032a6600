/** Transactions over every transport, on a real state machine. */

import { AsyncResource } from 'node:async_hooks';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Bucket, Transaction } from '../../src/client/index.js';
import { startRealTimer } from '../../src/client/timers.js';
import { ConflictQueue } from '../../src/client/transactions/conflict-queue.js';
import { type OpenWay, openWay, WAYS } from '../support/bucket-ways.js';
import { MachineStore } from '../support/nodes/machine-store.js';

const Account = z.object({ balance: z.number().min(0) });

describe.each(WAYS)('a transaction over %s', (way) => {
  const store = new MachineStore({ keys: 'spread' });
  let open: OpenWay;
  let bucket: Bucket;
  let buckets = 0;

  beforeAll(async () => {
    open = await openWay(way, {}, store);
  });
  afterAll(() => open.close());
  beforeEach(() => {
    store.createTogether(`bank${++buckets}`);
    bucket = open.bucket(`bank${buckets}`);
  });

  test.each<readonly [string, () => unknown]>([
    ['a write', () => bucket.increment('count')],
    ['a write of a JSON handle', () => bucket.json().set('count', 1)],
    ['a nested transaction', () => bucket.transaction((inner) => inner.increment('count'))],
  ])('fails early when its own %s outside tx changes a key that it has read', async (_, write) => {
    let runs = 0;
    const outcome = bucket.transaction(async (tx) => {
      runs++;
      await tx.get('count');
      await bucket.outside(write);
      tx.set('result', '1');
    });
    await expect(outcome).rejects.toMatchObject({
      code: 'CONDITION_FAILED',
      key: 'count',
      message: expect.stringContaining('outer handle'),
      definite: false,
    });
    expect(runs).toBeLessThanOrEqual(4);
    expect(await bucket.has('result')).toBe(false);
  });

  test('is not failed by concurrent writes, or by its own outer writes that cannot conflict', async () => {
    const writeConcurrently = AsyncResource.bind(() => bucket.increment('count'));
    let runs = 0;
    await bucket.transaction(async (tx) => {
      await bucket.outside(() => bucket.increment('written first'));
      await tx.getMany(['count', 'written first', 'absent']);
      if (++runs < 6) await writeConcurrently();
      await bucket.outside(async () => {
        await bucket.increment('not read');
        await bucket.delete('absent');
        await bucket.compareAndSet('count', 'absent', '0');
      });
      tx.set('result', '1');
    });
    expect([runs, await bucket.getText('result')]).toEqual([6, '1']);
  });

  test('is retried after a throw only if its reads were inconsistent', async () => {
    await bucket.setMany([
      ['index', 'a'],
      ['a', 'Ada'],
    ]);
    let runs = 0;
    const lookUp = async (tx: Transaction): Promise<string> => {
      const id = await tx.getText('index');
      if (runs++ === 0)
        await bucket.outside(() =>
          bucket.transaction((other) => [other.set('index', 'b'), other.set('b', 'Ada'), other.delete('a')]),
        );
      const name = await tx.getText(id!);
      if (name === undefined) throw new Error('the index is corrupt');
      return name;
    };
    expect([await bucket.transaction(lookUp), runs]).toEqual(['Ada', 2]);
    await bucket.delete('b');
    await expect(bucket.transaction(lookUp)).rejects.toThrow('the index is corrupt');
    expect(runs).toBe(3);
  });

  test('commits nothing when an await is forgotten, and throws once it has finished', async () => {
    const credit = async (tx: Transaction): Promise<void> => tx.set('to', `${await tx.getText('to')}+`);
    const transfer = bucket.transaction((tx) => {
      tx.set('from', 'debited');
      credit(tx).catch(() => undefined);
    });
    await expect(transfer).rejects.toMatchObject({ code: 'CLOSED', key: 'to' });
    expect(await bucket.has('from')).toBe(false);
    const { tx, list } = await bucket.transaction((own) => ({ tx: own, list: own.list('l') }));
    for (const write of [
      () => tx.set('k', ''),
      () => tx.delete('k'),
      () => tx.json().set('k', 1),
      () => list.push('a'),
    ])
      expect(write).toThrow('await');
    await expect(tx.get('k')).rejects.toMatchObject({ code: 'CLOSED' });
  });

  test('needs at most three runs under contention on the same keys', async () => {
    const runs = new Array<number>(way === 'an embedded node' ? 300 : 20).fill(0);
    await Promise.all(
      runs.map((_, index) =>
        bucket.transaction(async (tx) => {
          runs[index]!++;
          for (const key of index % 2 === 0 ? ['a', 'b'] : ['b', 'a'])
            tx.set(key, String(Number((await tx.getText(key)) ?? 0) + 1));
        }),
      ),
    );
    expect((await bucket.getMany(['a', 'b'])).map(Number)).toEqual([runs.length, runs.length]);
    expect(Math.max(...runs)).toBeLessThanOrEqual(3);
  });

  test('reads and keeps TTLs, and applies increments in call order', async () => {
    await bucket.setMany(
      [
        ['read', '1'],
        ['blind', '1'],
      ],
      { ttlMs: 60_000 },
    );
    const { expiresAt } = (await bucket.getEntry('read'))!;
    store.machine.nowMs += 1000;
    await bucket.transaction(async (tx) => {
      expect((await tx.getEntry('read'))?.expiresAt).toEqual(expiresAt);
      void tx.increment('read', 2);
      expect(await tx.increment('read')).toBe(4);
      tx.set('blind', '4', { keepTtl: true });
      void tx.increment('new', 1, { ttlMs: 59_000 });
      tx.set('new', '4', { keepTtl: true });
    });
    for (const key of ['read', 'blind', 'new'])
      expect(await bucket.getEntry(key)).toMatchObject({ value: Buffer.from('4'), expiresAt });
  });

  test('commits JSON together with writes to collections', async () => {
    await bucket.set('list', 'a string');
    await bucket.json(Account).transaction(async (tx) => {
      tx.set('ada', { balance: 5 });
      expect(await tx.getMany(['ada', 'bob'])).toEqual([{ balance: 5 }, undefined]);
      tx.hash('hash').setMany({ a: '1', b: '2' });
      tx.hash('hash').increment('a', 2);
      tx.hash('hash').delete('b');
      tx.delete('list');
      tx.list('list').json(Account).push({ balance: 1 });
      tx.list('list').unshiftMany(['1', '2']);
      tx.setOf('set').add(Buffer.from([255]));
      tx.sortedSet('sorted').add('m', 1.5);
      tx.stream('stream').add({ amount: '5' }, { id: '7' });
    });
    expect(await bucket.json(Account).get('ada')).toEqual({ balance: 5 });
    expect(await bucket.hash('hash').toObject()).toEqual({ a: '3' });
    expect(await bucket.list('list').json().slice()).toEqual([1, 2, { balance: 1 }]);
    expect(await bucket.setOf('set').bytes().toArray()).toEqual([Buffer.from([255])]);
    expect(await bucket.sortedSet('sorted').score('m')).toBe(1.5);
    expect(await bucket.stream('stream').get('7')).toEqual({ amount: '5' });
  });

  test.each<readonly [string, (tx: Transaction) => unknown]>([
    ['a key of another type', (tx) => tx.stream('text').add({ a: '1' })],
    ['a counter that is text', (tx) => void tx.increment('text')],
    ['an asynchronous schema', (tx) => tx.json(z.string().refine(async () => false)).set('text', '')],
  ])('writes nothing when its last write fails on %s', async (_, fail) => {
    await bucket.set('text', 'text');
    await bucket.stream('log').add({ a: '1' });
    const failing = bucket.transaction((tx) => {
      tx.set('debit', '1');
      tx.stream('log').add({ a: '2' });
      fail(tx);
    });
    await expect(failing).rejects.toMatchObject({
      definite: true,
      message: expect.stringContaining("'text'"),
    });
    expect([await bucket.has('debit'), await bucket.stream('log').length()]).toEqual([false, 1]);
  });

  test('names the affected keys in its errors, as other calls do', async () => {
    await expect(open.bucket().transaction((tx) => tx.getMany(['a', 'b']))).rejects.toThrow("'a' and 'b'");
    await bucket.list('list').push('a');
    for (const call of [
      () => bucket.get('list'),
      () => bucket.hash('list').size(),
      () => bucket.transaction((tx) => tx.get('list')),
    ])
      await expect(call()).rejects.toMatchObject({
        code: 'WRONG_TYPE',
        key: 'list',
        message: expect.stringContaining("'list'"),
      });
  });
});

test('a hung callback does not block the conflict queue, and an outage empties it', async () => {
  const queue = new ConflictQueue(startRealTimer);
  const [, second, , last] = Array.from({ length: 4 }, () => queue.reserve(['key']));
  await second!.granted;
  second!.release(true);
  expect(await last!.granted).toEqual([true]);
  await new Promise(setImmediate);
  expect(queue.isReserved(['key'])).toBe(false);
});
