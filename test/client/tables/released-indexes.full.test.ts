/** Tables that the real client of 0.9 has created or still writes: the upgrade, a rolling deploy and a rollback. */
import { afterAll, expect, test } from 'vitest';
import { z } from 'zod';
import { type Bucket, type connect, isNull } from '../../../src/client/index.js';
import { beforeAllWithReleasedClient } from '../../support/released-client.js';
import { beforeEachWithBucket, collect } from '../transactions/setup.js';

const Order = z.object({
  id: z.int(),
  userId: z.string(),
  shippedAt: z.string().nullish(),
  invoice: z.int().optional(),
});
const [key, fields] = [['id'], ['userId', 'shippedAt']] as const;

let bucket: Bucket;
let released: ReturnType<typeof connect> | undefined;
const connectReleased = beforeAllWithReleasedClient();
const store = beforeEachWithBucket('an embedded node', (fresh, _, nodes) => {
  bucket = fresh;
  released ??= connectReleased({ nodes });
});
afterAll(() => released?.close());

const openOld = (version: number | undefined = 1) =>
  released!.bucket(bucket.name).table('orders', Order, { key, indexes: { byUser: fields }, version });
const openNew = (sparse?: boolean) =>
  bucket.table('orders', Order, {
    key,
    indexes: { byUser: sparse === undefined ? fields : { fields, sparse } },
  });
const count = (orders: ReturnType<typeof openNew>) => orders.index('byUser').count({ prefix: ['ada'] });
const listKeys = async (part: string) =>
  (await collect(bucket.entries({ prefix: `table:orders:${part}` }))).map(({ key }) => key);

/** Rows from the id `firstOpen` on are not shipped. A walk takes 100 rows at a time. */
const createOrders = (firstOpen: number) =>
  Array.from({ length: 120 }, (_, id) => ({
    id,
    userId: 'ada',
    shippedAt: id < firstOpen ? `day ${id}` : null,
  }));

test('an index of 0.9 gains no row through reads, writes or a prepare that rejects', async () => {
  await openOld().setMany(createOrders(110));
  const orders = openNew();
  await orders.insert({ id: 200, userId: 'ada' });
  const before = await bucket.getEntry('table:orders:catalog');
  await expect(orders.prepare()).rejects.toThrow(
    /index 'byUser' lacks row \[110\].*sparse: true or sparse: false/,
  );
  await expect(
    orders.index('byUser').count({ where: { userId: 'ada', shippedAt: isNull() } }),
  ).rejects.toThrow('leaves out');
  await orders.rewrite();
  expect([await count(orders), (await listKeys('index:')).length, (await orders.check()).missing]).toEqual([
    110, 110, 0,
  ]);
  expect(await bucket.getEntry('table:orders:catalog')).toEqual(before);
});

test('sparse: true keeps an index of 0.9 a filter, even while it lacks no row', async () => {
  await openOld().setMany(createOrders(120));
  await openNew(true).prepare();
  await openNew(true).insert({ id: 200, userId: 'ada' });
  await openNew(true).prepare();
  expect([await count(openNew(true)), await count(openNew()), await count(openOld())]).toEqual([
    120, 120, 120,
  ]);
});

test('sparse: false adds the rows at prepare, and the index stays a filter for 0.9', async () => {
  await openOld().setMany(createOrders(10));
  const orders = openNew(false);
  await expect(count(orders)).rejects.toMatchObject({ remedy: expect.stringContaining('prepare()') });
  await orders.prepare();
  await openOld().prepare();
  await openNew().prepare();
  expect([await count(orders), await count(openNew()), await count(openOld())]).toEqual([120, 120, 10]);
});

test.each([1, 0])('prepare completes an index of 0.9 with version %i that lacks no row', async (version) => {
  await openOld(version).setMany(createOrders(120));
  await openNew().prepare();
  await openNew().insert({ id: 200, userId: 'ada' });
  expect([await count(openNew()), await count(openOld(version))]).toEqual([121, 120]);
});

test('prepare judges an index of 0.9 by the rows as its migration stores them', async () => {
  await openOld().setMany([{ id: 1, userId: 'ada' }]);
  const Next = Order.extend({ shippedAt: z.string().default('never') });
  const orders = bucket.table('orders', Next, { key, indexes: { byUser: fields }, version: 2 });
  await orders.prepare();
  expect(await orders.index('byUser').count()).toBe(1);
});

test('each prepare repairs what 0.9 has written and deleted since, as after a rollback', async () => {
  const [old, orders] = [openOld(), openNew()];
  const where = { userId: 'ada', shippedAt: isNull() };
  const listOpen = async () => (await orders.index('byUser').page({ where })).rows.map(({ id }) => id);
  await orders.setMany(createOrders(116));
  await old.update(116, { shippedAt: 'today' });
  await old.delete(117);
  await old.update(0, { shippedAt: null });
  await old.insert({ id: 200, userId: 'ada' });
  await old.dropIndex('none');
  await old.prepare();
  expect(await listOpen()).toEqual([118, 119]);
  await orders.prepare();
  expect([await listOpen(), (await listKeys('index:')).length]).toEqual([[0, 118, 119, 200], 120]);
  await old.clear({ from: [1] });
  await orders.prepare();
  expect([await listOpen(), (await listKeys('index:')).length]).toEqual([[0], 1]);
});

test('prepare lets an entry live as long as a row that 0.9 has made permanent', async () => {
  await openNew().insert({ id: 1, userId: 'ada' }, { ttlMs: 60_000 });
  await openOld().set({ id: 1, userId: 'ada' });
  await openNew().prepare();
  store.machine.nowMs += 120_000;
  expect(await count(openNew())).toBe(1);
});

test('both releases write one unique index, in which only values collide', async () => {
  const declaration = { key, unique: { byInvoice: ['invoice'] }, version: 1 } as const;
  const [old, next] = [released!.bucket(bucket.name), bucket].map((side) =>
    side.table('orders', Order, declaration),
  );
  for (const [id, table] of [next!, old!, next!, old!].entries()) await table.insert({ id, userId: 'ada' });
  await old!.delete(0);
  await next!.insert({ id: 0, userId: 'bob' });
  await old!.update(2, { invoice: 7 });
  await expect(next!.update(1, { invoice: 7 })).rejects.toHaveProperty('duplicate');
  await next!.prepare();
  expect([await next!.index('byInvoice').count(), await old!.index('byInvoice').count()]).toEqual([4, 1]);
});

test('prepare names a row of 0.9 whose entry with null fits into no key, and the row can be deleted', async () => {
  await openNew().prepare();
  await openOld().insert({ id: 1, userId: 'x'.repeat(70_000) });
  await expect(openNew().prepare()).rejects.toThrow('row [1]');
  expect(await openNew().delete(1)).toBe(true);
  await openNew().prepare();
});

test('no write passes an unbuilt unique index of a table that 0.9 has stored without a version', async () => {
  await released!.bucket(bucket.name).table('orders', Order, { key }).insert({ id: 1, userId: 'ada' });
  const orders = bucket.table('orders', Order, { key, unique: { byUser: ['userId'] } });
  const row = { id: 2, userId: 'ada' };
  for (const write of [() => orders.insert(row), () => orders.set(row), () => orders.setMany([row])])
    await expect(write()).rejects.toThrow("index 'byUser' of table 'orders' is not built");
  await orders.prepare();
  await expect(orders.insert(row)).rejects.toHaveProperty('duplicate');
});

test('0.9 cannot write a table while it has an index of paths, and still reads rows by their key', async () => {
  const Tagged = Order.extend({ tags: z.array(z.string()).optional() });
  const old = openOld();
  const row = { id: 1, userId: 'ada', shippedAt: 'today' };
  // The old handle now remembers a catalog without the index.
  await old.setMany([row, { ...row, id: 2 }]);
  await old.insert({ ...row, id: 3 });
  const indexes = { byUser: fields, byTag: { fields: ['tags[]'] } } as const;
  const orders = bucket.table('orders', Tagged, { key, indexes });
  await orders.prepare();
  await orders.update(1, { tags: ['a', 'b'] });
  const listAll = () => collect(bucket.entries({ prefix: 'table:orders:' }));
  const before = await listAll();
  for (const write of [
    () => old.insert({ ...row, id: 4 }),
    () => old.set(row),
    () => old.setMany([row]),
    () => old.setIfAbsent({ ...row, id: 4 }),
    () => old.update(1, { userId: 'eve' }),
    () => old.delete(1),
    () => released!.bucket(bucket.name).transaction((tx) => tx.table(old).delete(1)),
    () => old.clear(),
    () => old.prepare(),
    () => old.rewrite(),
    () => old.dropIndex('byTag'),
  ])
    await expect(write()).rejects.toThrow('needs Quoin 0.10 or later');
  expect([await listAll(), await old.get(1)]).toEqual([before, row]);
  await orders.dropIndex('byTag');
  await old.delete(1);
  expect(await count(openNew())).toBe(2);
});

test('0.9 cannot write a table that was created with an index of paths', async () => {
  const Nested = z.object({ id: z.int(), to: z.object({ city: z.string() }) });
  const orders = bucket.table('orders', Nested, { key, unique: { byCity: { fields: ['to.city'] } } });
  await orders.insert({ id: 1, to: { city: 'Bath' } });
  await expect(openOld().insert({ id: 2, userId: 'ada' })).rejects.toThrow('needs Quoin 0.10 or later');
  expect([await orders.drop(), await listKeys('')]).toEqual([true, []]);
});
