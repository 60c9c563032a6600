/** `prepare` and `rewrite` reject before they lose a value, and the errors of a table speak of what the caller wrote. */
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Bucket, QuoinError } from '../../../src/client/index.js';
import { beforeEachWithBucket, collect } from './setup.js';

type Upgrade = (row: Record<string, unknown>) => unknown;

let bucket: Bucket;
beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

const key = ['id'] as const;
const Id = z.object({ id: z.int() });
const Guest = Id.extend({ mobile: z.string().optional(), home: z.object({ city: z.string() }).optional() });
const openRaw = () => bucket.table('guests', Id.loose(), { key });
const openNext = (upgrade: Upgrade, dropped?: string[]) =>
  bucket.table('guests', Guest, { key, upgrade, dropped, version: 2 });
const listKeys = () => collect(bucket.entries({ prefix: 'table:' }));
const catchError = (call: Promise<unknown>) =>
  call.then(
    () => expect.fail('the call has succeeded'),
    (error: QuoinError) => error,
  );

describe.each(['prepare', 'rewrite'] as const)('%s', (method) => {
  test('writes nothing if only a row of a later batch would lose a value, until the field is dropped', async () => {
    await openRaw().setMany(
      Array.from({ length: 120 }, (_, id) => ({
        id,
        phone: `555-${id}`,
        ...(id === 110 && { fax: 'secret' }),
      })),
    );
    const before = await listKeys();
    const upgrade: Upgrade = ({ phone, fax: _, ...row }) => ({ mobile: phone, ...row });
    for (const dropped of [undefined, ['phone'], ['fa']]) {
      const { code, message, remedy } = await catchError(openNext(upgrade, dropped)[method]());
      expect([code, message, remedy]).toEqual([
        'CONDITION_FAILED',
        expect.stringContaining('of "fax" in 1 row (first 110);'),
        expect.stringContaining(`dropped: ${JSON.stringify([...(dropped ?? []), 'fax'])}`),
      ]);
    }
    expect(await listKeys()).toEqual(before);
    await openNext(upgrade, ['fax'])[method]();
    expect(await openRaw().get(110)).toEqual({ id: 110, mobile: '555-110' });
  });

  test('needs no option for a value that moves, gets a default, or only changes its type', async () => {
    await openRaw().set({ id: 1, mobile: 555, city: 'Bonn', empty: null });
    await openNext(({ id, mobile, city, home }) => ({ id, mobile: String(mobile), home: home ?? { city } }))[
      method
    ]();
    expect(await openRaw().get(1)).toEqual({ id: 1, mobile: '555', home: { city: 'Bonn' } });
  });

  test('removes a dropped field that no read depends on, at any depth, and keeps the others', async () => {
    await openRaw().set({
      id: 1,
      fax: '1',
      newer: 2,
      mobile: '3',
      home: { city: 'Bonn', zip: '4', floor: 5 },
    });
    await openNext((row) => row, ['fax', 'home.zip', 'mobile'])[method]();
    expect(await openRaw().get(1)).toEqual({
      id: 1,
      newer: 2,
      mobile: '3',
      home: { city: 'Bonn', floor: 5 },
    });
  });
});

test.each<[string, z.ZodType, unknown]>([
  ['shortens a text', z.string().transform((text) => text.slice(0, 6)), 'a long biography'],
  ['rounds a number', z.number().transform(Math.round), 12.75],
  ['takes a flag for true', z.coerce.boolean(), 'false'],
  ['rounds a long id', z.coerce.number(), '12345678901234567891'],
  ['replaces a value', z.preprocess((value) => (typeof value === 'number' ? value : 0), z.number()), 'gold'],
])('a migration whose schema %s rejects until the field is dropped', async (_, field, stored) => {
  await openRaw().set({ id: 1, field: stored });
  const migrate = (dropped: string[]) =>
    bucket.table('guests', Id.extend({ field }), { key, dropped, version: 2 }).prepare();
  await expect(migrate([])).rejects.toThrow('would lose the values of "field"');
  expect(await openRaw().get(1)).toEqual({ id: 1, field: stored });
  await migrate(['field']);
  expect(await openRaw().get(1)).toEqual({ id: 1, field: field.parse(stored) });
});

test('a migration whose schema cuts a time to its day rejects', async () => {
  await openRaw().set({ id: 1, at: '2027-01-05T10:30:00Z' });
  const at = z.coerce.date().transform((date) => new Date(date.toISOString().slice(0, 10)));
  const migration = bucket.table('guests', Id.extend({ at }), { key, version: 2 }).prepare();
  await expect(migration).rejects.toThrow('would lose the values of "at"');
});

test('a migration needs no option for a schema that writes the same time in another form', async () => {
  await openRaw().set({ id: 1, at: '2027-01-05T10:00:00Z' });
  const at = z.string().transform((text) => new Date(text).toISOString());
  await bucket.table('guests', Id.extend({ at }), { key, version: 2 }).prepare();
  expect(Date.parse((await openRaw().get(1))?.at as string)).toBe(Date.UTC(2027, 0, 5, 10));
});

test('a migration needs no option for a schema that changes case, spacing or type', async () => {
  await openRaw().set({ id: 1, mail: ' Ada@Example.com', price: '12.50', at: '2027-01-05T10:00:00+02:00' });
  const Next = Id.extend({
    mail: z.string().trim().toLowerCase(),
    price: z.coerce.number(),
    at: z.coerce.date(),
  });
  await bucket.table('guests', Next, { key, version: 2 }).prepare();
  expect(await openRaw().get(1)).toEqual({
    id: 1,
    mail: 'ada@example.com',
    price: 12.5,
    at: '2027-01-05T08:00:00.000Z',
  });
});

test('rewrite for the same version rejects before it strips a nested field', async () => {
  await openRaw().set({ id: 1, home: { city: 'Bonn', floor: 5 } });
  await expect(bucket.table('guests', Guest, { key }).rewrite()).rejects.toThrow('"home.floor"');
  expect(await bucket.table('guests', Guest, { key, dropped: ['home.floor'] }).rewrite()).toBe(1);
});

test('a dropped object covers its fields, however many they are, and hides no other loss', async () => {
  const scores = Object.fromEntries(Array.from({ length: 1100 }, (_, at) => [`game${at}`, at]));
  await openRaw().set({ id: 1, scores, fax: '1' });
  const { lostFields } = await openNext(({ id }) => ({ id, scores: {} }), ['scores']).prepare({
    dryRun: true,
  });
  expect(lostFields).toEqual([{ field: 'fax', rows: 1, samples: [1] }]);
});

test('dropped must be a list of names', () => {
  for (const dropped of ['fax', [1], null])
    expect(() => openNext((row) => row, dropped as never)).toThrow('dropped');
});

test('a migration that meets an invalid row changes no other, and names the row by its primary key', async () => {
  await openRaw().setMany([
    { id: 1, phone: '1' },
    { id: 4711, phone: 2 },
  ]);
  const before = await listKeys();
  const guests = openNext(({ phone, ...row }) => ({ mobile: phone, ...row }));
  for (const call of [() => guests.prepare(), () => guests.get(4711)])
    await expect(call()).rejects.toThrow("row [4711] of table 'guests' is not as expected: mobile");
  expect(await listKeys()).toEqual(before);
});

test('the error for an option names the method that was called, and lists only its options', async () => {
  const [guests, options] = [openRaw(), { maxStalenessMs: 1 } as object];
  const calls = {
    get: () => guests.get(1, options),
    count: () => guests.count(options),
    page: () => guests.page(options),
    insert: () => guests.insert({ id: 1 }, options),
    update: () => guests.update(1, {}, options),
    delete: () => guests.delete(1, options),
    rewrite: () => guests.rewrite(options),
  };
  for (const [method, call] of Object.entries(calls))
    await expect(call()).rejects.toThrow(
      `a table: the option maxStalenessMs has no effect on table.${method}`,
    );
  await expect(guests.get(1, { unheardOf: 1 } as object)).rejects.toThrow(/known are signal, token$/);
});
