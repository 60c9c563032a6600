/** Snapshots of whole tables, and the export that reads them. */
import { beforeEach, describe, expect, expectTypeOf, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { changeLimits } from '../../../sim/limits.js';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { LIMITS } from '../../../src/base/limits.js';
import { type Bucket, connect } from '../../../src/client/index.js';
import { exportRows } from '../../../src/client/inspection/table-export.js';
import { Quoin } from '../../../src/index.js';
import { PrefixSnapshots } from '../../../src/store/snapshots/prefix-snapshots.js';
import { createTestCluster, createTestStore } from '../../../src/testing/index.js';
import { countRequests } from '../../support/fakes/request-counts.js';
import { userWith } from '../../support/users.js';
import { beforeEachWithBucket, collect } from '../transactions/setup.js';

const Account = z.object({ id: z.int(), note: z.string() });
const Order = z.object({ id: z.int(), price: z.int().default(7) });
const declare = (bucket: Pick<Bucket, 'table'>) => ({
  accounts: bucket.table('accounts', Account, { key: ['id'] }),
  orders: bucket.table('orders', Order, { key: ['id'] }),
});
const createAccounts = (length: number, note = 'old') =>
  Array.from({ length }, (_, id) => ({ id: 2 * id, note }));
const ABORTED = { code: 'SNAPSHOT_ABORTED' };

/** Reads the first item, and returns a function that reads to the end and returns all items. */
async function begin<Item>(items: AsyncIterable<Item>): Promise<() => Promise<Item[]>> {
  const iterator = items[Symbol.asyncIterator]();
  const first = await iterator.next();
  return async () => [first.value as Item, ...(await collect({ [Symbol.asyncIterator]: () => iterator }))];
}

describe('a snapshot', () => {
  let bucket: Bucket;
  let urls: string[];
  let { accounts, orders } = {} as ReturnType<typeof declare>;
  const store = beforeEachWithBucket('the Redis protocol', (fresh, _, nodes) => {
    [bucket, urls] = [fresh, nodes];
    ({ accounts, orders } = declare(bucket));
  });
  beforeEach(async () => {
    onTestFinished(changeLimits({ maxSnapshotPageRows: 4 }));
    await accounts.setMany(createAccounts(20));
    await orders.set({ id: 1 });
  });

  test('has the rows of its first moment, whatever is replaced, removed or added', async () => {
    const finish = await begin(bucket.snapshot([orders, accounts]));
    await accounts.clear({ from: [10], to: [30] });
    await accounts.setMany([...createAccounts(8, 'new'), { id: 33, note: 'added' }]);
    await orders.drop();
    expect(await finish()).toEqual([
      ...createAccounts(20).map((value) => ({ table: 'accounts', value })),
      { table: 'orders', value: { id: 1, price: 7 } },
    ]);
  });

  test('is aborted once the replaced rows of its tables exceed the limit, and the writes go on', async () => {
    onTestFinished(changeLimits({ maxCopyBacklogBytes: 2000 }));
    const [finishAccounts, finishOther] = [
      await begin(bucket.snapshot([accounts])),
      await begin(bucket.snapshot([accounts])),
    ];
    for (const price of [1, 2]) await orders.setMany(createAccounts(30).map(({ id }) => ({ id, price })));
    expect(await finishOther()).toHaveLength(20);
    await accounts.setMany(createAccounts(20, 'new'));
    await expect(finishAccounts()).rejects.toMatchObject(ABORTED);
  });

  test('ends with the reason of its signal, also in the middle of a page', async () => {
    const controller = new AbortController();
    const finish = await begin(bucket.snapshot([orders, accounts], { signal: controller.signal }));
    controller.abort('left');
    await expect(finish()).rejects.toBe('left');
  });

  test('is released by a loop that is left, and after the idle time', async () => {
    onTestFinished(changeLimits({ maxOpenSnapshots: 2 }));
    const read = vi.spyOn(PrefixSnapshots.prototype, 'read');
    onTestFinished(() => read.mockRestore());
    for (let loops = 1; loops <= 3; loops++) {
      for await (const _ of bucket.snapshot([accounts])) break;
      await expect.poll(() => read.mock.lastCall?.[1].action).toBe('end');
    }
    const finish = await begin(bucket.snapshot([accounts]));
    for (const nowMs of [0, LIMITS.maxSnapshotIdleMs + 1])
      (read.mock.contexts[0] as PrefixSnapshots).tick(nowMs);
    await expect(finish()).rejects.toMatchObject(ABORTED);
  });

  test('does not begin through the log beside a row that has just expired, since followers would keep it open', async () => {
    await accounts.set({ id: 1, note: 'expires' }, { ttlMs: 1000 });
    store.machine.nowMs += 2000;
    const read = vi.spyOn(PrefixSnapshots.prototype, 'read');
    onTestFinished(() => read.mockRestore());
    expect(await collect(bucket.snapshot([accounts]))).toHaveLength(20);
    expect(read.mock.calls.filter(([, { action }]) => action === 'begin')).toHaveLength(1);
  });

  test('needs the right to read all rows of its tables, and no other', async () => {
    store.users = [userWith('reader', 'secret', '+get +scan %R~table:accounts:* %R~table:orders:row:n*')];
    onTestFinished(() => {
      store.users = [];
    });
    const client = connect({ nodes: urls, username: 'reader', password: 'secret' });
    onTestFinished(() => client.close());
    const own = client.bucket(bucket.name);
    const tables = declare(own);
    expect(await collect(own.snapshot([tables.accounts]))).toHaveLength(20);
    await expect(collect(own.snapshot([tables.accounts, tables.orders]))).rejects.toMatchObject({
      code: 'NOT_PERMITTED',
    });
  });

  test('rejects below level 6, where an export reads row by row with the same result', async () => {
    await accounts.set({ id: 2, note: 'expires' }, { ttlMs: 3_600_000 });
    await bucket.list('table:accounts:row:list').push('a');
    const read = async () =>
      (await collect(exportRows(bucket, 'accounts')))
        .flat()
        .map(({ row, expiresAt }) => [row, expiresAt !== null]);
    const rows = await read();
    expect(rows.slice(0, 3)).toEqual([
      [undefined, false],
      [{ id: 0, note: 'old' }, false],
      [{ id: 2, note: 'expires' }, true],
    ]);
    expect((await countRequests(store, read)).commands.length).toBeLessThan(10);
    store.machine.level = 5;
    onTestFinished(() => {
      store.machine.level = HIGHEST_LEVEL;
    });
    expect(await read()).toEqual(rows);
    await expect(collect(bucket.snapshot([accounts]))).rejects.toMatchObject({ code: 'LEVEL_TOO_LOW' });
  });

  test('yields the valid rows before it rejects for an invalid one, unless onInvalid takes that', async () => {
    await bucket.set('table:accounts:row:a#', '{}');
    let count = 0;
    const loop = async () => {
      for await (const _ of bucket.snapshot([accounts])) count++;
    };
    await expect(loop()).rejects.toMatchObject({ key: 'table:accounts:row:a#' });
    const onInvalid = vi.fn();
    accounts = bucket.table('accounts', Account, { key: ['id'], onInvalid });
    await loop();
    expect([count, onInvalid.mock.calls.length]).toEqual([40, 1]);
  });
});

test('db.snapshot keeps large rows, and those that expire meanwhile', async () => {
  const db = new Quoin('unused');
  await using store = await createTestStore({ for: db });
  const { accounts, orders } = declare(db);
  const large = createAccounts(3, 'x'.repeat(1_200_000));
  await accounts.setMany(large);
  // A plain write stores a large value in chunks.
  for await (const { key, value } of db.bucket().entries({ prefix: 'table:accounts:row:' }))
    await db.bucket().set(key, value);
  await orders.set({ id: 1 }, { ttlMs: 1000 });
  await orders.set({ id: 2 }, { ttlMs: 60_000 });
  await store.clock.advance(2000);
  expect((await collect(exportRows(db.bucket(), 'accounts'))).map(({ length }) => length)).toEqual([1, 1, 1]);
  const finish = await begin(db.snapshot([accounts, orders]));
  await accounts.set({ id: 2, note: '' });
  await accounts.delete(4);
  await store.clock.advance(120_000);
  const rows = await finish();
  expect(rows.map(({ value }) => value)).toEqual([...large, { id: 2, price: 7 }]);
  for (const { table, value } of rows)
    if (table === 'orders') expectTypeOf(value).toEqualTypeOf<{ id: number; price: number }>();
    else expectTypeOf(value).toEqualTypeOf<{ id: number; note: string }>();

  const foreign = declare(await db.createBucket({ name: 'other', keys: 'together' })).orders;
  for (const wrong of [accounts, [accounts, accounts], ['accounts'], [foreign]])
    await expect(collect(db.snapshot(wrong as []))).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
  await expect(db.transaction(() => collect(db.snapshot([orders])))).rejects.toThrow(/transaction/);
  expect(await collect(db.snapshot([]))).toEqual([]);
});

test('tables of one shape fit the same type, and a snapshot still has their names', async () => {
  await using store = await createTestStore();
  const { accounts } = declare(store.bucket());
  const archive = store.bucket().table('archive', Account, { key: ['id'] });
  const fill = (table: typeof accounts) => table.set({ id: 1, note: table.name });
  await Promise.all([fill(accounts), fill(archive)]);
  const names = (await collect(store.bucket().snapshot([accounts, archive]))).map(({ table }) => table);
  expectTypeOf(names).toEqualTypeOf<('accounts' | 'archive')[]>();
  expect(names).toEqual(['accounts', 'archive']);
  const list = [accounts, archive];
  const listed = await collect(store.bucket().snapshot(list));
  expectTypeOf(listed.map(({ table }) => table)).toEqualTypeOf<('accounts' | 'archive')[]>();
});

test('a snapshot in a cluster lasts through writes, and is aborted when its leader is lost', async () => {
  await using cluster = await createTestCluster();
  const bucket = cluster.bucket();
  const { accounts } = declare(bucket);
  await accounts.setMany(createAccounts(1100));
  const [finish, finishLate] = [
    await begin(bucket.snapshot([accounts])),
    await begin(bucket.snapshot([accounts])),
  ];
  await accounts.delete(2198);
  expect(await finish()).toHaveLength(1100);
  await cluster.kill(await cluster.leader());
  await expect(finishLate()).rejects.toMatchObject(ABORTED);
  expect(await accounts.count()).toBe(1099);
});

test('a client with several nodes reads a whole snapshot of a bucket in which every replica serves reads', async () => {
  await using cluster = await createTestCluster({
    buckets: [{ name: 'sites', replication: 'mencius', keys: 'together' }],
  });
  const client = connect({ nodes: cluster.nodes.map(({ url }) => url) });
  onTestFinished(() => client.close());
  const bucket = client.bucket('sites');
  const { accounts } = declare(bucket);
  await accounts.setMany(createAccounts(1001));
  expect(await collect(bucket.snapshot([accounts]))).toHaveLength(1001);
});
