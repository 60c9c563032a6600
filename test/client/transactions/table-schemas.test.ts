/** Tables whose schemas transform, hide and change fields. */
import { isDeepStrictEqual } from 'node:util';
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
const list = z.string().transform((text) => text.split(','));
const key = ['id'] as const;
const SOUND = { invalid: 0, stale: 0, missing: 0, duplicates: 0 };
const openRaw = () => bucket.table('t', z.looseObject({ id: z.number() }), { key });

describe('update', () => {
  test.each<[string, z.ZodType, unknown]>([
    ['text that becomes a list', list, 'a,b'],
    ['a default before a transform', list.prefault('a'), undefined],
    ['a default behind a transform', list.default(['a']), undefined],
    ['a sorted array', z.array(list).transform((all) => [...all].sort()), ['b', 'a']],
    ['a record', z.record(z.string(), list), { a: 'a', constructor: 'b' }],
    ['a set', z.array(z.number()).transform((all) => new Set(all)), [1]],
    ['renamed fields', z.object({ a: z.number() }).transform(({ a }) => ({ b: a })), { a: 1 }],
    ['an asynchronous transform', z.string().transform(async (text) => [text]), 'a'],
  ])('leaves an untouched field unchanged: %s', async (_, field, given) => {
    const table = bucket.table('t', Row.extend({ field, stock: z.number() }), { key });
    await table.set({ id: 1, field: given, stock: 0 });
    const before = await table.get(1);
    await table.update(1, (row) => ({ ...row, stock: 1 }));
    await table.update(1, (row) => Object.assign(row, { stock: 2 }));
    expect(await table.get(1)).toEqual({ ...before, stock: 2 });
  });

  test('takes a changed field as input, and validates the row as it will be read', async () => {
    const Item = Row.extend({ list, min: z.number() }).refine((row) => row.list.length >= row.min, 'too few');
    const table = bucket.table('t', Item, { key });
    await table.set({ id: 1, list: 'a', min: 0 });
    const updated = await table.update(1, (row) => ({ ...row, list: [...row.list, 'b'].join() }));
    expect(updated?.list).toEqual(['a', 'b']);
    await expect(table.update(1, (row) => ({ ...row, list: 'a', min: 2 }))).rejects.toThrow('too few');
  });

  test('computes derived fields again', async () => {
    const Item = Row.extend({ count: z.number() }).transform((row) => ({ ...row, total: 5 * row.count }));
    const table = bucket.table('t', Item, { key });
    await table.set({ id: 1, count: 1 });
    for (const count of [2, 3]) await table.update(1, (row) => ({ ...row, count }));
    expect(await table.get(1)).toEqual({ id: 1, count: 3, total: 15 });
  });

  test.each([undefined, 'a,b'])(
    'with a callback is rejected if the schema would ignore a renamed field (beside the list %s)',
    async (tags) => {
      const Item = Row.extend({ tags: list.optional(), count: z.number(), nick: z.string().optional() });
      const table = bucket.table(
        't',
        Item.transform(({ nick, ...row }) => ({ ...row, name: nick })),
        { key },
      );
      await table.set({ id: 1, tags, count: 1, nick: 'a' });
      await expect(table.update(1, (row) => ({ ...row, tags, count: 2 }))).rejects.toMatchObject({
        message: expect.stringContaining('the field name'),
        remedy: expect.stringContaining('update(key, fields)'),
      });
      expect(await table.update(1, { count: 2 })).toMatchObject({ name: 'a', count: 2 });
    },
  );

  test('does not take a new instance with other private fields for the old one', async () => {
    class Money {
      readonly #cents: number;
      constructor(cents: number) {
        this.#cents = cents;
      }
      get cents(): number {
        return this.#cents;
      }
    }
    const Item = Row.extend({ price: z.int().transform((cents) => new Money(cents)), count: z.int() });
    const table = bucket.table('t', Item, { key });
    await table.set({ id: 1, price: 500, count: 1 });
    expect((await table.update(1, (row) => ({ ...row, count: 2 }) as never))?.price.cents).toBe(500);
    await expect(table.update(1, (row) => ({ ...row, price: new Money(7) }) as never)).rejects.toThrow(
      'price',
    );
  });

  test('stores defaults and caught values, and no unknown field of the callback', async () => {
    const Item = Row.extend({
      price: z.number(),
      seed: z.number().default(Math.random),
      mode: z.literal('a').catch('a'),
    });
    await openRaw().set({ id: 1, price: 1, mode: 'b', newer: 1 });
    const row = await bucket.table('t', Item, { key }).update(1, (old) => ({ ...old, stray: 1 }));
    expect(await openRaw().get(1)).toEqual({ id: 1, price: 1, mode: 'a', newer: 1, seed: row!.seed });
  });

  test('keeps the ignored fields of an element whose number is stored as text, also if the schema sorts', async () => {
    const lines = [
      { sku: 'B', price: '12.50', note: 'second' },
      { sku: 'A', price: '1.10', note: 'first' },
    ];
    await openRaw().set({ id: 1, lines });
    const Line = z.object({ sku: z.string().toLowerCase(), price: z.coerce.number() });
    const Sorted = z.array(Line).overwrite((all) => all.toSorted((one, other) => one.price - other.price));
    await bucket.table('t', Row.extend({ lines: Sorted }), { key }).update(1, (row) => {
      row.lines[0]!.price = 2;
      return row;
    });
    expect(await openRaw().get(1)).toMatchObject({
      lines: [{ price: 2, note: 'first' }, { note: 'second' }],
    });
  });

  describe('keeps the ignored fields of each element', () => {
    const split = z.string().transform((text) => text.split(','));
    const Plain = z.array(z.object({ tag: z.string(), count: z.int() }));
    const Sorted = Plain.overwrite((all) => all.toSorted((one, other) => one.tag.localeCompare(other.tag)));
    const listOf = (tag: z.ZodType) => z.array(z.object({ tag, count: z.int() }));
    const NO_LINE = Symbol('a null in the place of an element');
    const nullableOf = (tag: z.ZodType) => z.array(z.object({ tag, count: z.int() }).nullable());
    const without = (tag: z.ZodType, dropped: unknown) =>
      listOf(tag).overwrite((all) => all.filter((line) => !isDeepStrictEqual(line.tag, dropped)));
    const Tags = z.array(z.string());
    const Notes = z.object({ lines: z.array(z.object({ note: z.int().optional() }).nullable()) });
    type Lines = ({ count: number } | null)[];

    /** Returns the stored notes after the change. Each note is the position at which its element was stored. */
    async function listNotes(schema: z.ZodType, tags: unknown[], change: (lines: Lines) => unknown) {
      await openRaw().set({
        id: 1,
        total: 0,
        lines: tags.map((tag, note) => (tag === NO_LINE ? null : { tag, count: 0, note })),
      });
      const table = bucket.table('t', Row.extend({ total: z.int(), lines: schema as z.ZodType<Lines> }), {
        key,
      });
      await table.update(1, (row) => {
        change(row.lines);
        return Object.assign(row, { total: 1 });
      });
      const { lines } = Notes.parse(await openRaw().get(1));
      return lines.map((line) => line?.note);
    }

    test.each([
      ['beside a null', listOf(split.nullable()), ['a', null, 'b']],
      ['beside its converted twin', listOf(z.string().trim()), [' a', 'a']],
      ['that the schema sorts beside its twin', Sorted, ['b', 'a', 'a']],
    ])('of an unchanged array, also of one %s', async (_, schema, tags) => {
      expect(await listNotes(schema, tags, () => {})).toEqual([...tags.keys()]);
    });

    test.each([
      ['beside its converted twin', listOf(z.string().trim()), [' a', 'a'], [0, 1]],
      ['that the schema sorts beside its twin', Sorted, ['b', 'a', 'a'], [1, 2, 0]],
      ['that the schema sorts beside one in another case', Sorted, ['A', 'a'], [1, 0]],
      ['whose null becomes a list', listOf(z.null().transform(() => [])), [null, null], [0, 1]],
      ['beside its twin and a null', nullableOf(z.string().trim()), [' a', 'a', NO_LINE], [0, 1, undefined]],
      [
        'beside a list and a null',
        nullableOf(Tags.nullable().transform((tags) => tags ?? [])),
        [null, ['x'], NO_LINE],
        [0, 1, undefined],
      ],
      ['that a filter tells apart by a list', without(Tags, []), [[], ['b']], [1]],
      [
        'that a filter tells apart by an object',
        without(z.object({ on: z.boolean() }), { on: false }),
        [{ on: false }, { on: true }],
        [1],
      ],
      [
        'that a filter tells apart by a default',
        without(z.string().default('b'), 'b'),
        [undefined, 'c'],
        [1],
      ],
    ])('that is changed in place, also of one %s', async (_, schema, tags, notes) => {
      const count = (lines: Lines) => lines.map((line) => line && line.count++);
      expect(await listNotes(schema, tags, count)).toEqual(notes);
    });

    test('that changes places with an equal one, or with a copy of that', async () => {
      expect(await listNotes(Plain, ['a', 'a', 'a'], (lines) => lines.reverse())).toEqual([2, 1, 0]);
      const rotate = (lines: Lines) => lines.push({ ...lines.shift()! });
      expect(await listNotes(Plain, ['a', 'a'], rotate)).toEqual([1, 0]);
    });

    test('that stays when its twin, whose value the schema has replaced, is removed', async () => {
      expect(await listNotes(listOf(z.enum(['a']).catch('a')), ['x', 'a'], (lines) => lines.shift())).toEqual(
        [1],
      );
    });
  });

  test('keeps the ignored fields of an element that the schema normalizes and the callback changes in place', async () => {
    const line = { sku: ' A', day: '2027-01-05', count: 1, note: 'newer' };
    await openRaw().set({ id: 1, lines: [line] });
    const Normalized = z.object({
      sku: z.string().trim().toLowerCase(),
      day: z.coerce.date(),
      count: z.int(),
    });
    await bucket.table('t', Row.extend({ lines: z.array(Normalized) }), { key }).update(1, (row) => {
      row.lines[0]!.count++;
      return row;
    });
    expect(await openRaw().get(1)).toMatchObject({ lines: [{ count: 2, note: 'newer' }] });
  });

  const Line = z.object({ sku: z.string(), price: z.number(), count: z.number() });
  type Lines = z.output<typeof Line>[];
  const [a, b] = [
    { sku: 'a', price: 1, count: 1, note: 'A' },
    { sku: 'b', price: 2, count: 1, note: 'B' },
  ];
  const added = { sku: 'c', price: 3, count: 1 };
  test.each<[string, (lines: Lines) => Lines, object[]]>([
    ['reversed in place', (lines) => lines.reverse(), [b, a]],
    ['copied behind a new one', (lines) => [added, ...structuredClone(lines)], [added, a, b]],
    ['changed in place', (lines) => [Object.assign(lines[1]!, { count: 5 })], [{ ...b, count: 5 }]],
    ['replaced', (lines) => [added, lines[1]!], [added, b]],
    ['filtered and changed', (lines) => [{ ...lines[1]!, count: 5 }], [{ sku: 'b', price: 2, count: 5 }]],
  ])('tracks array elements that are %s', async (_, change, lines) => {
    await openRaw().set({ id: 1, lines: [a, b] });
    const table = bucket.table('t', Row.extend({ lines: z.array(Line) }), { key });
    await table.update(1, (row) => ({ ...row, lines: change(row.lines) }));
    expect(await openRaw().get(1)).toEqual({ id: 1, lines });
  });

  test('removes the right element of an array that the schema sorts, and gives no element the fields of another', async () => {
    const lines = z.array(Line).transform((all) => all.toSorted((one, other) => one.price - other.price));
    await openRaw().set({ id: 1, lines: [b, a] });
    const table = bucket.table('t', Row.extend({ lines }), { key });
    await table.update(1, (row) => ({ ...row, lines: row.lines.slice(1) }));
    expect((await openRaw().get(1))?.lines).toEqual([b]);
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
      { sku: 'b', price: 2, count: 2 },
      { sku: 'a', price: 1, count: 3 },
    ]);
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
    const Plan = z.object({ price: z.number(), tags: list.default([]) });
    const Account = z.union([
      Row.extend({ state: z.literal('active'), plan: Plan.extend({ card: z.string() }) }),
      Row.extend({ state: z.literal('erased'), plan: Plan }),
    ]);
    await openRaw().set({ id: 1, state: 'active', plan: { price: 1, card: 'a', newer: 1 } });
    await bucket.table('t', Account, { key }).update(1, (row) => ({ ...row, state: 'erased' }) as never);
    expect((await openRaw().get(1))?.plan).toEqual({ price: 1, newer: 1 });
  });
});

describe('an index on a field that a new schema transforms differently', () => {
  const declare = (email: z.ZodString, version?: number, name = 't') =>
    bucket.table(name, Row.extend({ email }), { key, unique: { byEmail: ['email'] }, version });
  const lower = z.string().toLowerCase();

  test('makes prepare reject without a raised version, and is repaired by rewrite', async () => {
    await declare(z.string()).set({ id: 1, email: 'Ada' });
    const next = declare(lower);
    await expect(next.prepare()).rejects.toThrow(/field email.*version: 2/);
    expect(await next.check()).toMatchObject({ ...SOUND, rows: 1, stale: 1, samples: { stale: [1] } });
    await next.rewrite();
    expect(await next.check()).toMatchObject(SOUND);
  });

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
    expect(await table.index('byEmail').count({ prefix: ['a'] })).toBe(1);
    store.machine.nowMs += 2000;
    await table.delete(2);
    expect(await table.index('byEmail').count()).toBe(0);
    await table.drop();
    expect(await collect(bucket.entries({ prefix: 'table:' }))).toEqual([]);
  });

  test('rejects writes if the catalog has other fields under its name', async () => {
    await bucket.table('other', Row, { key, unique: { byEmail: ['id'] } }).prepare();
    await expect(declare(lower, undefined, 'other').set({ id: 1, email: 'a' })).rejects.toThrow(
      'another definition',
    );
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
