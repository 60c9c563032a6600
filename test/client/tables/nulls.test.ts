/** Rows in which an indexed field is null or missing. */
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { type Bucket, isNull, range } from '../../../src/client/index.js';
import { toReadableKey } from '../../../src/client/inspection/structure-keys.js';
import { inspectTable, readRowPage } from '../../../src/client/inspection/tables.js';
import { BATCH_ROWS } from '../../../src/client/tables/batches.js';
import { WorkerTransport } from '../../../src/embed/worker-transport.js';
import { beforeEachWithBucket, collect } from '../transactions/setup.js';

const Order = z.object({
  id: z.int(),
  userId: z.string(),
  shippedAt: z.iso.date().nullish(),
  invoice: z.int().nullish(),
});
const ROWS = [
  { id: 1, userId: 'ada', shippedAt: '2027-01-05', invoice: 7 },
  { id: 2, userId: 'ada', shippedAt: null, invoice: null },
  { id: 3, userId: 'ada' },
  { id: 4, userId: 'bob' },
  { id: 5, userId: 'bob', shippedAt: '2027-01-07', invoice: 8 },
];

let bucket: Bucket;
const store = beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

const declare = () =>
  bucket.table('orders', Order, {
    key: ['id'],
    indexes: {
      byUser: ['userId', 'shippedAt'],
      byDay: ['shippedAt', 'userId'],
      shipped: { fields: ['userId', 'shippedAt'], sparse: true },
    },
    unique: { byInvoice: ['invoice'] },
  });
const toIds = ({ rows }: { rows: { id: number }[] }) => rows.map(({ id }) => id);

let orders: ReturnType<typeof declare>;
beforeEach(async () => {
  orders = declare();
  await orders.setMany(ROWS);
});

describe.each(['by pages', 'key by key', 'in a transaction'])('an index that is read %s', (way) => {
  test.each<['byUser' | 'byDay' | 'shipped', object, number[]]>([
    ['byUser', {}, [2, 3, 1, 4, 5]],
    ['byUser', { where: { userId: 'ada' } }, [2, 3, 1]],
    ['byUser', { where: { userId: 'ada' }, reverse: true }, [1, 3, 2]],
    ['byUser', { where: { userId: 'ada', shippedAt: isNull() } }, [2, 3]],
    ['byUser', { where: { userId: 'ada', shippedAt: range({ lt: '2027-01-06' }) } }, [1]],
    ['byUser', { where: { userId: 'ada', shippedAt: range({ lte: '2027-01-06' }) }, reverse: true }, [1]],
    ['byUser', { where: { userId: 'ada', shippedAt: range({}) } }, [1]],
    ['byUser', { where: { userId: range({ gt: 'ada' }) } }, [4, 5]],
    ['byUser', { prefix: ['ada'], to: ['2027-01-06'] }, [1]],
    ['byUser', { to: ['bob', '2027-01-08'] }, [1, 5]],
    ['byUser', { from: ['ada', '2027-01-01'] }, [1, 5]],
    ['byUser', { to: ['bob'] }, [2, 3, 1]],
    ['byDay', { to: ['2027-01-06'] }, [1]],
    ['byDay', { to: ['2027-01-01'] }, []],
    ['byDay', { where: { shippedAt: isNull(), userId: range({ gte: 'b' }) } }, [4]],
    ['shipped', {}, [1, 5]],
  ])('%s with %j has the rows %j', async (name, options, expected) => {
    const read = async (table: Pick<typeof orders, 'index'>) => [
      toIds(await table.index(name).page(options)),
      await table.index(name).count(options),
    ];
    const { level } = store.machine;
    // Nodes below level 5 do not follow an index.
    if (way === 'key by key') store.machine.level = 4;
    try {
      const found =
        way === 'in a transaction' ? bucket.transaction((tx) => read(tx.table(orders))) : read(orders);
      expect(await found).toEqual([expected, expected.length]);
    } finally {
      store.machine.level = level;
    }
  });
});

test('a unique index takes any number of rows without a value, and still rejects a duplicate', async () => {
  await orders.insert({ id: 6, userId: 'eve' });
  await orders.update(1, { invoice: null });
  const byInvoice = orders.index('byInvoice');
  expect(toIds(await byInvoice.page({ where: { invoice: isNull() } }))).toEqual([1, 2, 3, 4, 6]);
  await orders.update(2, { invoice: 7 });
  await expect(orders.update(3, { invoice: 7 })).rejects.toMatchObject({ duplicate: { index: 'byInvoice' } });
  expect(await orders.check()).toMatchObject({ rows: 6, missing: 0, duplicates: 0 });
  await orders.clear();
  expect(await collect(bucket.entries({ prefix: 'table:orders:index:' }))).toEqual([]);
});

test('pages continue inside the rows with null, and beyond them', async () => {
  await orders.setMany(Array.from({ length: 150 }, (_, id) => ({ id: 10 + id, userId: 'eve' })));
  const byInvoice = orders.index('byInvoice');
  const first = await byInvoice.page();
  const second = await byInvoice.page({ after: first.next });
  expect([first.rows.length, second.rows.length, toIds(second).slice(-2)]).toEqual([100, 55, [1, 5]]);
});

test('an index that prepare builds has the older rows with null, unless it is sparse', async () => {
  const next = bucket.table('orders', Order, {
    key: ['id'],
    unique: { all: ['shippedAt'], some: { fields: ['shippedAt'], sparse: true } },
  });
  await next.prepare();
  await next.prepare();
  expect([await next.index('all').count(), await next.index('some').count()]).toEqual([5, 2]);
});

test('sparse hides the rows with null from its own declaration only', async () => {
  const sparse = bucket.table('orders', Order, {
    key: ['id'],
    indexes: { byUser: { fields: ['userId', 'shippedAt'], sparse: true } },
  });
  await sparse.prepare();
  await sparse.insert({ id: 6, userId: 'eve' });
  expect([await sparse.index('byUser').count(), await orders.index('byUser').count()]).toEqual([2, 6]);
});

test('null is asked for only with isNull, and only of an index that has it', async () => {
  const byUser = orders.index('byUser');
  // @ts-expect-error: Null is no value.
  await expect(byUser.count({ where: { userId: 'ada', shippedAt: null } })).rejects.toMatchObject({
    remedy: expect.stringContaining('shippedAt: isNull()'),
  });
  for (const options of [{ prefix: ['ada', null] }, { to: ['ada', null] }, { from: [isNull()] }])
    await expect(byUser.count(options as never)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
  // @ts-expect-error: A primary key is never null.
  await expect(orders.clear({ where: { id: isNull() } })).rejects.toThrow('is never null');
  const where = { userId: 'ada', shippedAt: isNull() };
  await expect(orders.index('shipped').count({ where })).rejects.toThrow('leaves out the rows');
});

test.each([
  [{ fields: ['userId'], spars: true }, 'did you mean sparse'],
  [{ fields: ['userId'], sparse: 'false' }, 'true or false'],
  [{ sparse: true }, 'names of fields'],
])('the declaration %j is rejected', (index, message) => {
  expect(() => bucket.table('orders', Order, { key: ['id'], indexes: { index: index as never } })).toThrow(
    message,
  );
});

test('a field with a dot in its name can declare sparse', async () => {
  const Span = z.object({ id: z.int(), 'http.route': z.string().optional() });
  const open = (sparse: boolean) =>
    bucket.table('spans', Span, {
      key: ['id'],
      indexes: { byRoute: { fields: ['http.route'], paths: false, sparse } },
    });
  await open(true).setMany([{ id: 1 }, { id: 2, 'http.route': '/' }]);
  expect(await open(true).index('byRoute').count()).toBe(1);
  await open(false).prepare();
  expect(await open(false).index('byRoute').count()).toBe(2);
});

test('the command line shows the rows with null, and takes null in a prefix', async () => {
  const query = { index: 'byUser', prefix: '["ada", null]', limit: 10 };
  const { items } = await readRowPage(bucket, await inspectTable(bucket, 'orders'), query);
  const [entry] = await collect(bucket.entries({ prefix: 'table:orders:index:byUser:' }));
  expect([items, toReadableKey(entry!.key)]).toEqual([
    ROWS.slice(1, 3),
    'table:orders:index:byUser:["ada",null,2]',
  ]);
});

test('a table that requires an unknown feature can be read, but not written', async () => {
  const catalog = JSON.parse(String(await bucket.get('table:orders:catalog'))) as object;
  await bucket.set('table:orders:catalog', JSON.stringify({ ...catalog, requires: ['later'] }));
  const listAll = async () => (await collect(bucket.entries())).filter(({ key }) => key.startsWith('table:'));
  const before = await listAll();
  const row = { id: 9, userId: 'eve' };
  for (const write of [
    () => orders.insert(row),
    () => orders.set(row),
    () => orders.setMany([row]),
    () => orders.setIfAbsent(row),
    () => orders.update(1, { userId: 'eve' }),
    () => orders.delete(1),
    () => bucket.transaction((tx) => tx.table(orders).insert(row)),
    () => orders.clear(),
    () => orders.prepare(),
    () => orders.rewrite(),
    () => orders.dropIndex('byDay'),
    () => orders.drop(),
  ])
    await expect(write()).rejects.toThrow('requires the feature "later"');
  expect([await orders.index('byUser').count(), await listAll()]).toEqual([5, before]);
});

test('prepare holds only one batch of rows at a time, so that it does not make the heap grow', async () => {
  await orders.setMany(Array.from({ length: 2 * BATCH_ROWS }, (_, at) => ({ id: 10 + at, userId: 'eve' })));
  const listEntries = vi.spyOn(WorkerTransport.prototype, 'listEntries');
  onTestFinished(() => listEntries.mockRestore());
  await orders.prepare();
  const pages = listEntries.mock.settledResults.flatMap((result) =>
    result.type === 'fulfilled' ? [result.value.items] : [],
  );
  const rowPages = pages.filter(([first]) => first?.key.startsWith('table:orders:row:'));
  expect(Math.max(...rowPages.map(({ length }) => length))).toBe(BATCH_ROWS);
});
