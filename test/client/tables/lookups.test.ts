/** Lookups with a value that the schema changes before it is stored, or that has another type than its field. */
import { expect, test, vi } from 'vitest';
import { z } from 'zod';
import type { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import { range } from '../../../src/client/index.js';
import { beforeEachWithBucket } from '../transactions/setup.js';

const User = z.object({ team: z.string(), email: z.email().toLowerCase(), name: z.string().trim() });
const ADA = { team: 'red', email: 'Ada@example.com', name: ' Ada ' };
const STORED = { team: 'red', email: 'ada@example.com', name: 'Ada' };

let bucket: BucketHandle;
beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh as BucketHandle;
});

/** Each call returns a new handle, which has seen no row. */
const openUsers = () =>
  bucket.table('users', User, {
    key: ['email'],
    unique: { byName: ['name'] },
    indexes: { byTeam: ['team', 'email'] },
  });
const openThings = (id: z.ZodType) =>
  bucket.table('things', z.object({ id }) as z.ZodType<{ id: string }, { id: unknown }>, { key: ['id'] });

test.each([0, 20])(
  'each lookup finds a row by the value that was written, among %i others',
  async (length) => {
    const others = Array.from({ length }, (_, at) => ({
      team: 'blue',
      email: `${at}@example.com`,
      name: `${at}`,
    }));
    await openUsers().setMany([ADA, ...others]);
    const { email, team } = ADA;
    expect(await openUsers().get(email)).toEqual(STORED);
    expect(await openUsers().getMany([email, 'Bob@example.com', 'no address'])).toEqual([
      STORED,
      undefined,
      undefined,
    ]);
    expect(await openUsers().index('byName').get(ADA.name)).toEqual(STORED);
    expect((await openUsers().index('byTeam').page({ where: { team, email } })).rows).toEqual([STORED]);
    expect(await openUsers().count({ prefix: [email] })).toBe(1);
    expect(await openUsers().count({ where: { email: range({ startsWith: 'Ad' }) } })).toBe(1);
    expect(await openUsers().update(email, { team: 'green' })).toEqual({ ...STORED, team: 'green' });
    expect([await openUsers().delete(email), await openUsers().delete(email)]).toEqual([true, false]);
    await openUsers().set(ADA);
    expect([await openUsers().clear({ where: { email } }), await openUsers().count()]).toEqual([1, length]);
  },
);

test('a transaction finds the row that it has just written into an empty table', async () => {
  const users = openUsers();
  const found = await bucket.transaction(async (tx) => {
    await tx.table(users).insert(ADA);
    return [await tx.table(users).get(ADA.email), await tx.table(users).delete(ADA.email)];
  });
  expect(found).toEqual([STORED, true]);
});

test('a handle that has missed in the empty table finds a later row', async () => {
  const users = openUsers();
  expect(await users.get(ADA.email)).toBeUndefined();
  await openUsers().insert(ADA);
  expect(await users.get(ADA.email)).toEqual(STORED);
});

test('a miss lists no keys once the handle knows a row', async () => {
  await openUsers().insert(ADA);
  const users = openUsers();
  const listEntries = vi.spyOn(bucket.transport, 'listEntries');
  await users.getMany(Array.from({ length: 50 }, (_, at) => `${at}@example.com`));
  await users.get('Bob@example.com');
  expect(listEntries).toHaveBeenCalledTimes(1);
  listEntries.mockRestore();
});

test('a row whose key is stored in an earlier form stays reachable under that form', async () => {
  await openThings(z.string()).setMany([{ id: 'Ada' }, { id: 'ada' }]);
  const things = openThings(z.string().toLowerCase());
  expect([await things.delete('Ada'), await openThings(z.string()).page()]).toMatchObject([
    true,
    { rows: [{ id: 'ada' }] },
  ]);
});

test.each<[string, z.ZodType, unknown]>([
  ['a day for a date', z.coerce.date(), '2027-01-05'],
  ['a number that is rounded', z.number().transform(Math.round), 1.6],
  ['a UUID in capitals', z.uuid().toLowerCase(), 'F47AC10B-58CC-4372-A567-0E02B2C3D479'],
])('get finds %s', async (_, schema, id) => {
  const inserted = await openThings(schema).insert({ id });
  expect(await openThings(schema).get(id as string)).toEqual(inserted);
});

test('an unknown key does not lead to the row of a fallback', async () => {
  const things = openThings(z.enum(['free', 'paid']).catch('free'));
  await things.setMany([{ id: 'paid' }, { id: 'free' }]);
  expect([await things.delete('gold'), await things.count()]).toEqual([false, 2]);
});

test.each([z.string(), z.string().optional()])(
  'a key that the schema computes from other fields finds no other row',
  async (slug) => {
    const Post = z
      .object({ title: z.string(), slug })
      .transform(({ title }) => ({ title, slug: title.toLowerCase() }));
    const posts = bucket.table('posts', Post, { key: ['slug'] });
    await posts.insert({ title: 'News', slug: 'news' });
    expect([await posts.delete('other'), await posts.count()]).toEqual([false, 1]);
  },
);

test.each<[string, z.ZodType, unknown, unknown]>([
  ['text for the field id', z.int(), 7, '7'],
  ['text for the field id', z.coerce.number(), 0, ''],
  ['a number for the field id', z.string(), '7', 7],
  ['a number for the field id', z.coerce.date(), new Date(5), 5],
  ['text for the field id', z.boolean(), true, 'true'],
])('each lookup rejects %s, however often it is tried', async (message, schema, id, wrong) => {
  await openThings(schema).insert({ id });
  const [things, key] = [openThings(schema), wrong as string];
  for (const lookUp of [
    () => things.get(key),
    () => things.getMany([key]),
    () => things.update(key, {}),
    () => things.delete(key),
    () => things.count({ where: { id: key } }),
    () => things.count({ from: [key] }),
    () => things.page({ where: { id: range({ lt: key }) } }),
    () => bucket.transaction((tx) => tx.table(things).get(key)),
  ])
    await expect(lookUp()).rejects.toThrow(message);
});

test('a key of a type that the schema takes is a plain miss, although no row has that type', async () => {
  const things = openThings(z.union([z.int(), z.string()]));
  await things.insert({ id: 7 });
  expect([await things.get('7'), await things.count({ to: ['a'] })]).toEqual([undefined, 1]);
});

test('a right bound on text does not let a date in another form pass later', async () => {
  const things = openThings(z.iso.date());
  await things.insert({ id: '2027-01-05' });
  expect(await things.count({ to: ['zzz'] })).toBe(1);
  await expect(things.count({ to: [String(new Date(0))] })).rejects.toThrow('dates as ISO text');
});
