/** Lists of values, offsets, filters, and deletes by an index. `model.test.ts` compares their results at large. */
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import type { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import { type Bucket, isNull, oneOf, range } from '../../../src/client/index.js';
import { TableWriter } from '../../../src/client/tables/writer.js';
import { beforeEachWithBucket, collect } from '../transactions/setup.js';

const Post = z.object({ id: z.int(), author: z.string().toLowerCase(), at: z.int() });
const AUTHORS = ['ada', 'bob', 'eve'];

let bucket: Bucket;
const store = beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

const declare = () => bucket.table('posts', Post, { key: ['id'], indexes: { byAuthor: ['author', 'at'] } });
const toIds = ({ rows }: { rows: { id: number }[] }) => rows.map(({ id }) => id);

let posts: ReturnType<typeof declare>;
beforeEach(async () => {
  posts = declare();
  await posts.setMany(Array.from({ length: 9 }, (_, id) => ({ id, author: AUTHORS[id % 3]!, at: id })));
});

test('a position stays valid when the list changes between two pages', async () => {
  const read = (authors: string[], after?: string) =>
    posts.index('byAuthor').page({ where: { author: oneOf(authors) }, reverse: true, limit: 3, after });
  const first = await read(['ada', 'eve']);
  expect([toIds(first), toIds(await read(['ada', 'bob'], first.next))]).toEqual([
    [8, 6, 5],
    [4, 3, 1],
  ]);
});

test('a page of many values takes one command, and one for each value below level 6', async () => {
  const where = { author: oneOf([...AUTHORS, 'max']) };
  const read = async () => toIds(await posts.index('byAuthor').page({ where, limit: 4 }));
  const spy = vi.spyOn(store, 'execute');
  const { level } = store.machine;
  onTestFinished(() => {
    spy.mockRestore();
    store.machine.level = level;
  });
  expect(await read()).toEqual([0, 1, 2, 3]);
  expect(spy.mock.calls.map(([{ definition }]) => definition.name)).toEqual(['quoin.merge-index']);
  store.machine.level = 5;
  expect(await read()).toEqual([0, 1, 2, 3]);
});

test.each([
  ['table:posts:index:other:', '', ''],
  ['table:posts:index:byAuthor:', '', '', 'extra'],
])('a node rejects the merge of the range %j', async (...range) => {
  const args = ['table:posts:index:byAuthor:', 'up', '1', ...range].map((arg) => Buffer.from(arg));
  const command = { name: 'QUOIN.MERGE-INDEX', key: args[0]!, args, isWrite: false };
  await expect((bucket as BucketHandle).runCommand(command, {})).rejects.toThrow('syntax');
});

test('values that the schema converts alike select their rows once', async () => {
  const where = { author: oneOf(new Set(['Ada', 'ADA', 'ada', 'Eve'])) };
  const byAuthor = posts.index('byAuthor');
  const first = await byAuthor.page({ where, limit: 3 });
  const second = await byAuthor.page({ where, after: first.next });
  expect([toIds(first), toIds(second)]).toEqual([
    [0, 2, 3],
    [5, 6, 8],
  ]);
  expect([await byAuthor.count({ where }), await byAuthor.clear({ where })]).toEqual([6, 6]);
});

test('an empty list selects no row, also in clear', async () => {
  const [byAuthor, where] = [posts.index('byAuthor'), { author: oneOf<string>([]) }];
  expect([await byAuthor.page({ where }), await byAuthor.count({ where })]).toEqual([{ rows: [] }, 0]);
  expect([await byAuthor.clear({ where }), await posts.clear({ where: { id: oneOf([]) } })]).toEqual([0, 0]);
  expect(await posts.count()).toBe(9);
});

test.each<[object, string]>([
  [{ where: { at: oneOf([1]) } }, 'needs one value for the field author'],
  [{ where: { autor: oneOf([]) } }, 'autor'],
  [{ where: { author: oneOf(['ada', 7]) } }, 'holds text'],
  [{ where: { author: oneOf(['ada', null as never]) } }, 'has null'],
  [{ where: { author: oneOf([{ gt: '' } as never]) } }, 'plain object'],
  [{ where: { author: JSON.parse(JSON.stringify(oneOf(['ada']))) as unknown } }, 'plain object'],
  [{ where: { author: oneOf(AUTHORS), at: oneOf(Array(334).keys()) } }, 'more than 1000'],
  [{ prefix: [oneOf(['ada'])] }, 'invalid'],
])('page and clear reject %j', async (options, message) => {
  await expect(posts.index('byAuthor').page(options)).rejects.toThrow(message);
  await expect(posts.index('byAuthor').clear(options)).rejects.toThrow(message);
  expect(await posts.count()).toBe(9);
});

test.each(['ada', undefined, [isNull()], [range({})]])('oneOf rejects %j', (values) => {
  expect(() => oneOf(values as never)).toThrow('oneOf takes');
});

test.each([{ offset: -1 }, { offset: 0.5 }, { offset: '1' }, { offset: 1, after: '00' }])(
  'page rejects %j',
  async (options) => {
    await expect(posts.page(options as never)).rejects.toThrow('offset');
  },
);

test.each([
  undefined,
  {},
  { limit: 1 },
  { where: {} },
  { prefix: ['ada'], filter: () => false },
  { to: ['bob'] },
])('clear of an index rejects %j, and deletes nothing', async (options) => {
  await expect(posts.index('byAuthor').clear(options as never)).rejects.toMatchObject({
    code: 'WRONG_ARGUMENTS',
  });
  expect(await posts.count()).toBe(9);
});

test('clear of an index keeps a row that has left the range since the listing', async () => {
  const spy = vi.spyOn(TableWriter.prototype, 'readCatalog');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementationOnce(async function (this: TableWriter) {
    await bucket.outside(() => declare().update(3, { author: 'bob' }));
    return await this.readCatalog();
  });
  expect(await posts.index('byAuthor').clear({ where: { author: 'ada' } })).toBe(2);
  expect(await posts.get(3)).toMatchObject({ author: 'bob' });
});

test('clear in a transaction follows its earlier writes, and is undone with it', async () => {
  const failure = new Error('undo');
  const work = bucket.transaction(async (tx) => {
    const table = tx.table(posts);
    const [, count] = await Promise.all([
      table.insert({ id: 9, author: 'ada', at: 9 }),
      table.index('byAuthor').clear({ where: { author: 'ada' } }),
    ]);
    expect([count, await table.clear({ where: { id: range({ lt: 3 }) } }), await table.count()]).toEqual([
      4, 2, 4,
    ]);
    throw failure;
  });
  await expect(work).rejects.toBe(failure);
  expect(await posts.count()).toBe(9);
});

test('a transaction runs again if a row joins one of the ranges that it has cleared', async () => {
  let runs = 0;
  const count = await bucket.transaction(async (tx) => {
    const cleared = await tx
      .table(posts)
      .index('byAuthor')
      .clear({ where: { author: oneOf(['ada', 'max']) } });
    if (++runs === 1) await bucket.outside(() => posts.insert({ id: 9, author: 'max', at: 0 }));
    return cleared;
  });
  expect([runs, count]).toEqual([2, 4]);
});

test.each(['index', 'primary key'])(
  'a merge by the %s shows what its transaction writes meanwhile',
  async (by) => {
    const seen = await bucket.transaction(async (tx) => {
      const table = tx.table(posts);
      const rows: object[] = [];
      const entries =
        by === 'index'
          ? table.index('byAuthor').entries({ where: { author: oneOf(AUTHORS), at: range({ lt: 3 }) } })
          : table.entries({ where: { id: oneOf([2, 1, 0]) } });
      for await (const { value } of entries) {
        rows.push(value);
        await table.delete(1);
      }
      return rows;
    });
    expect(seen).toMatchObject([{ id: 0 }, { id: 2 }]);
  },
);

test('a merge does not repeat a row that its loop moves to another of its ranges', async () => {
  const ids: number[] = [];
  await posts.setMany(Array.from({ length: 300 }, (_, id) => ({ id, author: AUTHORS[id % 2]!, at: id })));
  for await (const { value } of posts.index('byAuthor').entries({ where: { author: oneOf(AUTHORS) } })) {
    ids.push(value.id);
    if (value.id === 0) await posts.update(0, { author: 'bob', at: 1000 });
  }
  expect(ids).toEqual([...Array(300).keys()]);
});

test('a filter gets only valid rows, may be asynchronous, and its error ends the call', async () => {
  const onInvalid = vi.fn();
  const strict = bucket.table('posts', Post.extend({ at: z.int().min(1) }), { key: ['id'], onInvalid });
  const filter = ({ author }: { author: string }) => Promise.resolve(author === 'ada');
  expect([await strict.count({ filter }), onInvalid.mock.calls.length]).toEqual([2, 1]);
  const failure = new Error('filter');
  await expect(collect(posts.entries({ filter: () => Promise.reject(failure) }))).rejects.toBe(failure);
  await expect(posts.count({ filter: true as never })).rejects.toThrow('filter');
});

test('clear of an index rejects a stale row, which the application reads with another value', async () => {
  // The first use of an index samples only the first 100 rows.
  await posts.setMany(Array.from({ length: 120 }, (_, id) => ({ id, author: 'guest', at: id })));
  const next = bucket.table('posts', Post, {
    key: ['id'],
    indexes: { byAuthor: ['author', 'at'] },
    upgrade: (row: Record<string, unknown>) => (row.id === 110 ? { ...row, author: 'ada' } : row),
  });
  const options = { where: { author: 'guest' } };
  for (const clear of [
    () => bucket.transaction((tx) => tx.table(next).index('byAuthor').clear(options)),
    () => next.index('byAuthor').clear(options),
  ])
    await expect(clear()).rejects.toThrow('declare version: 2');
  expect(await next.get(110)).toMatchObject({ author: 'ada' });
});
