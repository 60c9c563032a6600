/** Transactions that read collections and ranges, over every transport. */
import { AsyncResource } from 'node:async_hooks';
import { describe, expect, expectTypeOf, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import type { Bucket, Transaction } from '../../../src/client/index.js';
import { KeyOrder } from '../../../src/engine/key-order/key-order.js';
import { WAYS } from '../../support/bucket-ways.js';
import { beforeEachWithBucket, collect } from './setup.js';

describe.each(WAYS)('a transaction over %s', (way) => {
  let bucket: Bucket;
  let spread: Bucket;
  const store = beforeEachWithBucket(way, (...buckets) => {
    [bucket, spread] = buckets;
  });

  /** Lets another client write between the first run and its commit. */
  async function countRuns(
    read: (tx: Transaction) => Promise<unknown>,
    write: () => unknown,
  ): Promise<number> {
    const interfere = AsyncResource.bind(write);
    let runs = 0;
    await bucket.transaction(async (tx) => {
      await read(tx);
      if (++runs === 1) await interfere();
    });
    return runs;
  }

  test.each(['set', 'range'])(
    'sells only three seats to twelve concurrent buyers who count a %s',
    async (kind) => {
      const buy = (buyer: number) =>
        bucket.transaction(async (tx) => {
          const sold =
            kind === 'set'
              ? await tx.setOf('seats').size()
              : (await collect(tx.entries({ prefix: 'seat:' }))).length;
          if (sold >= 3) return;
          tx.setOf('seats').add(String(buyer));
          tx.set(`seat:${buyer}`, '');
        });
      await Promise.all(Array.from({ length: 12 }, (_, buyer) => buy(buyer)));
      expect(await bucket.setOf('seats').size()).toBe(3);
    },
  );

  test('does not see a collection that is created and deleted again during its run', async () => {
    const add = AsyncResource.bind(() => bucket.setOf('s').add('a'));
    const remove = AsyncResource.bind(() => bucket.delete('s'));
    const sizes = await bucket.transaction(async (tx) => {
      const before = await tx.setOf('s').size();
      await add();
      const after = await tx.setOf('s').size();
      await remove();
      return [before, after];
    });
    expect(sizes).toEqual([0, 0]);
  });

  test('runs again if a range has listed a key that it read as absent, and that is absent again', async () => {
    const add = AsyncResource.bind(() => bucket.set('r:a', ''));
    const replace = AsyncResource.bind(() => Promise.all([bucket.delete('r:a'), bucket.set('r:b', '')]));
    let runs = 0;
    const keys = await bucket.transaction(async (tx) => {
      await tx.get('r:a');
      if (++runs === 1) await add();
      const entries = await collect(tx.entries({ prefix: 'r:' }));
      if (runs === 1) await replace();
      return entries.map(({ key }) => key);
    });
    expect(keys).toEqual(['r:b']);
  });

  test('runs again if a range has listed a newer version of a key that it has read', async () => {
    await bucket.set('r:a', 'old');
    const overwrite = AsyncResource.bind(() => bucket.set('r:a', 'new'));
    let runs = 0;
    await bucket.transaction(async (tx) => {
      const text = await tx.getText('r:a');
      if (++runs === 1) await overwrite();
      await collect(tx.entries({ prefix: 'r:' }));
      tx.set('r:a', `${text}+`);
    });
    expect(await bucket.getText('r:a')).toBe('new+');
  });

  test('reads missing and existing collections as the bucket does', async () => {
    const readAll = (from: Bucket | Transaction) => {
      const [hash, list, set, sorted, stream] = [
        from.hash('h'),
        from.list('l'),
        from.setOf('s'),
        from.sortedSet('z'),
        from.stream('x'),
      ];
      return Promise.all([
        ...[from.has('h'), hash.size(), hash.get('a'), hash.getMany(['a', 'b']), hash.has('a')],
        ...[hash.toObject(), collect(hash), collect(hash.keys()), hash.bytes().get('a')],
        ...[list.length(), list.at(0), list.slice(), list.indexOf('a'), list.includes('a'), collect(list)],
        ...[set.size(), set.has('a'), set.toArray(), collect(set)],
        ...[
          sorted.size(),
          sorted.has('a'),
          sorted.rank('a'),
          sorted.count(),
          sorted.slice(),
          collect(sorted),
        ],
        ...[stream.length(), stream.get('1-0'), stream.lastId(), collect(stream)],
      ]);
    };
    expect(await bucket.transaction(readAll)).toEqual(await readAll(bucket));
    await bucket.transaction((tx) => {
      tx.hash('h').set('a', '1');
      tx.list('l').push('a');
      tx.setOf('s').add('a');
      tx.sortedSet('z').add('a', 1);
      tx.stream('x').add({ a: '1' }, { id: '1-0' });
    });
    expect(await bucket.transaction(readAll)).toEqual(await readAll(bucket));
    const typed = await bucket.transaction((tx) => tx.hash('h').json(z.number()).get('a'));
    expectTypeOf(typed).toEqualTypeOf<number | undefined>();
    expect(typed).toBe(1);
  });

  test('is retried when an element that it read from a large collection changes', async () => {
    const names = Array.from({ length: 600 }, (_, index) => `n${index}`);
    await bucket.hash('h').setMany(names.map((name) => [name, '1'] as const));
    await bucket.sortedSet('z').addMany(names.map((name) => [name, 1] as const));
    await bucket.list('l').pushMany(names);
    expect(
      await countRuns(
        (tx) => tx.hash('h').get('n1'),
        () => bucket.hash('h').set('n1', '2'),
      ),
    ).toBe(2);
    expect(
      await countRuns(
        (tx) => tx.sortedSet('z').score('n1'),
        () => bucket.sortedSet('z').increment('n1'),
      ),
    ).toBe(2);
    expect(
      await countRuns(
        (tx) => tx.list('l').at(1),
        () => bucket.list('l').set(1, 'n2'),
      ),
    ).toBe(2);
  });

  test('lets a loop write to its collection, but rejects a new read afterwards', async () => {
    await bucket.list('l').pushMany(['a', 'b']);
    await bucket.transaction(async (tx) => {
      for await (const value of tx.list('l').values({ pageSize: 1 })) tx.list('l').push(value);
      await expect(tx.list('l').length()).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
      tx.touch('l', 1000);
    });
    expect(await bucket.list('l').length()).toBe(4);
    store.machine.nowMs += 2000;
    await bucket.set('tick', '');
    expect(await bucket.has('l')).toBe(false);
  });

  test.each([true, false])(
    'conflicts only with the part of a range that it has read (key order: %s)',
    async (hasOrder) => {
      if (!hasOrder) {
        const walk = vi.spyOn(KeyOrder.prototype, 'walk').mockReturnValue(false);
        onTestFinished(() => walk.mockRestore());
      }
      await bucket.setMany(['b', 'd', 'f', 'h'].map((key) => [key, ''] as const));
      const first = (tx: Transaction) => collect(tx.entries({ limit: 2, pageSize: 1 }));
      const last = (tx: Transaction) => collect(tx.entries({ limit: 2, reverse: true }));
      expect(await countRuns(first, () => bucket.set('e', ''))).toBe(1);
      expect(await countRuns(last, () => bucket.delete('e'))).toBe(1);
      expect(await countRuns(first, () => bucket.set('d', 'new'))).toBe(2);
      expect(await countRuns(first, () => bucket.set('c', ''))).toBe(2);
      expect(await countRuns(last, () => bucket.set('z', ''))).toBe(2);
      expect(await countRuns(first, () => Promise.all([bucket.delete('b'), bucket.set('a', '')]))).toBe(2);
    },
  );

  test('merges its own writes into a range, and skips collections', async () => {
    await bucket.json().setMany([
      ['b', 1],
      ['c', 2],
      ['d', 3],
    ]);
    await bucket.hash('bb').set('a', '1');
    await bucket.json(z.number()).transaction(async (tx) => {
      tx.set('e', 5);
      tx.set('a', 0);
      tx.delete('c');
      tx.set('d', 4);
      expect((await collect(tx.entries())).map(({ value }) => value)).toEqual([0, 1, 4, 5]);
      expect((await collect(tx.entries({ reverse: true, limit: 3 }))).map(({ key }) => key)).toEqual([
        'e',
        'd',
        'b',
      ]);
    });
  });

  test('keeps the expiry of a key that it has only listed', async () => {
    await bucket.set('a', '1', { ttlMs: 60_000 });
    await bucket.transaction(async (tx) => {
      for await (const { key } of tx.entries()) tx.set(key, '2', { keepTtl: true });
    });
    expect((await bucket.getEntry('a'))?.expiresAt).toBeDefined();
  });

  test('rejects a range read in a bucket with spread keys', async () => {
    await expect(spread.transaction((tx) => collect(tx.entries()))).rejects.toMatchObject({
      code: 'NOT_SUPPORTED',
    });
  });
});

describe('a replica that has lost its ordered key index', () => {
  let bucket: Bucket;
  beforeEachWithBucket('an embedded node', (created) => {
    bucket = created;
  });

  test('rebuilds all of it to validate a range', async () => {
    await bucket.setMany(Array.from({ length: 4100 }, (_, index) => [`k${index}`, ''] as const));
    const walk = vi.spyOn(KeyOrder.prototype, 'walk');
    onTestFinished(() => walk.mockRestore());
    await bucket.transaction(async (tx) => {
      expect(await collect(tx.entries({ prefix: 'k400' }))).toHaveLength(11);
      (walk.mock.contexts[0] as KeyOrder).clearedSlot(0);
    });
    expect(walk.mock.results.map(({ value }) => value)).toEqual([true, true]);
  });
});
