/** Tables whose schemas transform, hide and change fields. */
import { afterEach, beforeEach, describe, expect, expectTypeOf, test, vi } from 'vitest';
import { z } from 'zod';
import type { Bucket } from '../../../src/client/index.js';
import { beforeEachWithBucket, collect } from './setup.js';

let bucket: Bucket;
let warnings: string[];
const store = beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});
beforeEach(() => {
  warnings = [];
  vi.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(String(text)));
});
afterEach(() => void vi.restoreAllMocks());

const Row = z.object({ id: z.number() });
const price = z.number().transform((euros) => Math.round(euros * 100));
const key = ['id'] as const;
const SOUND = { invalid: 0, stale: 0, missing: 0, duplicates: 0 };
const openRaw = () => bucket.table('t', z.looseObject({ id: z.number() }), { key });

describe('update', () => {
  test.each<[string, z.ZodType, unknown]>([
    ['a price', price, 19.99],
    ['text that becomes a list', z.string().transform((text) => text.split(',')), 'a,b'],
    ['a default before a transform', z.number().default(2).pipe(price), undefined],
    ['a default behind a transform', price.default(2), undefined],
    ['a sorted array', z.array(price).transform((all) => [...all].sort()), [3, 1]],
    ['a record', z.record(z.string(), price), { a: 1, constructor: 2 }],
    ['a set', z.array(z.number()).transform((all) => new Set(all)), [1]],
    ['renamed fields', z.object({ a: price.optional() }).transform(({ a }) => ({ b: a })), { a: 1 }],
    ['an asynchronous transform', z.number().transform(async (number) => number + 1), 1],
  ])('leaves an untouched field unchanged: %s', async (_, field, given) => {
    const table = bucket.table('t', Row.extend({ field, stock: z.number() }), { key });
    await table.set({ id: 1, field: given, stock: 0 });
    const before = await table.get(1);
    await table.update(1, (row) => ({ ...row, stock: 1 }));
    await table.update(1, (row) => Object.assign(row, { stock: 2 }));
    expect(await table.get(1)).toEqual({ ...before, stock: 2 });
  });

  test('transforms a changed field, and validates the row as it will be read', async () => {
    const Item = Row.extend({ price, min: z.number() }).refine((row) => row.price >= row.min, 'too cheap');
    const table = bucket.table('t', Item, { key });
    await table.set({ id: 1, price: 1, min: 0 });
    expect(await table.update(1, (row) => ({ ...row, price: 2 }))).toMatchObject({ price: 200 });
    await expect(table.update(1, (row) => ({ ...row, min: 201 }))).rejects.toThrow('too cheap');
  });

  test('keeps renamed fields, and computes derived ones again', async () => {
    const Item = Row.extend({ price, count: z.number(), nick: z.string().optional() }).transform(
      ({ nick, ...row }) => ({ ...row, name: nick, total: row.price * row.count }),
    );
    const table = bucket.table('t', Item, { key });
    await table.set({ id: 1, price: 1, count: 1, nick: 'a' });
    for (const count of [2, 3]) await table.update(1, (row) => ({ ...row, count }));
    expect(await table.get(1)).toEqual({ id: 1, price: 100, count: 3, name: 'a', total: 300 });
    expect(await table.update(1, (row) => ({ ...row, nick: 'b' }))).toMatchObject({ name: 'b', price: 100 });
  });

  test('stores defaults and caught values, and no unknown field of the callback', async () => {
    const Item = Row.extend({
      price,
      seed: z.number().default(Math.random),
      mode: z.literal('a').catch('a'),
    });
    await openRaw().set({ id: 1, price: 1, mode: 'b', newer: 1 });
    const row = await bucket.table('t', Item, { key }).update(1, (old) => ({ ...old, stray: 1 }));
    expect(await openRaw().get(1)).toEqual({ id: 1, price: 1, mode: 'a', newer: 1, seed: row!.seed });
  });

  const Line = z.object({ sku: z.string(), price, count: z.number() });
  type Lines = z.output<typeof Line>[];
  const [a, b] = [
    { sku: 'a', price: 1, count: 1, note: 'A' },
    { sku: 'b', price: 2, count: 1, note: 'B' },
  ];
  const added = { sku: 'c', price: 3, count: 1 };
  test.each<[string, (lines: Lines) => Lines, object[]]>([
    ['reversed in place', (lines) => lines.reverse(), [b, a]],
    ['copied behind a new one', (lines) => [added, ...structuredClone(lines)], [added, a, b]],
    ['replaced', (lines) => [added, lines[1]!], [added, b]],
    ['filtered and changed', (lines) => [{ ...lines[1]!, count: 5 }], [{ sku: 'b', price: 2, count: 5 }]],
  ])('tracks array elements that are %s', async (_, change, lines) => {
    await openRaw().set({ id: 1, lines: [a, b] });
    const table = bucket.table('t', Row.extend({ lines: z.array(Line) }), { key });
    await table.update(1, (row) => ({ ...row, lines: change(row.lines) }));
    expect(await openRaw().get(1)).toEqual({ id: 1, lines });
  });

  describe.each<[string, (prices: number[]) => number[]]>([
    ['sorts', (prices) => prices.toSorted((one, other) => one - other)],
    ['filters', (prices) => prices.filter((cents) => cents > 0)],
    ['rids of duplicates', (prices) => [...new Set(prices)]],
  ])('an array that the schema %s', (_, arrange) => {
    const Prices = z.array(price).transform(arrange);

    test('transforms only a new element, at any depth', async () => {
      const table = bucket.table('t', Row.extend({ top: Prices, nested: z.array(Prices) }), { key });
      await table.set({ id: 1, top: [5, 0, 3, 3, 2], nested: [[5, 0, 3, 3, 2]] });
      const change = (prices: number[]) => [...prices.filter((cents) => cents !== 200), 1];
      await table.update(1, (row) => ({ id: 1, top: change(row.top), nested: row.nested.map(change) }));
      const expected = arrange([500, 0, 300, 300, 100]);
      expect(await table.get(1)).toEqual({ id: 1, top: expected, nested: [expected] });
    });
  });

  test('tracks an element whose change moves it in a sorted and filtered array', async () => {
    const lines = z
      .array(Line)
      .transform((all) => all.filter(({ count }) => count > 0).sort((one, other) => one.count - other.count));
    await openRaw().set({ id: 1, lines: [{ ...b, count: 2 }, { ...added, count: 0 }, a] });
    const updated = await bucket.table('t', Row.extend({ lines }), { key }).update(1, (row) => {
      row.lines[0]!.count = 3;
      return row;
    });
    expect(updated?.lines).toEqual([
      { sku: 'b', price: 200, count: 2 },
      { sku: 'a', price: 100, count: 3 },
    ]);
  });

  test('accepts an array that the callback has converted back to schema input', async () => {
    const table = bucket.table('t', Row.extend({ prices: z.array(price) }), { key });
    await table.set({ id: 1, prices: [1, 100] });
    await table.update(1, (row) => ({ ...row, prices: row.prices.map((cents) => cents / 100) }));
    expect((await table.get(1))?.prices).toEqual([100, 10_000]);
  });

  test('keeps newer nested fields, unless their object is replaced', async () => {
    const Address = z.object({ city: z.string() });
    const home = { city: 'a', floor: 3 };
    await openRaw().set({ id: 1, same: home, mutated: home, replaced: home });
    const table = bucket.table('t', Row.extend({ same: Address, mutated: Address, replaced: Address }), {
      key,
    });
    await table.update(1, (row) => {
      row.mutated.city = 'b';
      return { ...row, replaced: { city: 'b' } };
    });
    expect(await openRaw().get(1)).toEqual({
      id: 1,
      same: home,
      mutated: { city: 'b', floor: 3 },
      replaced: { city: 'b' },
    });
    expect(warnings).toEqual([]);
  });
});

describe('a stored field that reads do not return', () => {
  test.each(['set', 'update'])(
    'is removed with its union variant by %s, unless the schema does not know it',
    async (method) => {
      const Account = z.discriminatedUnion('state', [
        Row.extend({ state: z.literal('active'), email: z.string() }),
        Row.extend({ state: z.literal('erased') }),
      ]);
      await openRaw().set({ id: 1, state: 'active', email: 'a', newer: 1 });
      const [table, erased] = [bucket.table('t', Account, { key }), { id: 1, state: 'erased' } as const];
      await (method === 'set' ? table.set(erased) : table.update(1, (row) => ({ ...row, ...erased })));
      expect(await openRaw().get(1)).toEqual({ ...erased, newer: 1 });
    },
  );

  test('is removed from a nested object too, next to a default that cannot be stored', async () => {
    const Plan = z.object({ price, fee: price.default(1) });
    const Account = z.union([
      Row.extend({ state: z.literal('active'), plan: Plan.extend({ card: z.string() }) }),
      Row.extend({ state: z.literal('erased'), plan: Plan }),
    ]);
    await openRaw().set({ id: 1, state: 'active', plan: { price: 1, card: 'a', newer: 1 } });
    await bucket.table('t', Account, { key }).update(1, (row) => ({ ...row, state: 'erased' }));
    expect((await openRaw().get(1))?.plan).toEqual({ price: 1, newer: 1 });
  });

  test('is named in one warning, without its value', async () => {
    const Secrets = Row.extend({
      token: z
        .string()
        .length(6)
        .transform((text) => btoa(text)),
      cards: z.array(z.object({ number: z.string().transform((text) => `**** ${text.slice(-4)}`) })),
      login: z.object({ pin: z.number() }).transform(() => ({ hasPin: true })),
    });
    const row = { id: 1, token: 'sesame', cards: [{ number: '4242 4242' }], login: { pin: 4242 } };
    await bucket.table('secrets', Secrets, { key }).setMany([row, row]);
    await bucket.json(Secrets).set('k', row);
    expect(warnings.map((text) => text.split(' is stored')[0])).toEqual(
      ["table 'secrets'", 'json'].flatMap((owner) =>
        ['token', 'cards.number', 'login.pin'].map((field) => `${owner}: the field ${field}`),
      ),
    );
    expect(warnings.join()).not.toMatch(/sesame|4242/);
  });

  test('is not reported for ordinary transforms', async () => {
    const Plain = z
      .object({
        price,
        mail: z.string().trim().toLowerCase(),
        at: z.coerce.date(),
        count: z.coerce.number(),
        flag: z.stringbool(),
        tags: z.array(z.string()).transform((tags) => [...tags].sort()),
      })
      .transform(({ mail, ...rest }) => ({ ...rest, email: mail }));
    await bucket.json(Plain).set('k', {
      price: 19.99,
      mail: ' A@b ',
      at: '2020-01-01',
      count: '07',
      flag: 'yes',
      tags: ['b', 'a'],
    });
    expect(warnings).toEqual([]);
  });
});

describe('an index on a field that a new schema transforms differently', () => {
  const declare = (email: z.ZodString, version?: number, name = 't') =>
    bucket.table(name, Row.extend({ email }), { key, unique: { byEmail: ['email'] }, version });
  const lower = z.string().toLowerCase();

  test.each(['prepare', 'get'])(
    'warns at %s without a version, and is repaired by rewrite',
    async (method) => {
      await declare(z.string(), undefined, method).set({ id: 1, email: 'Ada' });
      const next = declare(lower, undefined, method);
      await (method === 'get' ? next.get(1) : next.prepare());
      expect(warnings).toEqual([expect.stringMatching(/field email.*rewrite\(\)/)]);
      expect(await next.check()).toMatchObject({ ...SOUND, rows: 1, stale: 1, samples: { stale: [1] } });
      await next.rewrite();
      expect(await next.check()).toMatchObject(SOUND);
    },
  );

  test('rejects calls until prepare has succeeded for its version', async () => {
    const [old, next] = [declare(z.string(), 1), declare(lower, 2)];
    await old.setMany(['Ada', 'ADA', 'bob'].map((email, id) => ({ id, email })));
    expect(await next.check()).toMatchObject({ ...SOUND, stale: 2, duplicates: 1 });
    await expect(next.prepare()).rejects.toMatchObject({ duplicate: { table: 't', index: 'byEmail' } });
    const row = { id: 2, email: 'ada' };
    for (const call of [
      () => next.set(row),
      () => next.setIfAbsent(row),
      () => next.setMany([row, row]),
      () => next.update(2, () => row),
      () => next.delete(2),
      () => next.index('byEmail').get('bob'),
      () => next.index('byEmail').count(),
      () => bucket.transaction((tx) => tx.table(next).set(row)),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
    await old.delete(1);
    await next.prepare();
    await old.prepare();
    await expect(next.set(row)).rejects.toHaveProperty('duplicate');
    expect(await next.index('byEmail').get('ada')).toMatchObject({ id: 0 });
    expect(warnings).toEqual([]);
    for (const version of [-1, 1.5, Number.NaN])
      expect(() => declare(lower, version)).toThrow('whole number');
  });

  test('gets its missing entries back from rewrite, and rows keep their expiry', async () => {
    const table = declare(lower);
    await table.set({ id: 1, email: 'a' }, { ttlMs: 1000 });
    await bucket.delete('table:t:index:byEmail:sa#');
    await openRaw().set({ id: 2 });
    expect(await table.check()).toMatchObject({ rows: 2, samples: { missing: [1], invalid: [2] } });
    await expect(table.rewrite()).rejects.toMatchObject({ code: 'WRONG_TYPE' });
    expect(await table.index('byEmail').count()).toBe(1);
    store.machine.nowMs += 2000;
    await table.delete(2);
    expect(await table.index('byEmail').count()).toBe(0);
    await table.drop();
    expect(await collect(bucket.entries({ prefix: 'table:' }))).toEqual([]);
  });

  test('warns if the catalog has other fields under its name', async () => {
    await bucket.table('other', Row, { key, unique: { byEmail: ['id'] } }).prepare();
    await declare(lower, undefined, 'other').set({ id: 1, email: 'a' });
    expect(warnings).toEqual([expect.stringContaining('not enforced')]);
  });
});

test('a loose schema has typed keys, and the error for z.date() suggests z.coerce.date()', async () => {
  const Visit = z.looseObject({ id: z.number(), at: z.date() });
  const visits = bucket.table('t', Visit, { key, indexes: { byTime: ['at'] } });
  expectTypeOf<Parameters<typeof visits.get>[0]>().toEqualTypeOf<number | readonly [number]>();
  // @ts-expect-error The field is not declared.
  bucket.table('t', Visit, { key: ['di'] });
  await expect(visits.set({ id: 1, at: new Date() })).rejects.toMatchObject({
    remedy: expect.stringContaining('z.coerce.date()'),
  });
});
