/** The node counts, and the result equals the rows that `entries` yields. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { changeLimits } from '../../../sim/limits.js';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { type Bucket, connect, isNull, oneOf, range } from '../../../src/client/index.js';
import { TableLayout } from '../../../src/client/tables/layout.js';
import { KeyOrder } from '../../../src/engine/key-order/key-order.js';
import { MemoryEngine } from '../../../src/engine/memory/memory-engine.js';
import { createTestStore } from '../../../src/testing/index.js';
import { countRequests } from '../../support/fakes/request-counts.js';
import { userWith } from '../../support/users.js';
import { beforeEachWithBucket, collect } from '../transactions/setup.js';

const COUNT = 'quoin.count-rows';
const Task = z.object({ id: z.int(), user: z.string(), due: z.int().nullish(), code: z.string().optional() });
const declare = (bucket: Bucket) =>
  bucket.table('tasks', Task, {
    key: ['id'],
    unique: { byCode: ['code'] },
    indexes: { byDue: ['user', 'due'], dated: { fields: ['user', 'due'], sparse: true } },
  });
const createTasks = (length: number) =>
  Array.from({ length }, (_, id) => ({
    id,
    user: ['ada', 'b #%é'][id % 2]!,
    due: id % 3 === 0 ? null : id - 20,
    ...(id % 5 > 0 && { code: `c${id}` }),
  }));

async function expectCountsOfEntries(tasks: ReturnType<typeof declare>): Promise<void> {
  const byDue = [
    {},
    { limit: 7 },
    { reverse: true },
    { where: { user: 'ada' } },
    { where: { user: 'nobody' } },
  ];
  const bounded = [{ where: { user: 'ada', due: range({ lt: 9 }) } }, { from: ['ada', 5], to: ['c', 0] }];
  const { next: after } = await tasks.page({ limit: 5 });
  type Reader = { count(options: object): Promise<number>; entries(options: object): AsyncIterable<unknown> };
  const cases: [Reader, object[]][] = [
    [
      tasks,
      [
        {},
        { limit: 25 },
        { after },
        { after, reverse: true },
        { from: [7], to: [50] },
        { from: [9], to: [3] },
      ],
    ],
    [tasks.index('byDue'), [...byDue, ...bounded, { where: { user: 'ada', due: isNull() } }]],
    [tasks.index('dated'), [...byDue, ...bounded]],
    [tasks.index('byCode'), [{}, { where: { code: range({ startsWith: 'c1' }) } }]],
  ];
  for (const [reader, ranges] of cases)
    for (const options of ranges)
      expect(await reader.count(options), JSON.stringify(options)).toBe(
        (await collect(reader.entries(options))).length,
      );
}

describe('a count', () => {
  let bucket: Bucket;
  let urls: string[];
  const store = beforeEachWithBucket('the Redis protocol', (fresh, _, nodes) => {
    [bucket, urls] = [fresh, nodes];
  });

  test('equals the entries, also where they have outlived their rows or values', async () => {
    onTestFinished(changeLimits({ maxIndexPageRows: 16, minRankedKeys: 4 }));
    const tasks = declare(bucket);
    await tasks.setMany(createTasks(60));
    await expectCountsOfEntries(tasks);
    const keys = (await collect(bucket.entries({ prefix: 'table:tasks:row:' }))).map(({ key }) => key);
    await bucket.delete(keys[0]!);
    await bucket.delete(keys[31]!);
    await bucket.set(keys[6]!, JSON.stringify({ id: 6, user: 'ada', due: 1 }));
    await bucket.set(keys[8]!, JSON.stringify({ id: 8, user: 'eve', due: -12 }));
    await expectCountsOfEntries(tasks);
    expect(await tasks.index('byDue').count()).toBe(56);
  });

  test('by arrays, paths and lists of values has each row once', async () => {
    const Post = z.object({
      id: z.int(),
      tags: z.array(z.string()),
      author: z.object({ name: z.string().toLowerCase() }).nullable(),
    });
    const posts = bucket.table('posts', Post, {
      key: ['id'],
      indexes: { byTag: { fields: ['tags[]', 'author.name'] }, byAuthor: { fields: ['author.name'] } },
    });
    const authors = [{ name: 'ada' }, { name: 'bob' }, null];
    await posts.setMany(
      Array.from({ length: 30 }, (_, id) => ({
        id,
        tags: id < 20 ? ['a', 'b'] : ['b'],
        author: authors[id % 3]!,
      })),
    );
    const [byTag, byAuthor] = [posts.index('byTag'), posts.index('byAuthor')];
    const follow = vi.spyOn(TableLayout.prototype, 'hasEntry');
    onTestFinished(() => follow.mockRestore());
    expect([await byTag.count({ prefix: ['a'] }), await byAuthor.count()]).toEqual([20, 30]);
    expect(follow).toHaveBeenCalledTimes(2);
    expect([await byTag.count(), await byTag.count({ where: { 'tags[]': oneOf(['a', 'b']) } })]).toEqual([
      30, 30,
    ]);
    expect(await byAuthor.count({ where: { 'author.name': oneOf(['ada', 'ADA', 'bob']) } })).toBe(20);
    expect(await posts.count({ where: { id: oneOf([1, 2, 99]) } })).toBe(2);
  });

  test('takes one request for 300 rows, and walks below level 6', async () => {
    const tasks = declare(bucket);
    await tasks.setMany(createTasks(300));
    const counts = async () =>
      expect([await tasks.count(), await tasks.index('byDue').count()]).toEqual([300, 300]);
    expect((await countRequests(store, counts)).commands).toEqual([COUNT, COUNT]);
    store.machine.level = 5;
    onTestFinished(() => {
      store.machine.level = HIGHEST_LEVEL;
    });
    expect((await countRequests(store, counts)).commands).toContain('quoin.range');
  });

  test('tells a user of no row that the user may not read', async () => {
    await declare(bucket).setMany(createTasks(20));
    store.users = [userWith('few', 'secret', '+@read ~table:tasks:catalog ~table:tasks:row:nc00*')];
    onTestFinished(() => {
      store.users = [];
    });
    const client = connect({ nodes: urls, username: 'few', password: 'secret' });
    onTestFinished(() => client.close());
    expect(await declare(client.bucket(bucket.name)).count()).toBe(2);
  });
});

test('a node counts by ranks, except while rows have expired that it still stores', async () => {
  await using store = await createTestStore();
  const tasks = declare(store.bucket());
  await tasks.setMany(createTasks(400));
  await tasks.setMany(createTasks(350).slice(50), { ttlMs: 3_600_000 });
  await store.bucket().delete('table:tasks:row:nc000000000000000#');
  expect([await tasks.count(), await tasks.index('byDue').count()]).toEqual([399, 399]);
  await expectCountsOfEntries(tasks);
  await store.clock.advance(3_600_000);
  expect([await tasks.count(), await tasks.index('byDue').count()]).toEqual([99, 99]);
});

test('the ranks of an order are prepared in steps while keys come and go, and prove nothing beside a surplus key', () => {
  const engine = new MemoryEngine();
  const order = new KeyOrder(engine, new MemoryEngine());
  const keys = new Set<number>();
  vi.spyOn(engine, 'keyCount').mockImplementation(() => keys.size);
  const toKey = (id: number) => Buffer.from(`${String(id).padStart(6, '0')}${'-'.repeat(100)}`);
  const toggle = (id: number): void => {
    if (keys.delete(id)) order.remove(toKey(id));
    else {
      keys.add(id);
      order.add(toKey(id));
    }
  };
  for (let id = 0; id < 20_000; id += 2) toggle(id);
  const count = () => order.countRange({ from: toKey(3000), to: toKey(17_000) }, true);
  let steps = 0;
  for (; count() === undefined; steps++)
    for (let id = 0; id < 100; id++) toggle(steps * 1000 + id * (1 + (steps % 2)));
  expect(steps).toBeGreaterThan(2);
  toggle(5001);
  expect(count()).toBe([...keys].filter((id) => id >= 3000 && id < 17_000).length);
  order.add(toKey(999_999));
  expect(count()).toBeUndefined();
});

test('an eventual bucket, which holds no table, has no row to count', async () => {
  const store = await createTestStore({ buckets: [{ name: 'eventual', replication: 'quorum', n: 1 }] });
  onTestFinished(() => store.close());
  const tasks = declare(store.bucket('eventual'));
  expect([await tasks.count(), await collect(tasks.entries())]).toEqual([0, []]);
});
