/** What commits, inserts, pure reads and concurrent updates cost, and that their short paths keep the guarantees. */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { QuoinError } from '../../../src/base/errors.js';
import { HIGHEST_LEVEL, LOWEST_LEVEL } from '../../../src/base/levels.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import type { Bucket, Transaction } from '../../../src/client/index.js';
import { countRequests } from '../../support/fakes/request-counts.js';
import { beforeEachWithBucket, collect } from './setup.js';

const User = z.object({ id: z.int(), email: z.string().toLowerCase(), visits: z.int().default(0) });
const DECLARATION = { key: ['id'], unique: { byEmail: ['email'] } } as const;
const toUser = (id: number) => ({ id, email: `user${id}` });
const visit = (user: z.output<typeof User>) => ({ ...user, visits: user.visits + 1 });
const toDuplicate = (index: string) => ({ code: 'CONDITION_FAILED', duplicate: { table: 'users', index } });

/** Resolves to each row's visits, or to each error's code or message. */
function settle(calls: readonly Promise<{ visits: number } | undefined>[]): Promise<unknown[]> {
  const describeError = (error: Error) => (error instanceof QuoinError ? error.code : error.message);
  return Promise.all(calls.map((call) => call.then((row) => row?.visits, describeError)));
}

describe.each(['HTTP', 'the Redis protocol', 'an embedded node'] as const)('over %s', (way) => {
  let bucket: Bucket;
  const store = beforeEachWithBucket(way, (opened) => {
    bucket = opened;
  });
  const oneCommit = { commands: ['quoin.exec'], writes: 1, httpRequests: way === 'HTTP' ? 1 : 0 };

  async function createUsers(...ids: number[]) {
    const users = bucket.table('users', User, DECLARATION);
    await users.prepare();
    for (const id of ids) await users.insert(toUser(id));
    return users;
  }

  test('a new row, 100 new rows, a job, and a row with its job each take one request', async () => {
    const [users, mails] = [await createUsers(), bucket.queue('mails', z.int())];
    await mails.add(0);
    for (const call of [
      () =>
        expect(users.insert({ id: 0, email: 'ADA' })).resolves.toEqual({ id: 0, email: 'ada', visits: 0 }),
      () =>
        bucket.transaction(async (tx) => {
          for (let id = 1; id <= 100; id++) await tx.table(users).insert(toUser(id));
        }),
      () => mails.add(1),
      () =>
        bucket.transaction(async (tx) => tx.queue(mails).add((await tx.table(users).insert(toUser(101))).id)),
    ])
      expect(await countRequests(store, call)).toEqual(oneCommit);
    expect(await users.check()).toMatchObject({ rows: 102, missing: 0 });
    expect(await mails.counts()).toMatchObject({ ready: 3 });
  });

  test('insert rejects a key or unique value that exists, also in its own transaction', async () => {
    const users = await createUsers(1);
    for (const [row, index] of [
      [{ id: 1, email: 'other' }, 'primary key'],
      [{ id: 3, email: 'USER1' }, 'byEmail'],
      [{ id: 2, email: 'other' }, 'primary key'],
      [{ id: 3, email: 'user2' }, 'byEmail'],
    ] as const) {
      const inserting = bucket.transaction(async (tx) => {
        for (const each of [toUser(2), row]) await tx.table(users).insert(each);
      });
      await expect(inserting).rejects.toMatchObject(toDuplicate(index));
    }
    await expect(users.insert(toUser(1))).rejects.toMatchObject(toDuplicate('primary key'));
    const racing = await settle([4, 5, 6].map((id) => users.insert({ id, email: 'same' })));
    expect(racing.filter((outcome) => outcome !== 'CONDITION_FAILED')).toEqual([0]);
    expect(await users.check()).toMatchObject({ rows: 2, missing: 0, duplicates: 0 });
  });

  test('a callback can catch a duplicate, read its insert, and replace a row that it has deleted', async () => {
    const users = await createUsers(1);
    const upsert = (id: number) =>
      bucket.transaction(async (tx) => {
        const table = tx.table(users);
        await table.insert(toUser(id)).catch(() => table.update(id, visit));
        return await table.index('byEmail').get(`user${id}`);
      });
    expect(await settle([upsert(1), upsert(2)])).toEqual([1, 0]);
    await bucket.transaction(async (tx) => {
      await tx.table(users).delete(1);
      await tx.table(users).insert(toUser(1));
    });
    expect(await users.index('byEmail').get('user1')).toMatchObject({ visits: 0 });
  });

  test('insert reuses a dangling index entry, and sets its TTL on all keys', async () => {
    const users = await createUsers(1);
    for await (const key of bucket.scan({ prefix: 'table:users:row:' })) await bucket.delete(key);
    await users.insert({ id: 2, email: 'user1' }, { ttlMs: 3_600_000 });
    await users.insert(toUser(3), { ttlMs: 3_600_000 });
    const keys = await collect(bucket.entries({ from: 'table:users:index:', to: 'table:users:s' }));
    const entries = await Promise.all(keys.map(({ key }) => bucket.getEntry(key)));
    expect(entries.map((entry) => entry?.expiresAt !== undefined)).toEqual([true, true, true, true]);
  });

  test('insert follows a catalog that other code has changed', async () => {
    const users = await createUsers(1);
    const declareNewer = () =>
      bucket.table('users', User, { ...DECLARATION, indexes: { byVisits: ['visits'] }, version: 2 });
    const newer = declareNewer();
    const tryInsert = () => bucket.transaction((tx) => settle([tx.table(newer).insert(toUser(2))]));
    expect(await tryInsert()).toEqual(['NOT_SUPPORTED']);
    await declareNewer().prepare();
    expect(await tryInsert()).toEqual([0]);
    await users.insert(toUser(3));
    expect(await newer.index('byVisits').count()).toBe(3);
    await newer.drop();
    await users.insert(toUser(3));
    expect(await bucket.has('table:users:catalog')).toBe(true);
  });

  test.each([LOWEST_LEVEL, HIGHEST_LEVEL])(
    'at level %i a read-only transaction makes no write, and detects each conflict',
    async (level) => {
      store.level = level;
      onTestFinished(() => void Object.assign(store, { level: HIGHEST_LEVEL }));
      await bucket.setMany([
        ['a', '1'],
        ['range:1', '1'],
      ]);
      const read = (tx: Transaction) =>
        Promise.all([
          tx.getMany(['a', 'absent']),
          tx.list('list').length(),
          collect(tx.entries({ prefix: 'range:' })),
        ]);
      expect(await countRequests(store, () => bucket.transaction(read))).toMatchObject({ writes: 0 });
      for (const key of ['a', 'absent', 'range:1', 'range:2', 'list']) {
        const interfere = AsyncResource.bind(() =>
          key === 'list' ? bucket.list(key).push('2') : bucket.set(key, '2'),
        );
        let runs = 0;
        await bucket.transaction(async (tx) => {
          await read(tx);
          if (++runs === 1) await interfere();
        });
        expect([key, runs]).toEqual([key, 2]);
      }
      const lostToken = await bucket.lock('door', async ({ token }) => {
        await bucket.transaction(read, { token });
        return token;
      });
      await expect(bucket.transaction(read, { token: lostToken })).rejects.toMatchObject({
        code: 'LOCK_LOST',
      });
    },
  );

  test('50 concurrent updates of one row share commits, and each sees the previous one', async () => {
    const users = await createUsers(1);
    const seen: unknown[] = [];
    const repeat = async (): Promise<void> => {
      for (let round = 0; round < 4; round++) seen.push((await users.update(1, visit))?.visits);
    };
    const { writes } = await countRequests(store, () => Promise.all(Array.from({ length: 50 }, repeat)));
    expect(writes).toBeLessThanOrEqual(20);
    expect(new Set(seen)).toEqual(new Set(Array.from({ length: 200 }, (_, at) => at + 1)));
  });

  test('batched updates from two handles lose no write, and keep the async context of each caller', async () => {
    const handles = [await createUsers(1), await createUsers()];
    const context = new AsyncLocalStorage<number>();
    onTestFinished(() => context.disable());
    const add = (at: number) =>
      handles[at % 2]!.update(1, (user) => ({ ...user, visits: user.visits + context.getStore()! }));
    await Promise.all(Array.from({ length: 300 }, (_, at) => context.run(at, add, at)));
    expect(await handles[0]!.get(1)).toMatchObject({ visits: (299 * 300) / 2 });
  });

  test('one update in a batch fails alone, by its callback, a duplicate, token, signal or commit', async () => {
    const users = await createUsers(1, 2);
    const rename = (email: string) => users.update(1, (user) => ({ ...user, email }));
    expect(
      await settle([
        users.update(1, () => expect.fail('thrown')),
        users.update(1, visit),
        rename('user2'),
        users.update(1, visit, { token: 1 }),
        users.update(1, visit, { signal: AbortSignal.abort(new Error('aborted')) }),
        users.update(1, visit),
      ]),
    ).toEqual(['thrown', 1, 'CONDITION_FAILED', 'LOCK_LOST', 'aborted', 2]);
    expect(await settle([users.update(1, visit), rename('x'.repeat(LIMITS.maxKeyBytes))])).toEqual([
      3,
      'KEY_TOO_LARGE',
    ]);
    await Promise.all(['a', 'b', 'user1', 'c'].map(rename));
    expect(await collect(bucket.scan({ prefix: 'table:users:index:' }))).toHaveLength(2);
    expect(await users.index('byEmail').get('c')).toMatchObject({ visits: 3 });
  });

  test('updates that together exceed the key limit of a transaction are committed separately', async () => {
    const users = bucket.table('users', User, { key: ['id'], indexes: { byVisits: ['visits'] } });
    await users.prepare();
    await users.insert(toUser(1));
    const { maxPostedOperations } = LIMITS;
    Object.assign(LIMITS, { maxPostedOperations: 6 });
    onTestFinished(() => void Object.assign(LIMITS, { maxPostedOperations }));
    const outcomes = await settle(Array.from({ length: 5 }, () => users.update(1, visit)));
    expect(await users.index('byVisits').count()).toBe(1);
    expect(new Set(outcomes)).toEqual(new Set([1, 2, 3, 4, 5]));
  });

  test('an update whose schema hangs blocks neither its batch nor later calls', async () => {
    const { maxReservationMs } = LIMITS;
    Object.assign(LIMITS, { maxReservationMs: 20 });
    onTestFinished(() => void Object.assign(LIMITS, { maxReservationMs }));
    await createUsers(1);
    let resume = (_isValid: boolean): void => {};
    const lookup = new Promise<boolean>((resolve) => {
      resume = resolve;
    });
    const Checked = User.refine(async ({ email }) => email !== 'slow' || (await lookup));
    const users = bucket.table('users', Checked, DECLARATION);
    const before = users.update(1, visit);
    const hanging = users.update(1, (user) => ({ ...visit(user), email: 'slow' }));
    await Promise.all([before, users.update(1, visit)]);
    expect(await users.update(1, visit)).toMatchObject({ visits: 3 });
    resume(true);
    expect(await hanging).toEqual({ id: 1, email: 'slow', visits: 4 });
  });

  test.each(['OUTCOME_UNKNOWN', 'INTERNAL'] as const)(
    '%s is reported to each update of the commit, and none is retried',
    async (code) => {
      const users = await createUsers(1);
      const { transport } = bucket as BucketHandle;
      const commit = transport.commit.bind(transport);
      let later: Promise<unknown> | undefined;
      vi.spyOn(transport, 'commit').mockImplementationOnce(async (steps) => {
        await commit(steps);
        later = users.update(1, visit);
        throw new QuoinError(code, 'the reply is lost');
      });
      expect(await settle([users.update(1, visit), users.update(1, visit)])).toEqual([code, code]);
      expect(await later).toMatchObject({ visits: 3 });
    },
  );
});
