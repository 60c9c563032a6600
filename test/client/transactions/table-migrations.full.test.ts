/** Deploys that go wrong: rollbacks, failed builds, lost locks, and the preview of a migration. */
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { LIMITS } from '../../../src/base/limits.js';
import { type Bucket, QuoinError } from '../../../src/client/index.js';
import { parseMark } from '../../../src/client/tables/marks.js';
import { TableWriter } from '../../../src/client/tables/writer.js';
import { beforeEachWithBucket, collect } from './setup.js';

const Order = z.object({ id: z.int(), mail: z.string().optional() });
const Second = Order.extend({ state: z.string().default('open'), mail: z.string().toLowerCase().optional() });
const Third = Second.extend({ shop: z.string().default('main') });

let bucket: Bucket;
let warnings: string[];
beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});
beforeEach(() => {
  warnings = [];
  vi.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(String(text)));
  return () => void vi.restoreAllMocks();
});

const INDEXED = { key: ['id'], unique: { byMail: ['mail'] }, indexes: { byState: ['state'] } } as const;
const openFirst = () => bucket.table('orders', Order, { key: ['id'], version: 1 });
const openSecond = () => bucket.table('orders', Second, { ...INDEXED, version: 2 });
const openThird = () =>
  bucket.table('orders', Third, { ...INDEXED, indexes: { byShop: ['shop'] }, version: 3 });
const createRows = (from: number, length: number) => Array.from({ length }, (_, at) => ({ id: from + at }));
const listKeys = async (part: string) =>
  (await collect(bucket.entries({ prefix: `table:orders:${part}` }))).map(({ key }) => key);
const countOpen = () =>
  openSecond()
    .index('byState')
    .count({ prefix: ['open'] });

async function deployAndRollBack() {
  await openFirst().setMany(createRows(0, 120));
  await openSecond().prepare();
  const old = openFirst();
  await old.prepare();
  return old;
}

describe('after a rollback', () => {
  test('prepare migrates the rows of each kind of write, and removes their marks', async () => {
    const old = await deployAndRollBack();
    await old.setMany(createRows(120, 130));
    await old.insert({ id: 250 });
    await bucket.transaction(async (tx) => {
      await tx.table(old).insert({ id: 251 });
      await tx.table(old).setIfAbsent({ id: 252 });
    });
    await bucket.table('orders', Order, { key: ['id'] }).set({ id: 253 });
    for (const mail of ['A', 'B']) await old.update(0, { mail });
    expect(await listKeys('old:')).toHaveLength(6);
    await openSecond().prepare();
    expect([await countOpen(), (await openSecond().index('byMail').get('b'))?.id]).toEqual([254, 0]);
    expect(await listKeys('old:')).toEqual([]);
  });

  test('rewrite removes the marks, and so does drop', async () => {
    const old = await deployAndRollBack();
    await old.set({ id: 200 });
    expect([await openSecond().rewrite(), await listKeys('old:')]).toEqual([1, []]);
    await old.set({ id: 201 });
    await old.drop();
    expect(await listKeys('')).toEqual([]);
  });

  test('a duplicate makes prepare reject and keeps its mark, and the other rows of its commit are migrated', async () => {
    const old = await deployAndRollBack();
    await old.setMany([{ id: 200, mail: 'ada' }, { id: 201, mail: 'ADA' }, { id: 202 }]);
    await expect(openSecond().prepare()).rejects.toThrow(/byMail.*older code has written/);
    expect([await countOpen(), (await listKeys('old:')).length]).toEqual([122, 1]);
    await openSecond().delete(200);
    await openSecond().prepare();
    expect([await countOpen(), await listKeys('old:')]).toEqual([122, []]);
  });

  test('a row that the middle version has migrated is migrated again by the newest', async () => {
    const old = await deployAndRollBack();
    await openThird().prepare();
    await old.setMany(createRows(200, 2));
    await old.set({ id: 202 });
    await openSecond().prepare();
    expect(await countOpen()).toBe(123);
    await openThird().prepare();
    expect([await openThird().index('byShop').count(), await listKeys('old:')]).toEqual([123, []]);
  });

  test('a mark that older code writes again during the repair stays', async () => {
    const old = await deployAndRollBack();
    await old.set({ id: 200 });
    const transaction = bucket.transaction.bind(bucket);
    const rewrite = vi.spyOn(TableWriter.prototype, 'rewrite');
    const spy = vi.spyOn(bucket, 'transaction').mockImplementation(async (work, options) => {
      const result = await transaction(work, options);
      if (rewrite.mock.calls.length === 0) return result;
      spy.mockRestore();
      await old.set({ id: 200, mail: 'LATE' });
      return result;
    });
    await openSecond().prepare();
    expect(await listKeys('old:')).toHaveLength(1);
  });

  test('a transaction of older code with as many keys as the limit commits, and its row is migrated', async () => {
    const old = await deployAndRollBack();
    await bucket.transaction(async (tx) => {
      await tx.table(old).set({ id: 200 });
      // The row and its two entries count, and so does the catalog.
      for (let key = 4; key < LIMITS.maxPostedOperations; key++) tx.delete(`other:${key}`);
    });
    await openSecond().prepare();
    expect(await countOpen()).toBe(121);
    expect(String(await bucket.get('table:orders:catalog'))).not.toContain('markOfAll');
  });

  test('older code that has marked all rows does not rewrite those of newer code when it starts', async () => {
    await openSecond().set({ id: 1, state: 'paid' });
    const upgrade = ({ id, mail }: Record<string, unknown>) => ({ id, mail });
    const old = bucket.table('orders', Order, { key: ['id'], upgrade, version: 1 });
    await bucket.transaction(async (tx) => {
      await tx.table(old).set({ id: 2 });
      for (let key = 4; key < LIMITS.maxPostedOperations; key++) tx.delete(`other:${key}`);
    });
    await old.prepare();
    expect((await openSecond().get(1))?.state).toBe('paid');
  });

  test('a mark expires if all its rows do, and not before them', async () => {
    const old = await deployAndRollBack();
    await old.insert({ id: 200 }, { ttlMs: 60_000 });
    await old.set({ id: 201 }, { ttlMs: 60_000 });
    await old.update(201, { mail: 'ada' });
    for (const [id, ttlMs] of [
      [202, 600_000],
      [204, Number.POSITIVE_INFINITY],
    ] as const)
      await bucket.transaction(async (tx) => {
        await tx.table(old).set({ id }, { ttlMs });
        await tx.table(old).set({ id: id + 1 }, { ttlMs: 60_000 });
      });
    const readExpiry = async (key: string) =>
      (await bucket.getEntry(key))?.expiresAt?.getTime() ?? Number.POSITIVE_INFINITY;
    const expiring: boolean[] = [];
    for (const key of await listKeys('old:')) {
      const markAtMs = await readExpiry(key);
      expiring.push(Number.isFinite(markAtMs));
      for (const id of parseMark((await bucket.get(key))!).ids)
        expect(markAtMs).toBeGreaterThanOrEqual(await readExpiry(`table:orders:row:${id}`));
    }
    expect(expiring.sort()).toEqual([false, true, true, true]);
  });
});

test('a row that older code writes behind the cursor of a migration is migrated too', async () => {
  const old = openFirst();
  await old.setMany(createRows(0, 10));
  vi.spyOn(TableWriter.prototype, 'fillIndex').mockImplementationOnce(async () => {
    await old.set({ id: -1 });
  });
  await openSecond().prepare();
  expect(await countOpen()).toBe(11);
});

test('an index build that fails on a duplicate rolls back only the indexes that it added', async () => {
  const kept = { key: ['id'], indexes: { byId: ['id'] } } as const;
  const old = bucket.table('orders', Order, { ...kept, version: 1 });
  await old.setMany(createRows(0, 120).map(({ id }) => ({ id, mail: `m${id === 110 ? 3 : id}` })));
  const catalog = String(await bucket.get('table:orders:catalog'));
  const failing = bucket.table('orders', Order, {
    ...kept,
    unique: { once: ['id'], byMail: ['mail'] },
    version: 2,
  });
  await expect(failing.prepare()).rejects.toMatchObject({ duplicate: { index: 'byMail' } });
  expect(String(await bucket.get('table:orders:catalog'))).toBe(catalog);
  expect(await listKeys('index:')).toEqual(await listKeys('index:byId:'));
  for (const id of [3, 110]) await old.update(id, (order) => order);
  expect(await listKeys('old:')).toEqual([]);
});

test.each(['LOCK_LOST', 'OUTCOME_UNKNOWN'] as const)('prepare retries after %s', async (code) => {
  await openFirst().setMany(createRows(0, 10));
  vi.spyOn(TableWriter.prototype, 'fillIndex').mockRejectedValueOnce(new QuoinError(code, 'in a takeover'));
  await openSecond().prepare();
  expect(await countOpen()).toBe(10);
});

describe('a dry run', () => {
  const Person = z.object({
    id: z.int(),
    name: z.string().optional(),
    mail: z.string().toLowerCase(),
    home: z.object({ city: z.string().optional(), zip: z.string().optional() }).optional(),
  });
  const fill = () =>
    bucket.table('people', z.looseObject({ id: z.int() }), { key: ['id'], version: 1 }).setMany([
      { id: 1, fullName: 'Ada', mail: 'a', home: { town: 'Bonn', postcode: '53111' } },
      { id: 2, fullName: 'Bob', mail: 'a' },
      { id: 3, mail: 'c' },
      { id: 4, mail: 4 },
    ]);
  const open = (upgrade: (stored: Record<string, unknown>) => unknown, version = 2) =>
    bucket.table('people', Person, { key: ['id'], unique: { byMail: ['mail'] }, upgrade, version });

  test.each([1, 2])(
    'with version %i writes nothing, and reports changes, lost values and duplicates',
    async (version) => {
      await fill();
      const before = await collect(bucket.entries());
      const upgrade = ({ fullName, home, ...rest }: Record<string, unknown>) => {
        const { town, postcode: _, ...place } = (home ?? {}) as Record<string, unknown>;
        return {
          name: fullName === 'Ada' ? 'Ada' : undefined,
          ...rest,
          ...(home !== undefined && { home: { city: town, ...place } }),
        };
      };
      expect(await open(upgrade, version).prepare({ dryRun: true })).toEqual({
        rows: 4,
        changed: 2,
        invalid: 1,
        duplicates: 1,
        lostFields: [
          { field: 'home.postcode', rows: 1, samples: [1] },
          { field: 'fullName', rows: 1, samples: [2] },
        ],
        hiddenFields: [],
        samples: { changed: [1, 2], invalid: [4], duplicates: [2] },
      });
      expect(await collect(bucket.entries())).toEqual(before);
    },
  );

  test('counts a row whose value does not fit into the key of a new index, as prepare rejects it', async () => {
    await openFirst().set({ id: 1, mail: 'x'.repeat(LIMITS.maxKeyBytes) });
    expect((await openSecond().prepare({ dryRun: true })).samples.invalid).toEqual([1]);
    await expect(openSecond().prepare()).rejects.toMatchObject({ code: 'KEY_TOO_LARGE' });
  });

  test('of drop, dropIndex or rewrite is rejected, and changes nothing', async () => {
    const orders = openSecond();
    await orders.set({ id: 1 });
    const options = { dryRun: true } as object;
    const calls = [orders.drop(options), orders.dropIndex('byState', options), orders.rewrite(options)];
    await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' })));
    expect(await countOpen()).toBe(1);
  });

  test.each([
    ['throws', () => JSON.parse('{') as unknown],
    ['drops a required field', ({ id }: Record<string, unknown>) => ({ id })],
    ['changes the key', (stored: Record<string, unknown>) => ({ ...stored, id: 9, mail: 'x' })],
  ])(
    'counts the rows for which upgrade %s, and the error of prepare names upgrade',
    async (_name, upgrade) => {
      await fill();
      expect((await open(upgrade).prepare({ dryRun: true })).invalid).toBe(4);
      await expect(open(upgrade).prepare()).rejects.toThrow(/row.*after upgrade/);
    },
  );
});
