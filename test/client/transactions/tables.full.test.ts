/** Tables over every transport. */
import { AsyncResource } from 'node:async_hooks';
import * as fc from 'fast-check';
import { describe, expect, expectTypeOf, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import type { Bucket, RowEntry } from '../../../src/client/index.js';
import { decodeTuple, encodeTuple } from '../../../src/client/tables/tuples.js';
import type { StructureBucket } from '../../../src/client/transactions/structures.js';
import { WAYS } from '../../support/bucket-ways.js';
import { beforeEachWithBucket, collect } from './setup.js';

const User = z.object({
  id: z.number(),
  email: z.string().toLowerCase().optional(),
  team: z.string().default('a'),
  age: z.number().default(0),
});
const TAKEN = {
  code: 'CONDITION_FAILED',
  message: expect.stringContaining('byEmail'),
  duplicate: { table: 'users', index: 'byEmail' },
};

const declare = (bucket: Bucket) =>
  bucket.table('users', User, {
    key: ['id'],
    unique: { byEmail: ['email'] },
    indexes: { byTeam: ['team', 'age'] },
  });
const listIds = async (rows: AsyncIterable<RowEntry<{ id: number }>>) =>
  (await collect(rows)).map(({ value }) => value.id);

test('tuples sort as their values do, and can be decoded', async () => {
  const text = fc.string({ unit: fc.constantFrom(...'\0 #$%&a2é\uffff😀'), maxLength: 2 });
  const tuple = fc.tuple(text, fc.double({ noNaN: true }));
  const compare = (one: string, other: string) => Buffer.from(one).compare(Buffer.from(other));
  await fc.assert(
    fc.property(tuple, tuple, (one, other) => {
      const byNumber = Number(one[1] > other[1]) - Number(one[1] < other[1]);
      expect(compare(encodeTuple([one[1]]), encodeTuple([other[1]]))).toBe(byNumber);
      expect(compare(encodeTuple(one), encodeTuple(other))).toBe(compare(one[0], other[0]) || byNumber);
      expect(decodeTuple(encodeTuple(one))).toEqual([one[0], one[1] + 0]);
    }),
  );
  for (const part of [Number.NaN, '\ud800', null, new Date(Number.NaN)])
    expect(() => encodeTuple([part])).toThrow('well-formed');
});

describe.each(WAYS)('a table over %s', (way) => {
  let bucket: Bucket;
  let spread: Bucket;
  let users: ReturnType<typeof declare>;
  const store = beforeEachWithBucket(way, (...buckets) => {
    [bucket, spread] = buckets;
    users = declare(bucket);
  });
  const listKeys = async (prefix: string) =>
    (await collect(bucket.entries({ prefix }))).map(({ key }) => key);

  test('keeps its indexes consistent with a row', async () => {
    expect([await users.setIfAbsent({ id: 1, email: 'Ada' }), await users.setIfAbsent({ id: 1 })]).toEqual([
      true,
      false,
    ]);
    await expect(users.set({ id: 2, email: 'ADA' })).rejects.toMatchObject(TAKEN);
    const changed = await users.update(1, (user) => ({ ...user, email: 'new' }));
    expect(await users.index('byEmail').get('new')).toEqual(changed);
    expect(await users.index('byEmail').get('ada')).toBeUndefined();
    await users.set({ id: 1 });
    expect(await listKeys('table:users:index')).toEqual([
      'table:users:index:byEmail:a#nbff0000000000000#',
      'table:users:index:byTeam:sa#n8000000000000000#nbff0000000000000#',
    ]);
    expect([await users.delete(1), await users.delete(1), await users.update(1, (user) => user)]).toEqual([
      true,
      false,
      undefined,
    ]);
    expect(await listKeys('')).toEqual(['table:users:catalog']);
  });

  test('grants a unique value to only one of concurrent writes, also within a transaction', async () => {
    await Promise.allSettled([1, 2, 3].map((id) => users.set({ id, email: 'one' })));
    await bucket.transaction((tx) =>
      Promise.allSettled([4, 5, 6].map((id) => tx.table(users).set({ id, email: 'two' }))),
    );
    expect((await collect(users.index('byTeam').entries())).map(({ value }) => value.email)).toEqual([
      'one',
      'two',
    ]);
  });

  test('pages through an index in both directions', async () => {
    for (const [id, age] of [10, -1, 9, 9].entries()) await users.set({ id, age });
    await users.set({ id: 4, team: 'ab' });
    const byTeam = users.index('byTeam');
    const after = (await collect(byTeam.entries({ prefix: ['a'], limit: 2 })))[1]!.position;
    expect(await listIds(byTeam.entries({ prefix: ['a'], after }))).toEqual([3, 0]);
    expect(await listIds(byTeam.entries({ prefix: ['a'], after, reverse: true }))).toEqual([1]);
    expect(await listIds(byTeam.entries({ prefix: ['ab'], after, reverse: true }))).toEqual([]);
    expect(await listIds(byTeam.entries({ prefix: ['a'], from: [9], to: [10] }))).toEqual([2, 3]);
    expect(await listIds(users.entries({ from: [3], reverse: true }))).toEqual([4, 3]);
  });

  test('sets, counts, clears and drops more rows than one batch has', async () => {
    const rows = Array.from({ length: 110 }, (_, id) => ({ id, email: `m${id}`, age: id }));
    await expect(users.setMany([...rows, { id: Number.NaN }])).rejects.toThrow('rows[110]');
    expect(await listKeys('')).toEqual([]);
    await expect(users.setMany([...rows, { id: -1, email: 'm1' }])).rejects.toMatchObject({
      ...TAKEN,
      definite: false,
    });
    await users.setMany(rows.slice(100));
    expect([await users.count(), await users.count({ from: [100], limit: 7 })]).toEqual([110, 7]);
    expect(await users.index('byTeam').count({ prefix: ['a'], to: [5] })).toBe(5);
    expect([await users.clear(), await listKeys('')]).toEqual([110, ['table:users:catalog']]);
    await users.set({ id: 1 });
    expect([await users.drop(), await users.drop(), await listKeys('')]).toEqual([true, false, []]);
    await users.set({ id: 1 });
    expect(await bucket.has('table:users:catalog')).toBe(true);
  });

  test('sets all rows or none in a transaction, in their order', async () => {
    await bucket.transaction(async (tx) => {
      const rows = tx.table(users);
      await expect(rows.setMany([8, 9].map((id) => ({ id, email: 'a' })))).rejects.toMatchObject(TAKEN);
      await rows.setMany([
        { id: 1, email: 'a' },
        { id: 1, email: 'b' },
        { id: 2, email: 'a' },
      ]);
      expect([await rows.count(), await rows.index('byEmail').count()]).toEqual([2, 2]);
    });
    expect(await listIds(users.index('byEmail').entries())).toEqual([2, 1]);
  });

  test('supports composite keys with dates', async () => {
    const visits = bucket.table('visits', z.object({ page: z.string(), at: z.coerce.date() }), {
      key: ['page', 'at'],
    });
    await visits.set({ page: '/', at: '1970-01-01' });
    expect(await visits.update(['/', new Date(0)], (row) => row)).toEqual({ page: '/', at: new Date(0) });
    const never = new Date(8.64e15);
    await expect(visits.set({ page: '/', at: never })).rejects.toThrow('9999');
    await expect(collect(visits.entries({ prefix: ['/'], to: [never] }))).rejects.toThrow('9999');
  });

  test('has no phantoms in a transaction', async () => {
    await users.prepare();
    await Promise.all(
      [1, 2, 3, 4, 5].map((id) =>
        bucket.transaction(async (tx) => {
          const team = await collect(
            tx
              .table(users)
              .index('byTeam')
              .entries({ prefix: ['a'] }),
          );
          if (team.length < 2) await tx.table(users).set({ id });
        }),
      ),
    );
    expect(await listIds(users.entries())).toHaveLength(2);
  });

  test('needs level 4 only for a range in a transaction, which then writes nothing', async () => {
    const { level } = store.machine;
    store.machine.level = 3;
    onTestFinished(() => void Object.assign(store.machine, { level }));
    await users.set({ id: 1 });
    const deleting = bucket.transaction(async (tx) => {
      for await (const { value } of tx.table(users).entries()) await tx.table(users).delete(value.id);
    });
    await expect(deleting).rejects.toMatchObject({ code: 'LEVEL_TOO_LOW' });
    expect(await listIds(users.index('byTeam').entries())).toEqual([1]);
  });

  test('makes only one read request for a write', async () => {
    await users.prepare();
    await users.set({ id: 1 });
    const call = vi.spyOn((bucket as StructureBucket).transport, 'call');
    await users.set({ id: 2, email: 'b' });
    expect(call).toHaveBeenCalledTimes(1);
  });

  test('fails a transaction that does not await a write', async () => {
    await expect(
      bucket.transaction((tx) => {
        tx.set('other', '');
        tx.table(users)
          .set({ id: 1 })
          .catch(() => undefined);
      }),
    ).rejects.toMatchObject({ code: 'CLOSED' });
    expect(await listKeys('')).toEqual([]);
  });

  test('frees the unique value of an expired row', async () => {
    await users.set({ id: 1, email: 'old' }, { ttlMs: 1000 });
    await users.update(1, (user) => ({ ...user, email: 'new' }));
    store.machine.nowMs += 2000;
    await users.set({ id: 2 });
    expect(await listIds(users.index('byEmail').entries({ from: [''] }))).toEqual([]);
    await users.set({ id: 2, email: 'new' });
    expect(await listIds(users.index('byEmail').entries())).toEqual([2]);
  });

  test('builds indexes while old code writes, and drops one', async () => {
    const old = bucket.table('users', User, { key: ['id'] });
    for (const id of [1, 2, 3]) await old.set({ id, email: id === 3 ? 'c' : 'a' });
    await expect(users.index('byEmail').get('c')).rejects.toThrow('not built');
    await expect(users.prepare()).rejects.toThrow('rows [1] and [2]');
    await old.set({ id: 2, email: 'b' });
    const prepare = AsyncResource.bind(() => users.prepare());
    await Promise.all([
      bucket.transaction(async (tx) => {
        await tx.table(old).set({ id: 4, age: -1 });
        await prepare();
      }),
      ...[1, 2, 3, 4, 5].map(() => old.update(1, (user) => ({ ...user, age: user.age + 1 }))),
    ]);
    expect(await listIds(users.index('byTeam').entries())).toEqual([4, 2, 3, 1]);
    expect(await listKeys('table:users:index:byTeam')).toHaveLength(4);
    await expect(old.set({ id: 5, email: 'c' })).rejects.toMatchObject(TAKEN);
    expect(await old.dropIndex('byEmail')).toBe(true);
    await old.set({ id: 5, email: 'c' });
    expect(await listKeys('table:users:index:byEmail')).toEqual([]);
  });

  test.each(['email', 'team'])(
    'names a row whose %s cannot be encoded as a key, and lets it be corrected',
    async (field) => {
      const old = bucket.table('users', User, { key: ['id'] });
      for (const [id, text] of ['fits', 'x'.repeat(70_000), '\ud800'].entries())
        await old.set({ id, [field]: text });
      await expect(users.prepare()).rejects.toThrow('row [1]');
      await old.set({ id: 1 });
      await expect(users.prepare()).rejects.toThrow('row [2]');
      await old.delete(2);
      await users.prepare();
      expect(await listIds(users.index('byTeam').entries())).toHaveLength(2);
    },
  );

  test('upgrades old rows, and keeps new fields through writes of old code', async () => {
    const next = bucket.table('users', User.extend({ plan: z.string() }), {
      key: ['id'],
      indexes: { byPlan: ['plan'] },
      upgrade: (stored) => ({ plan: 'free', ...stored }),
      version: 2,
    });
    await users.set({ id: 1 });
    await next.prepare();
    await next.set({ id: 2, plan: 'paid' });
    await users.set({ id: 2, age: 30 });
    expect([await next.get(1), await next.get(2)]).toMatchObject([
      { plan: 'free' },
      { plan: 'paid', age: 30 },
    ]);
    expect([await next.rewrite(), await next.rewrite()]).toEqual([0, 0]);
    expect(await listIds(next.index('byPlan').entries())).toEqual([1, 2]);
  });

  test('rejects calls that violate its declaration, at compile time where possible', async () => {
    await users.set({ id: 1 });
    expectTypeOf(await bucket.transaction((tx) => tx.table(users).get(1))).toEqualTypeOf<
      z.output<typeof User> | undefined
    >();
    // @ts-expect-error The index is not declared.
    expect(() => users.index('byName')).toThrow('declares no index');
    // @ts-expect-error The key has one field.
    await expect(users.get([1, 2])).rejects.toThrow('[id]');
    // @ts-expect-error The key is a number.
    await expect(users.get('1')).rejects.toThrow('text for the field id');
    // @ts-expect-error A team is text.
    await expect(users.index('byTeam').count({ prefix: [1] })).rejects.toThrow('a number for the field team');
    expectTypeOf(users.index('byTeam')).not.toHaveProperty('get');
    // @ts-expect-error An optional field cannot be the key.
    await expect(bucket.table('users', User, { key: ['email'] }).prepare()).rejects.toThrow('key [id]');
    // @ts-expect-error The field does not exist.
    const misspelled = bucket.table('users', User, { key: ['id'], indexes: { byTeam: ['taem'] } });
    await expect(misspelled.prepare()).rejects.toThrow('another definition');
    await expect(users.update(1, () => ({ id: 2 }))).rejects.toThrow('cannot change');
    await expect(declare(spread).set({ id: 1 })).rejects.toThrow('spreads its keys');
    await expect(spread.transaction((tx) => tx.table(users).get(1))).rejects.toThrow('own bucket');
  });
});
