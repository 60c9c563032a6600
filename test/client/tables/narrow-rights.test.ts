/** A user whose listings have only the rows of one tenant. */
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { type Bucket, connect, isNull, range } from '../../../src/client/index.js';
import { exportRows } from '../../../src/client/inspection/table-export.js';
import { userWith } from '../../support/users.js';
import { beforeEachWithBucket, collect } from '../transactions/setup.js';

const Order = z.object({ tenant: z.string(), id: z.int(), day: z.string().optional() });
const ORDERS = { key: ['tenant', 'id'], indexes: { byDay: ['day'] }, version: 1 } as const;
const PATTERNS = {
  owner: ['*'],
  tenant: ['catalog', 'row:sacme*', 'index:*', 'old:*'],
  someEntries: ['catalog', 'row:*', 'index:byDay:s*', 'old:*'],
};

const open = (bucket: Bucket) => bucket.table('orders', Order, ORDERS);

let [bucketName, urls]: [string, string[]] = ['', []];
let owner: Bucket;
const store = beforeEachWithBucket('the Redis protocol', (bucket, _, nodes) => {
  [bucketName, urls] = [bucket.name, nodes];
});

function logIn(username: keyof typeof PATTERNS = 'tenant'): Bucket {
  const client = connect({ nodes: urls, username, password: 'secret' });
  onTestFinished(() => client.close());
  return client.bucket(bucketName);
}

beforeEach(async () => {
  store.users = Object.entries(PATTERNS).map(([name, keys]) =>
    userWith(name, 'secret', ['+@all', ...keys.map((key) => `~table:orders:${key}`)].join(' ')),
  );
  owner = logIn('owner');
  await open(owner).setMany([
    { tenant: 'acme', id: 1 },
    { tenant: 'acme', id: 2, day: 'Monday' },
    { tenant: 'beta', id: 1 },
  ]);
});

const listKeys = () => collect(owner.entries({ prefix: 'table:orders:' }));

async function expectNoEffect(call: () => Promise<unknown>): Promise<void> {
  const before = await listKeys();
  await expect(call()).rejects.toMatchObject({
    code: 'NOT_PERMITTED',
    remedy: expect.stringContaining('~table:orders:*'),
  });
  expect(await listKeys()).toEqual(before);
}

test.each<[string, (bucket: Bucket) => Promise<unknown>]>([
  ['a build', (bucket) => bucket.table('orders', Order, { ...ORDERS, indexes: { byId: ['id'] } }).prepare()],
  ['a migration', (bucket) => bucket.table('orders', Order, { ...ORDERS, version: 2 }).prepare()],
  ['a dry run', (bucket) => open(bucket).prepare({ dryRun: true })],
  ['rewrite', (bucket) => open(bucket).rewrite()],
  ['check', (bucket) => open(bucket).check()],
  ['clear', (bucket) => open(bucket).clear()],
  ['clear of a wider range', (bucket) => open(bucket).clear({ where: { tenant: range({ gte: 'acme' }) } })],
  ['drop', (bucket) => open(bucket).drop()],
  ['an export', (bucket) => collect(exportRows(bucket, 'orders'))],
])('%s rejects before any effect if the user cannot see all rows', (_, call) =>
  expectNoEffect(() => call(logIn())),
);

test('a sparse index is not completed from the rows of one tenant', async () => {
  const declare = (bucket: Bucket, sparse: boolean) =>
    bucket.table('orders', Order, { ...ORDERS, indexes: { filter: { fields: ['day'], sparse } } });
  await declare(owner, true).prepare();
  await expectNoEffect(() => declare(logIn(), false).prepare());
});

test('dropIndex and drop reject if the user cannot see all entries', async () => {
  const orders = open(logIn('someEntries'));
  await expectNoEffect(() => orders.dropIndex('byDay'));
  await expectNoEffect(() => orders.drop());
});

test('a tenant may prepare an unchanged table, which keeps the entries of hidden rows', async () => {
  await open(logIn()).prepare();
  expect(
    await open(owner)
      .index('byDay')
      .count({ where: { day: isNull() } }),
  ).toBe(2);
});

test('a tenant may clear its own rows, which keeps the marks of hidden rows', async () => {
  await owner.table('orders', Order, { ...ORDERS, version: 2 }).prepare();
  await open(owner).set({ tenant: 'beta', id: 2 });
  const orders = open(logIn());
  expect(await orders.clear({ where: { tenant: 'acme', id: range({ gte: 2 }) } })).toBe(1);
  expect(await orders.clear({ where: { tenant: range({ startsWith: 'acme' }) } })).toBe(1);
  expect(await collect(owner.entries({ prefix: 'table:orders:old:' }))).toHaveLength(1);
});
