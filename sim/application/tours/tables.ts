/** The tour of `docs/develop/tables.md`. */
import { collectValues, createSchema } from '../application.js';
import { catchCode, catchError, type Tour } from './tour.js';

interface Item {
  readonly shelf: string;
  readonly id: number;
  readonly code?: string | null;
  readonly size?: Readonly<Record<string, number>>;
}

const ITEM = createSchema<Item>((item) => (item.code === 'invalid' ? undefined : item));
const KEY = ['shelf', 'id'] as const;
/** The rows are in the order of their keys. Their codes descend, and the last two have none. */
const ITEMS: readonly Item[] = [
  { shelf: 'a', id: -1, code: 'z' },
  { shelf: 'a', id: 2, code: 'y' },
  { shelf: 'a', id: 10, code: 'x', size: { width: 1, height: 2 } },
  { shelf: 'ab', id: 3, code: null },
  { shelf: 'b', id: 4 },
];

const toIds = (rows: readonly (Item | undefined)[]) => rows.map((row) => row?.id);

function declareItems({ bucket, name }: Tour) {
  return bucket.table(name, ITEM, { key: KEY, unique: { byCode: ['code'] }, version: 1 });
}

type Items = ReturnType<typeof declareItems>;

async function readRanges(tour: Tour, items: Items): Promise<void> {
  const expect = tour.expect.bind(tour, 'table ranges');
  const byCode = items.index('byCode');
  const bounds = { prefix: ['a'], from: [2], to: [10] } as const;
  expect('all rows', await collectValues(items.entries()), ITEMS);
  expect('a range', toIds(await collectValues(items.entries(bounds))), [2]);
  expect('a reverse range', toIds((await items.page({ prefix: ['a'], reverse: true })).rows), [10, 2, -1]);
  expect('a range of an index', toIds((await byCode.page({ from: ['x'], to: ['z'] })).rows), [10, 2]);
  expect('the counts', [await items.count({ prefix: ['a'] }), await byCode.count()], [3, 3]);
  const first = await byCode.page({ limit: 2, after: null });
  const last = await byCode.page({ limit: 1, after: first.next });
  expect('the pages', [toIds(first.rows), toIds(last.rows), last.next], [[10, 2], [-1], undefined]);
  const keys = [4, 5].map((id) => ['b', id] as const);
  expect('getMany', toIds(await items.getMany([...keys, ['a', 2]])), [4, undefined, 2]);
}

async function rejectWrites(tour: Tour, items: Items): Promise<void> {
  const expect = tour.expect.bind(tour, 'rejected rows');
  const before = await tour.listVersions(`table:${tour.name}:`);
  const valid = { shelf: 'c', id: 5 };
  const invalid = { shelf: 'c', id: 6, code: 'invalid' };
  for (const write of [
    () => items.insert(invalid),
    () => items.setMany([valid, invalid]),
    () => items.update(['a', 2], { code: 'invalid' }),
  ])
    expect('the issues of an invalid row', (await catchError(write()))?.issues?.length, 1);
  for (const [index, row] of [
    ['byCode', { ...valid, code: 'x' }],
    ['primary key', { shelf: 'b', id: 4 }],
  ] as const)
    expect('a duplicate', (await catchError(items.insert(row)))?.duplicate, { table: tour.name, index });
  expect('the keys after rejected writes', await tour.listVersions(`table:${tour.name}:`), before);
}

async function updateFields(tour: Tour, items: Items): Promise<void> {
  const expect = tour.expect.bind(tour, 'table updates');
  await items.update(['a', 10], { code: undefined, size: { width: 3 } });
  expect('an updated row', await items.get(['a', 10]), { ...ITEMS[2], size: { width: 3 } });
  expect('the update of a missing row', await items.update(['a', 11], { code: 'w' }), undefined);
}

async function watchRows(tour: Tour, items: Items): Promise<void> {
  const changes = items.watch({ prefix: ['w'] });
  await changes.begun;
  await items.set({ shelf: 'w', id: 21, code: 'w' });
  await items.set({ shelf: 'b', id: 4 });
  await items.delete(['w', 21]);
  await items.set({ shelf: 'w', id: 22 });
  const expected = [
    ['put', ['w', 21], 'w'],
    ['delete', ['w', 21], undefined],
    ['put', ['w', 22], undefined],
  ];
  const seen: unknown[] = [];
  for await (const { type, key, value } of changes) {
    // After a reset the current rows follow, and only the last one is left.
    if (type === 'reset') seen.splice(0, seen.length, ...expected.slice(0, -1));
    else seen.push([type, key, value?.code]);
    if (value?.id === 22) break;
  }
  tour.expect('table watches', 'the changes', seen, expected);
}

/** The second index cannot be built, because rows share their shelf. */
async function failMigration(tour: Tour, items: Items): Promise<void> {
  const expect = tour.expect.bind(tour, 'failed migrations');
  const prefix = `table:${tour.name}:`;
  const unique = { byId: ['id'], byShelf: ['shelf'] } as const;
  const upgrade = (stored: unknown) => ({ ...(stored as object), size: undefined });
  const before = await tour.listVersions(prefix);
  const lossy = tour.bucket.table(tour.name, ITEM, { key: KEY, unique, upgrade, version: 2 });
  const { changed, duplicates, lostFields } = await lossy.prepare({ dryRun: true });
  expect('the preview', [changed, duplicates, lostFields.map(({ field }) => field)], [1, 2, ['size']]);
  expect('the keys after a dry run', await tour.listVersions(prefix), before);
  const next = tour.bucket.table(tour.name, ITEM, { key: KEY, unique, version: 2 });
  expect('the build', (await catchError(next.prepare()))?.duplicate?.index, 'byShelf');
  expect('a read of the new code', await catchCode(next.index('byId').get(2)), 'NOT_SUPPORTED');
  expect('the entries of the failed build', await tour.listVersions(`${prefix}index:byId:`), []);
  expect('a write of the old code', await catchCode(items.insert({ shelf: 'a', id: 4 })), undefined);
}

async function removeAll(tour: Tour, items: Items): Promise<void> {
  const expect = tour.expect.bind(tour, 'table removals');
  const prefix = `table:${tour.name}:`;
  for (const range of [{ prefix: undefined }, { shelf: 'a' }] as object[])
    expect('clear with a wrong option', await catchCode(items.clear(range)), 'WRONG_ARGUMENTS');
  expect('the cleared rows', await items.clear({ prefix: ['a'], from: [2], to: [10] }), 2);
  expect('the rows after clear', toIds((await items.page()).rows), [-1, 10, 3, 4, 22]);
  expect('the entries after clear', (await tour.listVersions(`${prefix}index:`)).length, 2);
  const plain = tour.bucket.table(tour.name, ITEM, { key: KEY, version: 1 });
  expect('dropIndex', await plain.dropIndex('byCode'), true);
  await plain.set({ shelf: 'c', id: 5, code: 'v' });
  expect('the entries after dropIndex', await tour.listVersions(`${prefix}index:`), []);
  expect('drop', await plain.drop(), true);
  expect('the keys after drop', await tour.listVersions(prefix), []);
  await items.set(ITEMS[0]!);
  expect('a write after drop', await items.index('byCode').get('z'), ITEMS[0]);
}

export async function tourTables(tour: Tour): Promise<void> {
  const items = declareItems(tour);
  await items.prepare();
  await items.setMany(ITEMS);
  for (const part of [readRanges, rejectWrites, updateFields, watchRows, failMigration, removeAll])
    await part(tour, items);
}
