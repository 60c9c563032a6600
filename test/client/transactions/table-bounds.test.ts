/** Ranges of tables by name, bounds of the wrong type, and the filter of a page. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import { LIMITS } from '../../../src/base/limits.js';
import { type Bucket, range } from '../../../src/client/index.js';
import { beforeEachWithBucket, recordWarnings } from './setup.js';

const toDay = (day: number): Date => new Date(Date.UTC(2020, 0, day));

let bucket: Bucket;
beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

async function openReadings(days = 3) {
  const Reading = z.object({ sensor: z.string(), at: z.coerce.date(), day: z.int() });
  const readings = bucket.table('readings', Reading, {
    key: ['sensor', 'at'],
    indexes: { byDay: ['day'] },
    version: 1,
  });
  for (const sensor of ['1', '10', 's'])
    await readings.setMany(Array.from({ length: days }, (_, day) => ({ sensor, at: toDay(day), day })));
  return readings;
}

test.each([
  [{ sensor: '1' }, '1/0 1/1 1/2'],
  [{ at: toDay(1), sensor: '1' }, '1/1'],
  [{ sensor: '1', at: range({ lt: toDay(1) }) }, '1/0'],
  [{ sensor: '1', at: range({ lte: toDay(1) }) }, '1/0 1/1'],
  [{ sensor: '1', at: range({ gt: toDay(1) }) }, '1/2'],
  [{ sensor: '1', at: range({ gte: toDay(1), lt: toDay(2) }) }, '1/1'],
  [{ sensor: '1', at: range({ gt: toDay(2), lt: toDay(0) }) }, ''],
  [{ sensor: range({ lte: '1' }) }, '1/0 1/1 1/2'],
  [{ sensor: range({ gt: '1', startsWith: '1' }) }, '10/0 10/1 10/2'],
])('where %j reads and clears the rows %j', async (where, expected) => {
  const readings = await openReadings();
  const { rows } = await readings.page({ where });
  expect(rows.map(({ sensor, day }) => `${sensor}/${day}`).join(' ')).toBe(expected);
  expect([await readings.clear({ where }), await readings.count()]).toEqual([rows.length, 9 - rows.length]);
});

test.each([
  [{ to: ['s'] }, 'clear has no prefix'],
  [{ from: ['1'] }, 'clear has no prefix'],
  [{ prefix: [], to: [toDay(1)] }, 'a date for the field sensor'],
  [{ prefix: [], from: [5] }, 'a number for the field sensor'],
  [{ prefix: ['1'], from: [toDay(1).getTime()] }, 'a number for the field at'],
  [{ where: { sensor: '1', at: range({ lt: 'yesterday' }) } }, 'text for the field at'],
  [{ where: { at: range({ lt: toDay(1) }) } }, 'one value for the field sensor'],
  [{ where: { sensor: '1', day: 1 } }, "the field 'day'"],
  [{ where: { sensor: undefined } }, 'undefined for the field sensor'],
  [{ where: { sensor: '1', at: range({ lt: undefined as never }) } }, 'undefined for the field at'],
  [{ where: { sensor: '1', at: range({ before: toDay(1) } as never) } }, "unknown operator 'before'"],
  [{ where: { sensor: '1' }, to: ['s'] }, 'combined with to'],
  [{ where: {} }, 'an empty where'],
  [{ where: { sensor: range({}) } }, 'an empty condition'],
  [{ where: { sensor: range({ startsWith: '' }) } }, 'an empty condition'],
  [{ prefix: ['s1'], to: [] }, 'an empty to'],
  [{ after: '' }, 'an empty after'],
  [{ filter: () => false }, 'no option filter'],
])('clear rejects %j before it deletes a row', async (options, message) => {
  const readings = await openReadings();
  await expect(readings.clear(options as never)).rejects.toThrow(message);
  expect(await readings.count()).toBe(9);
});

test('clear takes a bound of the first field with an empty prefix', async () => {
  expect(await (await openReadings()).clear({ prefix: [], to: ['s'] })).toBe(6);
});

test.each([
  ['{"gt":""}', 'sensor: range({ gt: … })'],
  ['{}', 'sensor: range({ gte: …, lt: … })'],
  [JSON.stringify(range({ gt: '' })), 'a plain object for the field sensor'],
  ['{"Symbol(quoin.condition)":"range","bounds":{"gt":""}}', 'a plain object for the field sensor'],
  ['null', 'null for the field sensor'],
  ['["1"]', 'for the field sensor is invalid'],
])('the value %s of a request is no condition, in reads and in clear', async (body, message) => {
  const readings = await openReadings();
  const where = { sensor: JSON.parse(body) as string };
  await expect(readings.page({ where })).rejects.toThrow(message);
  await expect(readings.count({ where })).rejects.toThrow(message);
  await expect(readings.clear({ where })).rejects.toThrow(message);
  expect(await readings.count()).toBe(9);
});

test('the types reject a plain object, null, and a condition of another type', async () => {
  const readings = await openReadings();
  const calls = [
    // @ts-expect-error: A condition needs `range`.
    () => readings.count({ where: { sensor: { gt: '' } } }),
    // @ts-expect-error: Null is no value.
    () => readings.count({ where: { sensor: null } }),
    // @ts-expect-error: The field holds text.
    () => readings.clear({ where: { sensor: range({ gt: 1 }) } }),
    // @ts-expect-error: Only text has a start.
    () => readings.clear({ where: { sensor: '1', at: range({ startsWith: 'x' }) } }),
  ];
  for (const call of calls) await expect(call()).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
});

test('values and positions may be as long as a key, and no longer', async () => {
  const names = bucket.table('names', z.object({ name: z.string() }), { key: ['name'] });
  const name = 'n'.repeat(LIMITS.maxKeyBytes - 'table:names:row:s#'.length);
  await names.setMany([{ name }, { name: 'z' }]);
  const { rows, next } = await names.page({ where: { name: range({ gte: name }) }, limit: 1 });
  expect([rows[0]?.name === name, (await names.page({ after: next })).rows]).toEqual([true, [{ name: 'z' }]]);
  for (const options of [
    { where: { name: `${name}n` } },
    { where: { name: range({ lt: ' '.repeat(name.length / 2) }) } },
    { from: ['n'.repeat(20_000_000)] },
    { after: `${next}00` },
    { after: '00'.repeat(10_000_000) },
  ])
    await expect(names.page(options)).rejects.toMatchObject({ code: 'KEY_TOO_LARGE' });
});

test('clear rejects a date for serial numbers that only resemble months', async () => {
  const parts = bucket.table('parts', z.object({ serial: z.string() }), { key: ['serial'] });
  await parts.set({ serial: '1001-17' });
  await expect(parts.clear({ to: [toDay(1) as never] })).rejects.toThrow('a date for the field serial');
});

test.each([
  ['a field of any type', z.any(), [1, 2, 3], '2', 2],
  ['a field of any JSON', z.json(), [1, 2, 3], '2', 2],
  ['padded months', z.string(), ['2020-01-01', '2020-01-05', '2020-09-01'], '2020-1-2', '2020-01-02'],
  ['ISO times', z.string(), [1, 2, 3].map((day) => toDay(day).toJSON()), String(toDay(2)), '2020-01-02'],
  ['ISO days', z.iso.date(), ['2020-01-01', '2020-01-02', '2020-01-03'], '20200102', '2020-01-02'],
])('clear judges its bound by the stored keys of %s', async (_kind, id, ids, wrong, right) => {
  const things = bucket.table('things', z.object({ id }), { key: ['id'] });
  await things.setMany(ids.map((id) => ({ id })));
  await expect(things.clear({ to: [wrong] })).rejects.toThrow('for the field id');
  expect([await things.clear({ prefix: [wrong] }), await things.clear({ to: [right] })]).toEqual([0, 1]);
});

test('clear takes text that only marks an end of ISO days', async () => {
  const days = bucket.table('days', z.object({ day: z.string() }), { key: ['day'] });
  await days.setMany(['2020-01-01', '2020-01-02', '2021-01-01', '2022-01-01'].map((day) => ({ day })));
  for (const end of ['2020-01-01~', '2020\uffff', '2021~', 'zzz'])
    expect(await days.clear({ to: [end] })).toBe(1);
});

test('a read rejects a bound of another type, also in an index', async () => {
  const byDay = (await openReadings()).index('byDay');
  expect(await byDay.count({ where: { day: range({ lt: 1 }) } })).toBe(3);
  await expect(byDay.count({ to: ['1' as never] })).rejects.toThrow('text for the field day');
});

test('clear takes either type of a key with mixed types, also one that no row has', async () => {
  const things = bucket.table('things', z.object({ id: z.union([z.int(), z.string()]) }), { key: ['id'] });
  await things.setMany([{ id: 1 }, { id: 2 }, { id: 'a' }, { id: 'b' }]);
  expect([await things.clear({ to: ['b'] }), await things.clear({ from: [0] })]).toEqual([3, 1]);
});

test('a filter fills its page from beyond the first batch of rows, and the next page continues there', async () => {
  const readings = await openReadings(120);
  const query = { limit: 2, filter: ({ day }: { day: number }) => day === 110 };
  const readPages = async (source: {
    page(options: typeof query & { after: string | undefined }): ReturnType<typeof readings.page>;
  }) => {
    const first = await source.page({ ...query, after: '' });
    const second = await source.page({ ...query, after: first.next });
    expect([first, second]).toMatchObject([
      { rows: [{ sensor: '1' }, { sensor: '10' }] },
      { rows: [{ sensor: 's' }], next: undefined },
    ]);
  };
  const warnings = recordWarnings();
  await readPages(readings);
  await readPages(readings.index('byDay'));
  await bucket.transaction((tx) => readPages(tx.table(readings)));
  expect(warnings).toEqual([]);
});

test.each([
  [{ where: { sensor: '1' } }],
  [{ prefix: ['1'] }],
  ['byDay'],
  [['1', toDay(0)]],
  [{ sensor: '1' }],
])('drop rejects %j instead of deleting the whole table', async (argument) => {
  const readings = await openReadings();
  await expect(readings.drop(argument as never)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
  expect(await readings.count()).toBe(9);
});
