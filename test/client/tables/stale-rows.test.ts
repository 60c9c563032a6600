/** A deploy that changes the schema or adds an index, and forgets the version. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import { type Bucket, isNull } from '../../../src/client/index.js';
import { beforeEachWithBucket, collect } from '../transactions/setup.js';

const User = z.object({ id: z.int(), email: z.string() });
const Lowered = User.extend({ email: z.string().toLowerCase() });
const [key, unique] = [['id'], { byEmail: ['email'] }] as const;

let bucket: Bucket;
beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

/** Only the row `staleId` has a capital. A sample has the first 100 rows. */
const createUsers = (staleId: number) =>
  Array.from({ length: 120 }, (_, id) => ({ id, email: `${id === staleId ? 'U' : 'u'}${id}` }));

test.each([undefined, 4])(
  'a build that meets a stale row at version %s leaves no index, and names the next version',
  async (version) => {
    await bucket.table('users', User, { key, version }).setMany(createUsers(110));
    const next = (version ?? 1) + 1;
    await expect(bucket.table('users', Lowered, { key, unique, version }).prepare()).rejects.toThrow(
      `row [110], so an index would miss it; declare version: ${next}`,
    );
    expect(await collect(bucket.entries({ prefix: 'table:users:index:' }))).toEqual([]);
    const users = bucket.table('users', Lowered, { key, unique, version: next });
    await users.prepare();
    await expect(users.insert({ id: 200, email: 'u110' })).rejects.toHaveProperty('duplicate');
  },
);

test('the first use of an index rejects if the schema has changed its field, until rewrite has run', async () => {
  await bucket.table('users', User, { key, unique }).setMany(createUsers(50));
  const users = bucket.table('users', Lowered, { key, unique });
  for (const use of [
    () => users.index('byEmail').get('u50'),
    () => users.index('byEmail').count({ where: { email: 'u50' } }),
    () => users.insert({ id: 200, email: 'u50' }),
    () => users.update(1, { email: 'u50' }),
    () =>
      bucket.transaction((tx) =>
        tx
          .table(users)
          .index('byEmail')
          .count({ where: { email: 'u50' } }),
      ),
  ])
    await expect(use()).rejects.toThrow('declare version: 2');
  expect(await users.get(50)).toEqual({ id: 50, email: 'u50' });
  await users.rewrite();
  expect((await users.index('byEmail').get('u50'))?.id).toBe(50);
});

test('a stale row beyond the sample rejects the read that meets it, and prepare', async () => {
  await bucket.table('users', User, { key, unique }).setMany(createUsers(110));
  const upgrade = (row: Record<string, unknown>) =>
    Object.assign(row, { email: String(row.email).toLowerCase() });
  const users = bucket.table('users', User, { key, unique, upgrade });
  await expect(users.index('byEmail').page()).rejects.toThrow('row [110]');
  await expect(users.prepare()).rejects.toThrow('row [110]');
});

test('a row that older code writes during a deploy is no error, and the next prepare repairs it', async () => {
  const old = bucket.table('users', User, { key, unique });
  const open = () => bucket.table('users', Lowered, { key, unique, version: 2 });
  await open().prepare();
  await old.insert({ id: 1, email: 'Ada' });
  await open().insert({ id: 2, email: 'bob' });
  expect((await open().index('byEmail').page()).rows).toHaveLength(2);
  await open().prepare();
  expect((await open().index('byEmail').get('ada'))?.id).toBe(1);
});

test('isNull does not select a row of older code that the new code reads with a value', async () => {
  const Planned = User.extend({ plan: z.string().nullable().default('free') });
  const users = bucket.table('users', Planned, { key, indexes: { byPlan: ['plan'] }, version: 2 });
  await users.insert({ id: 1, email: 'ada', plan: null });
  await bucket.table('users', User, { key }).insert({ id: 2, email: 'bob' });
  const [byPlan, where] = [users.index('byPlan'), { plan: isNull() }];
  expect([await byPlan.count(), (await byPlan.page({ where })).rows]).toMatchObject([2, [{ id: 1 }]]);
});

test('after a rollback, an index on a renamed field rejects until rewrite has run', async () => {
  const openOld = () =>
    bucket.table('users', User, {
      key,
      indexes: { byEmail: ['email'] },
      upgrade: ({ mail, ...row }) => ({ email: mail, ...row }),
    });
  await openOld().insert({ id: 1, email: 'ada' });
  const upgrade = ({ email, ...row }: Record<string, unknown>) => ({ mail: email, ...row });
  await bucket
    .table('users', z.object({ id: z.int(), mail: z.string() }), { key, upgrade, version: 2 })
    .prepare();
  const count = () =>
    openOld()
      .index('byEmail')
      .count({ where: { email: 'ada' } });
  await expect(count()).rejects.toThrow('call rewrite()');
  await openOld().rewrite();
  expect(await count()).toBe(1);
});

test('a value that a fallback hides is not stale', async () => {
  await bucket.table('users', User, { key, unique }).insert({ id: 1, email: 'newer' });
  const users = bucket.table('users', User.extend({ email: z.enum(['known']).catch('known') }), {
    key,
    unique,
  });
  await users.prepare();
  expect((await users.index('byEmail').page()).rows).toHaveLength(1);
});

test('a repair rejects no value that an earlier repair has moved to its new name', async () => {
  const old = bucket.table('users', User, { key });
  const next = bucket.table('users', z.object({ id: z.int(), mail: z.string().toLowerCase() }), {
    key,
    upgrade: ({ email, ...row }) => ({ mail: email, ...row }),
    version: 2,
  });
  await next.prepare();
  for (let round = 0; round < 2; round++) {
    await old.set({ id: 1, email: 'Ada' });
    await next.prepare();
  }
  expect(await next.get(1)).toEqual({ id: 1, mail: 'ada' });
});
