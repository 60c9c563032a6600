/** Indexes on arrays and nested fields. */
import { expect, expectTypeOf, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { type Bucket, type FieldPathName, isNull, oneOf, range } from '../../../src/client/index.js';
import { countRows, inspectTable, readRowPage } from '../../../src/client/inspection/tables.js';
import { TableLayout } from '../../../src/client/tables/layout.js';
import { beforeEachWithBucket, collect } from '../transactions/setup.js';

const Person = z.object({
  id: z.int(),
  emails: z.array(z.string().toLowerCase()).default([]),
  address: z.object({ city: z.string().trim(), since: z.coerce.date().optional() }).nullish(),
  pets: z.array(z.object({ kind: z.string(), age: z.int().optional() })).optional(),
});
const key = ['id'] as const;

let bucket: Bucket;
const store = beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

const declare = (version = 1) =>
  bucket.table('people', Person, {
    key,
    unique: { byEmail: { fields: ['emails[]'] } },
    indexes: {
      byCity: { fields: ['address.city', 'address.since'] },
      byPet: { fields: ['pets[].kind'], sparse: true },
    },
    version,
  });
const toIds = ({ rows }: { rows: { id: number }[] }) => rows.map(({ id }) => id);
const listKeys = async (part: string) =>
  (await collect(bucket.entries({ prefix: `table:people:${part}` }))).map((entry) => entry.key);

test('a unique index on an array rejects an element of another row, and frees a removed one', async () => {
  const people = declare();
  await people.insert({ id: 1, emails: ['a', 'A', 'b'] });
  await people.setMany([{ id: 2 }, { id: 3 }]);
  for (const write of [
    () => people.insert({ id: 4, emails: ['c', 'B'] }),
    () => people.update(2, { emails: ['c', 'a'] }),
    () => people.setMany([5, 6].map((id) => ({ id, emails: ['d'] }))),
  ])
    await expect(write()).rejects.toMatchObject({ duplicate: { table: 'people', index: 'byEmail' } });
  await people.update(1, { emails: ['b', 'c'] });
  await people.update(2, { emails: ['a'] });
  const byEmail = people.index('byEmail');
  const owners = await Promise.all(['A', 'b', 'c', 'd'].map((email) => byEmail.get(email)));
  expect(owners.map((row) => row?.id)).toEqual([2, 1, 1, undefined]);
  expect(toIds(await byEmail.page({ where: { 'emails[]': isNull() } }))).toEqual([3]);
  await people.clear();
  expect(await listKeys('index:')).toEqual([]);
});

test('a nested value is indexed as it is read, and found as it was written', async () => {
  const people = declare();
  await people.setMany([
    { id: 1, address: { city: ' Bath ', since: '2020-01-02' } },
    { id: 2, address: { city: 'Bath', since: new Date('2020-01-01') } },
    { id: 3, address: null },
  ]);
  await people.update(1, { emails: ['a'] });
  // A new handle has no sample of a row yet.
  const byCity = declare().index('byCity');
  const since = range({ gt: new Date('2020-01-01') });
  expect(toIds(await byCity.page({ where: { 'address.city': 'Bath ' } }))).toEqual([2, 1]);
  expect(toIds(await byCity.page({ where: { 'address.city': 'Bath', 'address.since': since } }))).toEqual([
    1,
  ]);
  expect(toIds(await byCity.page({ where: { 'address.city': isNull() } }))).toEqual([3]);
  await expect(byCity.page({ where: { 'address.city': 7 as never } })).rejects.toThrow('holds text');
  await expect(people.set({ id: 4, address: { city: 'Ur', since: new Date(-1e14) } })).rejects.toThrow(
    'year',
  );
  expect(await people.check()).toMatchObject({ rows: 3, stale: 0, missing: 0 });
});

test('the entries of an array expire with their row', async () => {
  const people = declare();
  await people.set({ id: 1, emails: ['a', 'b'] }, { ttlMs: 1000 });
  await people.set({ id: 1, emails: ['b', 'c'] }, { ttlMs: Number.POSITIVE_INFINITY });
  await people.set({ id: 2, emails: ['d', 'e'] }, { ttlMs: 1000 });
  store.machine.nowMs += 2000;
  await people.insert({ id: 3, emails: ['a', 'e'] });
  expect(await listKeys('index:byEmail')).toHaveLength(4);
});

test('prepare builds such indexes, and code that does not declare them maintains them', async () => {
  const plain = bucket.table('people', Person, { key });
  await plain.set({ id: 1, emails: ['A'], pets: [{ kind: 'cat' }, { kind: 'dog' }] });
  await expect(declare().prepare()).rejects.toThrow('declare version: 2');
  const people = declare(2);
  await people.prepare();
  await plain.set({ id: 2, emails: ['B'], pets: [{ kind: 'dog' }] });
  expect(toIds(await people.index('byPet').page({ prefix: ['dog'] }))).toEqual([1, 2]);
  await people.prepare();
  expect((await people.index('byEmail').get('b'))?.id).toBe(2);
  expect(await people.check()).toMatchObject({ stale: 0, missing: 0, duplicates: 0 });
});

test('a build that meets a duplicate element is undone, and a dry run counts it', async () => {
  await bucket.table('people', Person, { key }).setMany([1, 2].map((id) => ({ id, emails: [`${id}`, 'a'] })));
  expect(await declare(2).prepare({ dryRun: true })).toMatchObject({ duplicates: 1 });
  await expect(declare(2).prepare()).rejects.toHaveProperty('duplicate');
  expect(JSON.parse(String(await bucket.get('table:people:catalog')))).toMatchObject({ key, requires: [] });
});

test('check finds one missing entry of an array, and rewrite restores it', async () => {
  const people = declare();
  await people.set({ id: 1, emails: ['a', 'b'] });
  await bucket.delete((await listKeys('index:byEmail'))[1]!);
  expect([(await people.check()).missing, await people.rewrite(), (await people.check()).missing]).toEqual([
    1, 1, 0,
  ]);
});

test('an element that catch hides is no stale value, and an update of another field keeps it', async () => {
  const open = <Tag extends z.ZodType<string>>(tag: Tag) =>
    bucket.table(
      'posts',
      z.object({ id: z.int(), likes: z.int(), tags: z.array(tag as z.ZodType<string>) }),
      {
        key,
        indexes: { byTag: { fields: ['tags[]'] } },
      },
    );
  const [newer, older] = [open(z.string()), open(z.enum(['a', 'other']).catch('other'))];
  await newer.set({ id: 1, likes: 0, tags: ['a', 'new'] });
  await older.update(1, { likes: 1 });
  expect(toIds(await older.index('byTag').page({ prefix: ['a'] }))).toEqual([1]);
  expect(await older.index('byTag').count({ prefix: ['unknown'] })).toBe(0);
  expect((await newer.get(1))?.tags).toEqual(['a', 'new']);
});

test.each<[unknown, string]>([
  [['emails'], 'cannot hold'],
  [['address'], 'cannot hold'],
  [['address.city'], 'it is a path into the row'],
  [['emails[]'], 'it is a path into the row'],
  [{ fields: ['emails'] }, 'cannot hold'],
  [{ fields: ['pets.kind'] }, 'cannot hold'],
  [{ fields: ['pets[]'] }, 'cannot hold'],
  [{ fields: ['address.city[]'] }, 'cannot hold'],
  [{ fields: ['http.route'] }, 'top-level field of that name'],
])('writes and builds reject a row that the index %j would miss', async (by, message) => {
  const row = { id: 1, emails: ['a'], address: { city: 'Bath' }, pets: [{ kind: 'cat' }], 'http.route': '/' };
  const people = bucket.table('people', Person.loose(), { key, indexes: { by: by as never } });
  await expect(people.insert(row)).rejects.toThrow(message);
  await expect(people.setMany([row])).rejects.toThrow(message);
  await bucket.table('people', Person.loose(), { key }).set(row);
  await expect(people.prepare()).rejects.toThrow(message);
  expect(await people.check()).toMatchObject({ samples: { missing: [1] } });
});

test.each([[['a..b']], [['a[]b']], [['a[][]']], [['emails[]', 'pets[].kind']]])(
  'the fields %j are rejected',
  (fields) => {
    expect(() => bucket.table('people', Person, { key, indexes: { by: { fields } as never } })).toThrow(
      /no path|more than one/,
    );
  },
);

test('an index of top-level names is not taken for the index of paths with the same names', async () => {
  await bucket.table('people', Person, { key, indexes: { by: ['address.city'] as never } }).prepare();
  const people = bucket.table('people', Person, { key, indexes: { by: { fields: ['address.city'] } } });
  await expect(people.prepare()).rejects.toThrow('another definition');
});

test('a row takes 1,000 distinct elements, and no more', async () => {
  const emails = Array.from({ length: 1000 }, (_, at) => `${at}`);
  await declare().insert({ id: 1, emails: [...emails, '0'] });
  await expect(declare().update(1, { emails: [...emails, 'a'] })).rejects.toThrow('at most 1000');
});

test('a loop that removes the element under which it has found a row meets the row once', async () => {
  const people = declare();
  const removeFirst = async (table: Pick<typeof people, 'index' | 'update'>) => {
    const ids: number[] = [];
    for await (const { value } of table.index('byEmail').entries()) {
      ids.push(value.id);
      if (value.id === 0) await table.update(0, { emails: value.emails.slice(1) });
    }
    return ids.length;
  };
  await people.setMany(
    Array.from({ length: 120 }, (_, id) => ({ id, emails: id ? [`m${id}`] : ['a', 'b', 'z'] })),
  );
  expect(await removeFirst(people)).toBe(120);
  expect(await bucket.transaction((tx) => removeFirst(tx.table(people)))).toBe(120);
});

test('the command line and the dashboard read an index of paths', async () => {
  await declare().setMany([
    { id: 1, pets: [{ kind: 'cat' }, { kind: 'dog' }] },
    { id: 2, pets: [{ kind: 'dog' }] },
  ]);
  const table = await inspectTable(bucket, 'people');
  const { items, columns } = await readRowPage(bucket, table, { index: 'byPet', prefix: 'dog', limit: 10 });
  expect([table.key, columns, items.length]).toEqual([key, ['id', 'pets', 'emails'], 2]);
  expect(await countRows(bucket, table, { index: 'byPet' })).toBe(2);
});

test('the types know the paths of a row and their values', () => {
  expectTypeOf<FieldPathName<z.output<typeof Person>>>().toEqualTypeOf<
    'id' | 'emails[]' | 'address.city' | 'address.since' | 'pets[].kind' | 'pets[].age'
  >();
  interface Tree {
    name: string;
    children: Tree[];
    parent?: Tree;
  }
  expectTypeOf<'parent.children[].parent.name'>().toExtend<FieldPathName<Tree>>();
  expectTypeOf<'children[].children[].name'>().not.toExtend<FieldPathName<Tree>>();
  const people = declare();
  const byEmail = people.index('byEmail');
  expectTypeOf<Parameters<typeof byEmail.get>[0]>().toEqualTypeOf<string | readonly [string]>();
  const callWrongly = () => [
    // @ts-expect-error: the list form takes no path.
    bucket.table('people', Person, { key, indexes: { by: ['address.city'] } }),
    // @ts-expect-error: an array needs its brackets.
    bucket.table('people', Person, { key, indexes: { by: { fields: ['emails'] } } }),
    // @ts-expect-error: the field does not exist.
    bucket.table('people', Person, { key, indexes: { by: { fields: ['address.zip'] } } }),
    // @ts-expect-error: an element is text.
    people.index('byPet').page({ where: { 'pets[].kind': 7 } }),
    // @ts-expect-error: so is each value of a list.
    people.index('byPet').page({ where: { 'pets[].kind': oneOf([7]) } }),
    // @ts-expect-error: text is no list.
    oneOf('cat'),
    // @ts-expect-error: the second field is a date.
    people.index('byCity').page({ prefix: ['Bath', 7] }),
    // @ts-expect-error: clear of an index needs a range.
    people.index('byCity').clear(),
  ];
  expectTypeOf(callWrongly).toBeFunction();
});

test('a range over a long array lists the entries of its row once, not for each element', async () => {
  const people = declare();
  await people.insert({ id: 1, emails: Array.from({ length: 200 }, (_, at) => `m${at}`) });
  const listEntries = vi.spyOn(TableLayout.prototype, 'listEntries');
  onTestFinished(() => listEntries.mockRestore());
  expect(await people.index('byEmail').count()).toBe(1);
  expect(listEntries.mock.results.flatMap(({ value }) => value as unknown[]).length).toBeLessThan(1000);
});

test('the types know the declared paths of loose objects', async () => {
  const Loose = z.looseObject({ id: z.int(), to: z.looseObject({ city: z.string() }) });
  expectTypeOf<FieldPathName<z.output<typeof Loose>>>().toEqualTypeOf<'id' | 'to.city'>();
  const parcels = bucket.table('parcels', Loose, { key, unique: { byCity: { fields: ['to.city'] } } });
  const byCity = parcels.index('byCity');
  expectTypeOf<Parameters<typeof byCity.get>[0]>().toEqualTypeOf<string | readonly [string]>();
  await parcels.set({ id: 1, to: { city: 'Bath' } });
  expect(await byCity.get('Bath')).toMatchObject({ id: 1 });
});

test('a lookup converts its value although the schema needs several elements', async () => {
  const Order = z
    .object({
      id: z.int(),
      lines: z.array(z.object({ sku: z.string().toUpperCase(), cents: z.int() })),
      cents: z.int(),
      parties: z.array(z.email().toLowerCase().catch('nobody@example.com')).min(2),
    })
    .refine(({ lines, cents }) => lines.reduce((sum, line) => sum + line.cents, 0) === cents);
  const orders = bucket.table('orders', Order, {
    key,
    indexes: { bySku: { fields: ['lines[].sku'] }, byParty: { fields: ['parties[]'] } },
  });
  const lines = ['tea', 'cake'].map((sku) => ({ sku, cents: 2 }));
  await orders.insert({ id: 1, lines, cents: 4, parties: ['Ada@example.com', 'nobody@example.com'] });
  const countParty = (party: string) => orders.index('byParty').count({ where: { 'parties[]': party } });
  expect(await orders.index('bySku').count({ where: { 'lines[].sku': 'cake' } })).toBe(1);
  expect(await countParty('Ada@example.com')).toBe(1);
  expect(await countParty('no address')).toBe(0);
});

test('a lookup converts its value although the schema needs several distinct elements', async () => {
  const Thread = z.object({
    id: z.int(),
    members: z
      .array(z.email().toLowerCase().catch('nobody@example.com'))
      .min(2)
      .refine((members) => new Set(members).size === members.length)
      .transform((members) => members.toSorted()),
  });
  const threads = bucket.table('threads', Thread, { key, indexes: { byMember: { fields: ['members[]'] } } });
  await threads.insert({ id: 1, members: ['Ada@example.com', 'Bob@example.com'] });
  await threads.insert({ id: 2, members: ['Zoe@example.com', 'nobody@example.com'] });
  const count = (member: string) => threads.index('byMember').count({ where: { 'members[]': member } });
  for (const name of ['Ada', 'Bob', 'Zoe']) expect(await count(`${name}@example.com`), name).toBe(1);
  for (const member of ['Cy@example.com', 'no address']) expect(await count(member), member).toBe(0);
});

test('a lookup of a value that the schema drops does not find an element that the schema adds', async () => {
  const toTags = (tags: string[]) => [...new Set([...tags.filter((tag) => tag !== ''), 'all'])];
  const Post = z.object({ id: z.int(), tags: z.array(z.string()).transform(toTags) });
  const posts = bucket.table('posts', Post, { key, indexes: { byTag: { fields: ['tags[]'] } } });
  await posts.insert({ id: 1, tags: ['tea'] });
  expect(await posts.index('byTag').count({ where: { 'tags[]': '' } })).toBe(0);
});

test('a dropped value does not stand for an element that the schema adds to several distinct ones', async () => {
  const members = z
    .array(z.string().toLowerCase())
    .min(2)
    .refine((names) => new Set(names).size === names.length);
  const Chat = z.object({ id: z.int(), owner: z.string(), members }).transform((chat) => ({
    ...chat,
    members: [...new Set([chat.owner, ...chat.members.filter((name) => name !== '')])],
  }));
  const chats = bucket.table('chats', Chat, { key, indexes: { byMember: { fields: ['members[]'] } } });
  await chats.insert({ id: 1, owner: 'ada', members: ['ada', 'Bob'] });
  const byMember = chats.index('byMember');
  await byMember.clear({ where: { 'members[]': '' } });
  expect(await chats.count()).toBe(1);
  for (const name of ['Ada', 'Bob'])
    expect(await byMember.count({ where: { 'members[]': name } }), name).toBe(1);
});

const NAMES = z.array(z.string().trim().toLowerCase());
const ROLES = z.array(z.enum(['user', 'admin', 'retired']));
const orElse = (list: string[], other: string): string[] => (list.length > 0 ? list : [other]);

test.each<[string, z.ZodType<string[], string[]>, string, string]>([
  [
    'a default for an empty array',
    NAMES.transform((tags) => orElse(tags.filter(Boolean), 'none')),
    ' ',
    ' Admin',
  ],
  [
    'a default for unknown elements',
    NAMES.transform((roles) =>
      orElse(
        roles.filter((role) => role === 'admin'),
        'viewer',
      ),
    ),
    'guest',
    'Admin',
  ],
  [
    'an element of every row',
    NAMES.transform((roles) => ['user', ...roles.filter((role) => role === 'admin')]),
    'guest',
    'Admin',
  ],
  [
    'an element of every row that has its spelling',
    z.array(z.string()).transform((roles) => ['user', ...roles.filter((role) => role === 'admin')]),
    'USER',
    'admin',
  ],
  [
    'an element of an enum',
    ROLES.transform((roles) => ['user', ...roles.filter((role) => role === 'admin')]),
    'retired',
    'admin',
  ],
])(
  'a dropped value does not stand for %s, and a written one finds its row',
  async (_, tags, dropped, written) => {
    const posts = bucket.table('posts', z.object({ id: z.int(), tags }), {
      key,
      indexes: { byTag: { fields: ['tags[]'] } },
    });
    await posts.insert({ id: 1, tags: [written] });
    await posts.insert({ id: 2, tags: [] });
    await posts.index('byTag').clear({ where: { 'tags[]': dropped } });
    expect(await posts.count()).toBe(2);
    expect(await posts.index('byTag').count({ where: { 'tags[]': written } })).toBe(1);
  },
);

test.each(['user', 'гость'])(
  'an invalid element does not stand for the fallback %s, which has its spelling',
  async (role) => {
    const User = z.object({ id: z.int(), roles: z.array(z.enum([role, 'admin']).catch(role)) });
    const users = bucket.table('users', User, { key, indexes: { byRole: { fields: ['roles[]'] } } });
    await users.insert({ id: 1, roles: [role] });
    expect(await users.index('byRole').count({ where: { 'roles[]': role.toUpperCase() } })).toBe(0);
  },
);

test('each of three distinct elements is found as it was written, in any alphabet', async () => {
  const stops = NAMES.min(3).refine((names) => new Set(names).size === names.length);
  const tours = bucket.table('tours', z.object({ id: z.int(), stops }), {
    key,
    indexes: { byStop: { fields: ['stops[]'] } },
  });
  const written = ['İzmir', 'HAUPTSTRAẞE', 'ΒΟΛΟΣ'];
  await tours.insert({ id: 1, stops: written });
  for (const stop of written)
    expect(await tours.index('byStop').count({ where: { 'stops[]': stop } }), stop).toBe(1);
});

test('a date in an array is found by the text that was written', async () => {
  const Event = z.object({ id: z.int(), days: z.array(z.coerce.date<string>()) });
  const events = bucket.table('events', Event, { key, indexes: { byDay: { fields: ['days[]'] } } });
  await events.insert({ id: 1, days: ['2026-01-01'] });
  expect(await events.index('byDay').count({ where: { 'days[]': '2026-01-01' as never } })).toBe(1);
});
