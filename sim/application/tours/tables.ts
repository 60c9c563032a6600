/** The tours of `docs/develop/tables.md`. */
import { isNull, oneOf, range } from '../../../src/client/tables/lookups/conditions.js';
import { isWrite } from '../../../src/embed/packet.js';
import { collectValues, createSchema } from '../application.js';
import { expectOwnKeys, expectUnsupported } from './structures.js';
import { catchCode, catchError, type Tour, type TourScripts } from './tour.js';

interface Item {
  readonly shelf: string;
  readonly id: number;
  readonly code?: string | null;
  readonly size?: Readonly<Record<string, number>>;
}

const ITEM = createSchema<Item>((item) => (item.code === 'invalid' ? undefined : item), ['code']);
const PAGE_ROWS = 100;
const BATCH_ROWS = 100;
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

function declareItems({ bucket, name }: Pick<Tour, 'bucket' | 'name'>) {
  return bucket.table(name, ITEM, { key: KEY, unique: { byCode: ['code'] }, version: 1 });
}

type Items = ReturnType<typeof declareItems>;

async function readRanges(tour: Tour, items: Items): Promise<void> {
  const byCode = items.index('byCode');
  const bounds = { prefix: ['a'], from: [2], to: [10] } as const;
  tour.expect('all rows', await collectValues(items.entries()), ITEMS);
  tour.expect('a range', toIds(await collectValues(items.entries(bounds))), [2]);
  tour.expect(
    'a reverse range',
    toIds((await items.page({ prefix: ['a'], reverse: true })).rows),
    [10, 2, -1],
  );
  tour.expect('a range of an index', toIds((await byCode.page({ from: ['x'], to: ['z'] })).rows), [10, 2]);
  tour.expect('the counts', [await items.count({ prefix: ['a'] }), await byCode.count()], [3, 5]);
  tour.expect(
    'the rows without a code',
    toIds((await byCode.page({ where: { code: isNull() } })).rows),
    [3, 4],
  );
  tour.expect(
    'the rows below a code',
    toIds((await byCode.page({ where: { code: range({ lt: 'y' }) } })).rows),
    [10],
  );
  const first = await byCode.page({ limit: 4, after: null });
  const last = await byCode.page({ limit: 1, after: first.next });
  tour.expect(
    'the pages',
    [toIds(first.rows), toIds(last.rows), last.next],
    [[3, 4, 10, 2], [-1], undefined],
  );
  const keys = [4, 5].map((id) => ['b', id] as const);
  tour.expect('getMany', toIds(await items.getMany([...keys, ['a', 2]])), [4, undefined, 2]);
  const strict = tour.bucket.table(
    tour.name,
    createSchema<Item>(() => undefined),
    { key: KEY, version: 1 },
  );
  tour.expect('the count of invalid rows', await strict.count(), ITEMS.length);
  await items.setMany(Array.from({ length: PAGE_ROWS }, (_, id) => ({ shelf: 'c', id })));
  tour.expect('the default page', (await items.page()).rows.length, PAGE_ROWS);
}

async function rejectWrites(tour: Tour, items: Items): Promise<void> {
  const before = await tour.listVersions(`table:${tour.name}:`);
  const valid = { shelf: 'c', id: 5 };
  const invalid = { shelf: 'c', id: 6, code: 'invalid' };
  for (const write of [
    () => items.insert(invalid),
    () => items.setMany([valid, invalid]),
    () => items.update(['a', 2], { code: 'invalid' }),
  ])
    tour.expect('the issues of an invalid row', (await catchError(write()))?.issues, [
      { message: 'the value is invalid', path: ['code'] },
    ]);
  for (const [index, row] of [
    ['byCode', { ...valid, code: 'x' }],
    ['primary key', { shelf: 'b', id: 4 }],
  ] as const)
    tour.expect('a duplicate', (await catchError(items.insert(row)))?.duplicate, { table: tour.name, index });
  const inner = await tour.bucket.transaction((tx) => catchError(tx.table(items).insert(ITEMS[0]!)));
  tour.expect('a duplicate in a transaction', inner?.duplicate?.index, 'primary key');
  tour.expect('setIfAbsent', await items.setIfAbsent({ shelf: 'b', id: 4, code: 'w' }), false);
  tour.expect('the keys after rejected writes', await tour.listVersions(`table:${tour.name}:`), before);
}

async function updateFields(tour: Tour, items: Items): Promise<void> {
  await items.update(['a', 10], { code: undefined, size: { width: 3 } });
  tour.expect('an updated row', await items.get(['a', 10]), { ...ITEMS[2], size: { width: 3 } });
  tour.expect('the update of a missing row', await items.update(['a', 11], { code: 'w' }), undefined);
}

async function watchRows(tour: Tour, items: Items): Promise<void> {
  const changes = items.watch({ prefix: ['w'] });
  await changes.ready();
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
  tour.expect('the changes', seen, expected);
}

/** The second index cannot be built, because rows share their shelf. */
async function failMigration(tour: Tour, items: Items): Promise<void> {
  const prefix = `table:${tour.name}:`;
  const unique = { byId: ['id'], byShelf: ['shelf'] } as const;
  const upgrade = (stored: unknown) => ({ ...(stored as object), size: undefined });
  const before = await tour.listVersions(prefix);
  const lossy = tour.bucket.table(tour.name, ITEM, { key: KEY, unique, upgrade, version: 2 });
  const { changed, duplicates, lostFields } = await lossy.prepare({ dryRun: true });
  tour.expect('the preview', [changed, duplicates, lostFields.map(({ field }) => field)], [1, 2, ['size']]);
  const meant = tour.bucket.table(tour.name, ITEM, { key: KEY, upgrade, dropped: ['size'], version: 2 });
  tour.expect('the losses beside a dropped field', (await meant.prepare({ dryRun: true })).lostFields, []);
  tour.expect('the keys after a dry run', await tour.listVersions(prefix), before);
  tour.expect('a migration that loses a field', await catchCode(lossy.prepare()), 'CONDITION_FAILED');
  const next = tour.bucket.table(tour.name, ITEM, { key: KEY, unique, version: 2 });
  tour.expect('the build', (await catchError(next.prepare()))?.duplicate?.index, 'byShelf');
  tour.expect('a read of the new code', await catchCode(next.index('byId').get(2)), 'NOT_SUPPORTED');
  tour.expect('the entries of the failed build', await tour.listVersions(`${prefix}index:byId:`), []);
  tour.expect('a write of the old code', await catchCode(items.insert({ shelf: 'a', id: 4 })), undefined);
}

async function changeDeclaration(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const rekeyed = bucket.table(name, ITEM, { key: ['id'], version: 2 });
  const redefined = bucket.table(name, ITEM, { key: KEY, unique: { byCode: ['id'] }, version: 2 });
  for (const table of [rekeyed, redefined])
    tour.expect('other fields of a key or an index', await catchCode(table.prepare()), 'WRONG_ARGUMENTS');
  const upgrade = ({ size: _size, ...row }: Record<string, unknown>) => row;
  const plain = bucket.table(name, ITEM, { key: KEY });
  await plain.set({ shelf: 'c', id: 5, code: 'w' });
  const strict = createSchema<Item>((item) => (item.code === 'w' ? undefined : item));
  const next = bucket.table(name, strict, { key: KEY, upgrade, dropped: ['size'], version: 2 });
  tour.expect('a migration of an invalid row', await catchCode(next.prepare()), 'WRONG_TYPE');
  await plain.update(['c', 5], { code: 'v' });
  await next.prepare();
  tour.expect('a row without its removed field', await plain.get(['a', 10]), {
    shelf: 'a',
    id: 10,
    code: 'x',
  });
}

async function countRoundTrips(tour: Tour, items: Items): Promise<void> {
  const byCode = items.index('byCode');
  const calls = {
    get: () => items.get(['a', 2]),
    'get by an index': () => byCode.get('x'),
    'page by an index': () => byCode.page(),
    insert: () => items.insert({ shelf: 'c', id: 5, code: 'w' }),
  };
  await items.prepare();
  for (const [method, call] of Object.entries(calls))
    tour.expect(`the calls of ${method}`, (await tour.recordCommands(call)).length, 1);
}

async function setBatches(tour: Tour): Promise<void> {
  const items = tour.bucket.table(tour.name, ITEM, { key: KEY, version: 1 });
  await items.prepare();
  const fill = (shelf: string) =>
    items.setMany(Array.from({ length: BATCH_ROWS }, (_, id) => ({ shelf, id })));
  await fill('a');
  tour.expect(
    'the calls of a further batch of new rows',
    (await tour.recordCommands(() => fill('b'))).length,
    1,
  );
  await items.setMany(['first', 'last'].map((code) => ({ shelf: 'a', id: 0, code })));
  tour.expect('a row that a batch has set twice', (await items.get(['a', 0]))?.code, 'last');
}

async function prepareIndex(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  await bucket.table(name, ITEM, { key: KEY }).setMany(ITEMS);
  const items = bucket.table(name, ITEM, { key: KEY, unique: { byCode: ['code'] } });
  await items.prepare();
  const error = await catchError(items.insert({ shelf: 'c', id: 5, code: 'x' }));
  tour.expect('a duplicate without a version', error?.duplicate?.index, 'byCode');
  const upgrade = (stored: unknown) => ({ ...(stored as object), size: { width: 1 } });
  const declare = () => bucket.table(name, ITEM, { key: KEY, upgrade, dropped: ['size'], version: 2 });
  await declare().prepare();
  const prepared = await tour.recordCommands(() => declare().prepare());
  tour.expect('the writes of a second prepare', prepared.filter(isWrite), []);
}

async function joinTransaction(tour: Tour, items: Items): Promise<void> {
  const expected = [[undefined, 2, 5], [3, 2, 5, -1], 'w', 4];
  const read = async (table: Pick<Items, 'getMany' | 'index' | 'count'>) => [
    toIds(
      await table.getMany([
        ['a', 10],
        ['a', 2],
        ['c', 5],
      ]),
    ),
    toIds((await table.index('byCode').page()).rows),
    (await table.index('byCode').get('w'))?.code,
    await table.count(),
  ];
  const inside = await tour.bucket.transaction(async (tx) => {
    const table = tx.table(items);
    await table.setIfAbsent({ shelf: 'c', id: 5, code: 'y2' });
    await table.update(['a', 2], { code: 'w' });
    await table.delete(['a', 10]);
    await table.delete(['b', 4]);
    return await read(table);
  });
  tour.expect(
    'the reads in the transaction, and after it',
    [inside, await read(items)],
    [expected, expected],
  );
}

async function keepToLimits(tour: Tour): Promise<void> {
  const { name } = tour;
  await expectOwnKeys(tour, `table:${name}:`, async (bucket) => {
    const old = declareItems({ bucket, name });
    const next = bucket.table(name, ITEM, { key: KEY, indexes: { byId: ['id'] }, version: 2 });
    await next.prepare();
    await old.update(['a', 2], { code: 'w' });
    await Promise.all([next.index('byId').page(), next.count()]);
    await next.drop();
  });
  await expectUnsupported(tour, ['spread', 'evicting'], () => declareItems(tour).prepare());
}

async function removeAll(tour: Tour, items: Items): Promise<void> {
  const prefix = `table:${tour.name}:`;
  for (const options of [{ prefix: undefined }, { shelf: 'a' }] as object[])
    tour.expect('clear with a wrong option', await catchCode(items.clear(options)), 'WRONG_ARGUMENTS');
  tour.expect('the cleared rows', await items.clear({ prefix: ['a'], from: [2], to: [10] }), 1);
  tour.expect('the rows after clear', toIds((await items.page()).rows), [-1, 10, 3, 4]);
  tour.expect('the entries after clear', (await tour.listVersions(`${prefix}index:`)).length, 4);
  const plain = tour.bucket.table(tour.name, ITEM, { key: KEY, version: 1 });
  tour.expect('dropIndex', await plain.dropIndex('byCode'), true);
  await plain.set({ shelf: 'c', id: 5, code: 'v' });
  tour.expect('the entries after dropIndex', await tour.listVersions(`${prefix}index:`), []);
  tour.expect('drop', await plain.drop(), true);
  tour.expect('the keys after drop', await tour.listVersions(prefix), []);
  await items.set(ITEMS[0]!);
  tour.expect('a write after drop', await items.index('byCode').get('z'), ITEMS[0]);
}

interface Post {
  readonly id: number;
  readonly by: { readonly name: string };
  readonly tags: readonly string[];
}

const POSTS: readonly Post[] = [
  { id: 1, by: { name: 'bob' }, tags: ['new', 'tea'] },
  { id: 2, by: { name: 'ada' }, tags: ['tea', 'tea'] },
  { id: 3, by: { name: 'eve' }, tags: [] },
  { id: 4, by: { name: 'bob' }, tags: ['new'] },
];

const toPostIds = ({ rows }: { readonly rows: readonly Post[] }) => rows.map(({ id }) => id);

async function createPosts({ bucket, name }: Tour) {
  const posts = bucket.table(
    name,
    createSchema<Post>((post) => post),
    {
      key: ['id'],
      indexes: { byTag: { fields: ['tags[]'] }, byAuthor: { fields: ['by.name'] } },
    },
  );
  await posts.setMany(POSTS);
  return posts;
}

async function indexPaths(tour: Tour): Promise<void> {
  const posts = await createPosts(tour);
  const byTag = posts.index('byTag');
  tour.expect('the rows of a tag', toPostIds(await byTag.page({ where: { 'tags[]': 'tea' } })), [1, 2]);
  tour.expect('the rows of all tags', toPostIds(await byTag.page()), [3, 1, 4, 2]);
  await posts.update(1, { tags: ['tea', 'old'] });
  tour.expect('the count of a removed tag', await byTag.count({ prefix: ['new'] }), 1);
  tour.expect('the rows that a tag clears', await byTag.clear({ where: { 'tags[]': 'tea' } }), 2);
  tour.expect('the entries after clear', (await tour.listVersions(`table:${tour.name}:index:`)).length, 4);
}

async function mergeRanges(tour: Tour): Promise<void> {
  const posts = await createPosts(tour);
  const [byAuthor, where] = [posts.index('byAuthor'), { 'by.name': oneOf(['ada', 'bob', 'max']) }];
  const first = await byAuthor.page({ where, reverse: true, limit: 2 });
  const last = await byAuthor.page({ where, reverse: true, after: first.next });
  tour.expect('the pages of a feed', [first, last].map(toPostIds), [[4, 2], [1]]);
  // A node merges a page, and the client a loop.
  const rows = await collectValues(byAuthor.entries({ where }));
  tour.expect('the loop over a feed', toPostIds({ rows }), [1, 2, 4]);
  tour.expect('a page with an offset', toPostIds(await byAuthor.page({ where, offset: 1 })), [2, 4]);
  const counts = [
    await byAuthor.count({ where }),
    await byAuthor.count({ where, filter: ({ id }) => id > 1 }),
  ];
  tour.expect('the counts of a feed', counts, [3, 2]);
  const cleared = await tour.bucket.transaction((tx) => tx.table(posts).index('byAuthor').clear({ where }));
  tour.expect('a clear in a transaction', [cleared, toPostIds(await posts.page())], [3, [3]]);
}

function withItems(script: (tour: Tour, items: Items) => Promise<void>): TourScripts[string] {
  return async (tour) => {
    const items = declareItems(tour);
    await items.setMany(ITEMS);
    await script(tour, items);
  };
}

export const TABLE_TOURS: TourScripts = {
  'table ranges': withItems(readRanges),
  'rejected rows': withItems(rejectWrites),
  'table updates': withItems(updateFields),
  'watched prefixes': withItems(watchRows),
  'failed migrations': withItems(failMigration),
  'table declarations': withItems(changeDeclaration),
  'indexed paths': indexPaths,
  'merged ranges': mergeRanges,
  'table removals': withItems(removeAll),
  'round trips': withItems(countRoundTrips),
  'table batches': setBatches,
  'prepared tables': prepareIndex,
  'tables in transactions': withItems(joinTransaction),
  'table limits': withItems(keepToLimits),
};
