/** The writes and the maintenance of a table when they meet other writers, expiry, lost locks and outages. */
import { AsyncResource } from 'node:async_hooks';
import { setTimeout } from 'node:timers/promises';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { type ErrorCode, QuoinError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import type { TableCatalog } from '../../../src/client/tables/layout.js';
import { UpdateQueue } from '../../../src/client/tables/update-queue.js';
import { TableWriter } from '../../../src/client/tables/writer.js';
import { TrackedRun } from '../../../src/client/transactions/outer-writes.js';
import { transactOnBuffer } from '../../../src/client/transactions/structures.js';
import type { Transaction } from '../../../src/client/transactions/types.js';
import { beforeEachWithBucket, collect } from './setup.js';

const User = z.object({ id: z.int(), name: z.string() });
const CATALOG = 'table:users:catalog';
const HOUR_MS = 3_600_000;

let bucket: BucketHandle;
const store = beforeEachWithBucket('an embedded node', (opened) => {
  bucket = opened as BucketHandle;
});
beforeEach(() => {
  vi.spyOn(process, 'emitWarning').mockReturnValue();
  return () => void vi.restoreAllMocks();
});

const openPlain = (version?: number) =>
  bucket.table('users', User, { key: ['id'], ...(version && { version }) });
const openIndexed = (version?: number) =>
  bucket.table('users', User, { key: ['id'], unique: { byName: ['name'] }, ...(version && { version }) });
const createUsers = (length: number) => Array.from({ length }, (_, id) => ({ id, name: `user${id}` }));
const listKeys = async (part: string) =>
  (await collect(bucket.entries({ prefix: `table:users:${part}` }))).map(({ key }) => key);
const readCatalog = async () => JSON.parse(String(await bucket.get(CATALOG))) as TableCatalog;
const listExpiries = async (part: string) =>
  await Promise.all(
    (await listKeys(part)).map(async (key) => (await bucket.getEntry(key))?.expiresAt?.getTime()),
  );

/** Runs `action` outside the transaction, just before the commit with this number. */
function beforeCommit(number: number, action: () => Promise<unknown>) {
  const commit = bucket.commit.bind(bucket);
  const act = AsyncResource.bind(action);
  let commits = 0;
  return vi.spyOn(bucket, 'commit').mockImplementation(async (...args) => {
    if (++commits === number) await act();
    return await commit(...args);
  });
}

const failWith = (code: ErrorCode) => () => Promise.reject(new QuoinError(code, 'failed'));

describe('the entries of a row', () => {
  test('follow a new TTL although their values stay the same', async () => {
    const users = openIndexed();
    await users.set({ id: 1, name: 'Ada' }, { ttlMs: HOUR_MS });
    expect(await listExpiries('index:')).toEqual(await listExpiries('row:'));
    await users.update(1, {}, { keepTtl: false });
    expect([await listExpiries('index:'), await listExpiries('row:')]).toEqual([[undefined], [undefined]]);
  });

  test.each([
    ['an update', () => openIndexed().update(1, { name: 'Grace' })],
    [
      'an index build',
      () =>
        openIndexed()
          .dropIndex('byName')
          .then(() => openIndexed().prepare()),
    ],
  ])('expire, and not before the row, after %s', async (_, write) => {
    store.machine.nowMs = Date.now();
    await openIndexed().set({ id: 1, name: 'Ada' }, { ttlMs: 100 * HOUR_MS });
    const before = await listExpiries('row:');
    await write();
    const [entryAtMs] = await listExpiries('index:');
    expect([await listExpiries('row:'), entryAtMs! >= before[0]!]).toEqual([before, true]);
  });

  test('of an unfinished index are written by an update that does not change their values', async () => {
    await openPlain().set({ id: 1, name: 'Ada' });
    vi.spyOn(TableWriter.prototype, 'fillIndex').mockImplementation(failWith('NO_LEADER'));
    await expect(openIndexed().prepare()).rejects.toMatchObject({ code: 'NO_LEADER' });
    expect((await readCatalog()).indexes).toMatchObject([{ isReady: false }]);
    await openPlain().update(1, {});
    expect(await listKeys('index:')).toHaveLength(1);
  });

  test('do not block a unique value that their row no longer has', async () => {
    const users = openIndexed();
    await users.set({ id: 1, name: 'Ada' });
    await bucket.set((await listKeys('row:'))[0]!, JSON.stringify({ id: 1, name: 'Grace' }));
    await users.set({ id: 2, name: 'Ada' });
    expect(await users.index('byName').get('Ada')).toMatchObject({ id: 2 });
  });
});

describe('a write', () => {
  type Users = ReturnType<typeof openIndexed>;
  const WRITES: [string, (users: Users, options: { readonly token: number }) => Promise<unknown>][] = [
    ['insert', (users, options) => users.insert({ id: 200, name: 'Ada' }, options)],
    ['set', (users, options) => users.set({ id: 200, name: 'Ada' }, options)],
    ['setMany', (users, options) => users.setMany([{ id: 200, name: 'Ada' }], options)],
    ['setIfAbsent', (users, options) => users.setIfAbsent({ id: 200, name: 'Ada' }, options)],
    ['update', (users, options) => users.update(0, { name: 'Ada' }, options)],
    ['delete', (users, options) => users.delete(0, options)],
    ['clear', (users, options) => users.clear(options)],
  ];

  test.each([1, 100])(
    'of any kind is fenced by the token of a lost lock, after an import of %i rows',
    async (count) => {
      const users = openIndexed();
      await users.setMany(createUsers(count));
      const stale = await bucket.lock('door', ({ token }) => ({ token }));
      for (const [name, write] of WRITES) {
        await expect(write(users, stale), name).rejects.toMatchObject({ code: 'LOCK_LOST' });
        if (name !== 'clear')
          await expect(
            bucket.transaction((tx) => write(tx.table(users) as Users, stale)),
            name,
          ).rejects.toThrow('pass the token');
      }
    },
  );

  test.each(WRITES.slice(0, -1))('with %s is rejected until its version is prepared', async (_, write) => {
    await openPlain(1).setMany(createUsers(1));
    await bucket.lock('door', ({ token }) =>
      expect(write(openIndexed(2), { token })).rejects.toThrow('not prepared'),
    );
  });

  test('that replaces no row says so', async () => {
    const users = openIndexed();
    await users.setMany(createUsers(1));
    const outcomes = [
      await users.setIfAbsent({ id: 0, name: 'Ada' }),
      await users.update(1, { name: 'Ada' }),
      await users.delete(1),
    ];
    expect([outcomes, await users.count(), await users.get(0)]).toEqual([
      [false, undefined, false],
      1,
      { id: 0, name: 'user0' },
    ]);
  });

  test('that an index build overtakes runs again, and gets its entry', async () => {
    const old = openPlain();
    await old.setMany(createUsers(2));
    beforeCommit(1, () => openIndexed().prepare());
    await old.set({ id: 2, name: 'Ada' });
    expect(await listKeys('index:')).toHaveLength(3);
  });

  test('of a group that is rejected runs again by itself, still under its fencing token', async () => {
    const users = openIndexed();
    await users.setMany(createUsers(1));
    const stale = await bucket.lock('door', ({ token }) => ({ token }));
    beforeCommit(1, failWith('VALUE_TOO_LARGE'));
    const outcomes = await Promise.allSettled([0, 1].map(() => users.update(0, { name: 'Ada' }, stale)));
    expect(outcomes).toMatchObject(Array(2).fill({ reason: { code: 'LOCK_LOST' } }));
  });

  test('that waits behind a group whose commit conflicts is applied once', async () => {
    const users = openIndexed();
    await users.set({ id: 0, name: '' });
    beforeCommit(1, () => openIndexed().update(0, { name: '-' }));
    await Promise.all(
      [...'abc'].map((letter) => users.update(0, (user) => ({ ...user, name: user.name + letter }))),
    );
    expect(await users.get(0)).toMatchObject({ name: '-abc' });
  });
});

function limitKeys(limit: number): void {
  const { maxPostedOperations } = LIMITS;
  Object.assign(LIMITS, { maxPostedOperations: limit });
  onTestFinished(() => void Object.assign(LIMITS, { maxPostedOperations }));
}

describe('a transaction', () => {
  test('commits no half of a row if its callback catches the error of the key limit', async () => {
    const users = bucket.table('users', User, { key: ['id'], indexes: { byId: ['id'], byName: ['name'] } });
    await users.prepare();
    limitKeys(3);
    const writing = bucket.transaction((tx) =>
      tx
        .table(users)
        .set({ id: 1, name: 'Ada' })
        .catch(() => undefined),
    );
    await expect(writing).rejects.toMatchObject({ code: 'REQUEST_TOO_LARGE' });
  });

  test.each<[string, (tx: Transaction) => Promise<unknown>]>([
    ['a loop over an empty range', (tx) => collect(tx.entries({ prefix: 'range:' }))],
    [
      'an invalid job',
      (tx) =>
        tx
          .queue(
            bucket.queue(
              'q',
              z.int().refine(async () => false),
            ),
          )
          .add(1),
    ],
    [
      'a row whose schema waits for a timer',
      (tx) => {
        const SlowUser = User.refine(() => setTimeout(50, true));
        return tx.table(bucket.table('users', SlowUser, { key: ['id'] })).set({ id: 1, name: 'Ada' });
      },
    ],
    [
      'a write long after a read',
      async (tx) => {
        await tx.get('k');
        for (let step = 0; step < 50; step++) await Promise.resolve();
        tx.set('k', 'v');
      },
    ],
  ])('commits nothing if its callback does not await %s', async (what, forgotten) => {
    const writing = bucket.transaction(async (tx) => {
      tx.set('result', '1');
      forgotten(tx).catch(() => undefined);
      if (what !== 'an invalid job') for (let step = 0; step < 20; step++) await Promise.resolve();
    });
    await expect(writing).rejects.toThrow();
    expect(await bucket.has('result')).toBe(false);
  });

  test('of a table obeys the signal of its call', async () => {
    await expect(
      openPlain().set({ id: 1, name: 'Ada' }, { signal: AbortSignal.abort('enough') }),
    ).rejects.toBe('enough');
  });

  test('that throws runs again if its range has got a new key', async () => {
    const insert = AsyncResource.bind(() => bucket.set('range:a', 'v'));
    const found = await bucket.transaction(async (tx) => {
      const entries = await collect(tx.entries({ prefix: 'range:' }));
      if (entries.length === 0) expect.fail(`no key before version ${await insert()}`);
      return entries.length;
    });
    expect(found).toBe(1);
  });

  test('that throws runs again if it has seen a key both absent and present', async () => {
    const outside = AsyncResource.bind((write: () => Promise<unknown>) => write());
    let runs = 0;
    await bucket.transaction(async (tx) => {
      if (runs++ > 0) return;
      await tx.get('range:a');
      await outside(() => bucket.set('range:a', 'v'));
      await collect(tx.entries({ prefix: 'range:' }));
      await outside(() => bucket.delete('range:a'));
      vi.spyOn(bucket, 'commit').mockResolvedValueOnce(true);
      expect.fail('the reads disagree');
    });
    expect(runs).toBe(2);
  });

  test.each([false, true])(
    'that leaves a range early checks only what it has read (reverse: %s)',
    async (reverse) => {
      const [before, beyond] = reverse ? ['range:d', 'range:a'] : ['range:a', 'range:d'];
      for (const [key, expected] of [
        [beyond, 1],
        [before, 2],
      ] as const) {
        const insert = AsyncResource.bind(() => bucket.set(key, 'v'));
        await bucket.set('range:b', 'v');
        let runs = 0;
        await bucket.transaction(async (tx) => {
          await collect(tx.entries({ prefix: 'range:', reverse, limit: 1 }));
          if (++runs === 1) await insert();
        });
        expect(runs).toBe(expected);
      }
    },
  );

  test('lists a key that it has just set, and commits at its first run', async () => {
    const work = vi.fn(async (tx: Transaction) => {
      tx.set('range:a', 'v');
      return (await collect(tx.entries({ prefix: 'range:' }))).length;
    });
    expect([await bucket.transaction(work), work.mock.calls.length]).toEqual([1, 1]);
  });

  test('reads a key again whose read-ahead has failed', async () => {
    await bucket.set('failed', 'v');
    await transactOnBuffer(bucket, async (buffer) => {
      buffer.readAhead(Buffer.from('failed'), failWith('OVERLOADED'));
      await buffer.read('other');
      expect(String((await buffer.read('failed'))?.value)).toBe('v');
    });
  });
});

describe('a group of updates', () => {
  test('fails as a whole if an outage hits one of its reads', async () => {
    const users = openIndexed();
    await users.setMany(createUsers(1));
    vi.spyOn(TableWriter.prototype, 'update').mockImplementationOnce(failWith('NO_LEADER'));
    const outcomes = await Promise.allSettled(['Ada', 'Grace'].map((name) => users.update(0, { name })));
    expect(outcomes).toMatchObject(Array(2).fill({ reason: { code: 'NO_LEADER' } }));
  });

  test('does not hold up an update inside a transaction', async () => {
    const queue = new UpdateQueue(
      vi
        .fn()
        .mockReturnValueOnce(new Promise(() => {}))
        .mockResolvedValue('updated'),
      () => () => {},
    );
    void queue.run('row', async () => undefined, undefined);
    const tracked = await transactOnBuffer(bucket, async (buffer) => new TrackedRun(bucket, buffer));
    expect(await tracked.track(() => queue.run('row', async () => undefined, undefined))).toBe('updated');
  });
});

describe('setMany', () => {
  test.each([
    [1, { definite: true }, 0],
    [2, { definite: false, message: expect.stringContaining('the first 100 rows') }, 100],
  ])('says what it has written when commit %i fails', async (number, error, count) => {
    const users = openPlain();
    await users.prepare();
    beforeCommit(number, failWith('NO_LEADER'));
    await expect(users.setMany(createUsers(101))).rejects.toMatchObject({ code: 'NO_LEADER', ...error });
    expect(await users.count()).toBe(count);
  });

  test('does not repeat a batch whose outcome is unknown', async () => {
    beforeCommit(1, failWith('OUTCOME_UNKNOWN'));
    await expect(openPlain().setMany(createUsers(3))).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(await listKeys('row:')).toEqual([]);
  });

  test.each([
    ['is too large', failWith('REQUEST_TOO_LARGE')],
    ['conflicts', () => openPlain().set({ id: 0, name: 'Ada' })],
  ])('writes all rows in their order and with their TTL if a batch %s', async (_, disturb) => {
    const users = openPlain();
    beforeCommit(1, disturb);
    await users.setMany([...createUsers(4), { id: 0, name: 'last' }], { ttlMs: HOUR_MS });
    expect([await users.get(0), await listExpiries('row:')]).toEqual([
      { id: 0, name: 'last' },
      Array(4).fill(expect.any(Number)),
    ]);
  });

  test('gives its TTL to the rows that it writes without reading', async () => {
    await openPlain().setMany(createUsers(101), { ttlMs: HOUR_MS });
    expect(await listExpiries('row:')).toEqual(Array(101).fill(expect.any(Number)));
  });
});

describe('maintenance', () => {
  const OPERATIONS: [string, () => Promise<unknown>][] = [
    [
      'prepare',
      () =>
        bucket
          .table('users', User.extend({ age: z.int().default(1) }), {
            key: ['id'],
            indexes: { byAge: ['age'] },
            version: 2,
          })
          .prepare(),
    ],
    ['dropIndex', () => openIndexed(1).dropIndex('byName')],
    ['drop', () => openIndexed(1).drop()],
  ];

  test.each(OPERATIONS)(
    'with %s holds the lock of the catalog, and fences each write with it',
    async (_, maintain) => {
      await openIndexed(1).setMany(createUsers(2));
      const [lock, commit] = [vi.spyOn(bucket, 'lock'), vi.spyOn(bucket, 'commit')];
      await maintain();
      const writes = commit.mock.calls.filter(([steps]) => steps.some(({ write }) => write !== undefined));
      expect(lock.mock.calls.map(([name]) => name)).toEqual([CATALOG]);
      expect(new Set(writes.map(([, { token }]) => typeof token))).toEqual(new Set(['number']));
    },
  );

  test('records no version, and keeps no index, while a row is invalid', async () => {
    await bucket.table('users', z.object({ id: z.int() }), { key: ['id'], version: 1 }).set({ id: 1 });
    const before = await readCatalog();
    await expect(openIndexed(2).prepare()).rejects.toMatchObject({ definite: true });
    expect(await readCatalog()).toEqual(before);
  });

  test('of a table without a version keeps an index that was built before another fails', async () => {
    await openPlain().setMany([0, 1].map((id) => ({ id, name: 'Ada' })));
    await bucket.set(CATALOG, JSON.stringify({ ...(await readCatalog()), version: undefined }));
    const failing = bucket.table('users', User, { key: ['id'], unique: { byId: ['id'], byName: ['name'] } });
    await expect(failing.prepare()).rejects.toMatchObject({ duplicate: { index: 'byName' } });
    expect((await readCatalog()).indexes).toMatchObject([{ name: 'byId', isReady: true }]);
  });

  test('gives up a build that loses its lock ten times, and leaves its index to the next holder', async () => {
    await openPlain().setMany(createUsers(1));
    const fillIndex = vi.spyOn(TableWriter.prototype, 'fillIndex');
    for (let count = 0; count < 10; count++) fillIndex.mockImplementationOnce(failWith('LOCK_LOST'));
    await expect(openIndexed().prepare()).rejects.toMatchObject({ code: 'LOCK_LOST' });
    expect((await readCatalog()).indexes).toMatchObject([{ isReady: false }]);
  });

  test('does not bring back a row that is deleted during an index build', async () => {
    await openPlain().setMany(createUsers(2));

    const remove = AsyncResource.bind(() => openPlain().delete(1));
    vi.spyOn(TableWriter.prototype, 'fillIndex').mockImplementationOnce(async function (
      this: TableWriter,
      ...args
    ) {
      await remove();
      await this.fillIndex(...args);
    });
    await openIndexed().prepare();
    expect(await listKeys('index:')).toHaveLength(1);
  });

  test('with dropIndex removes only that index, and says whether it existed', async () => {
    const users = bucket.table('users', User, { key: ['id'], indexes: { by: ['id'], byName: ['name'] } });
    await users.setMany(createUsers(1));
    expect([
      await users.dropIndex('by'),
      await users.dropIndex('by'),
      await bucket
        .table('users', User, { key: ['id'], indexes: { byName: ['name'] } })
        .index('byName')
        .count(),
      (await listKeys('index:')).length,
    ]).toEqual([true, false, 1, 1]);
  });

  test('with drop removes more dangling entries than a batch has', async () => {
    const users = openIndexed();
    await users.setMany(createUsers(101));
    const rows = await listKeys('row:');
    await bucket.transaction((tx) => rows.map((key) => tx.delete(key)));
    expect([await users.drop(), await listKeys(''), await users.drop()]).toEqual([true, [], false]);
  });

  test('with drop also removes a row that is added just before its end', async () => {
    const users = openIndexed();
    await users.prepare();
    beforeCommit(1, () => users.set({ id: 1, name: 'Ada' }));
    await users.drop();
    expect(await listKeys('')).toEqual([]);
  });

  test('with drop gives up on a table that keeps getting rows', async () => {
    const users = openIndexed();
    await users.setMany(createUsers(1));
    const deleteRows = vi.spyOn(TableWriter.prototype, 'deleteRows');
    for (let count = 0; count < 10; count++) deleteRows.mockResolvedValueOnce(0);
    await expect(users.drop()).rejects.toMatchObject({ code: 'CONDITION_FAILED', definite: false });
  });

  test('keeps the mark of a row that an outage has kept from its migration', async () => {
    await openIndexed(2).prepare();
    await openPlain(1).set({ id: 1, name: 'Ada' });
    vi.spyOn(TableWriter.prototype, 'rewrite').mockImplementation(failWith('NO_LEADER'));
    await expect(openIndexed(2).prepare()).rejects.toMatchObject({ code: 'NO_LEADER' });
    expect(await listKeys('old:')).toHaveLength(1);
  });
});

describe('prepare', () => {
  const changeCatalog = async (fields: object) =>
    await bucket.set(CATALOG, JSON.stringify({ ...(await readCatalog()), ...fields }));

  test('keeps the target version of a newer migration that was interrupted', async () => {
    await openPlain(1).setMany(createUsers(1));
    await changeCatalog({ targetVersion: 3 });
    await openPlain(2).prepare();
    expect(await readCatalog()).toMatchObject({ version: 2, targetVersion: 3 });
  });

  test.each<[string, () => Promise<unknown>]>([
    ['newer code has migrated the table', () => changeCatalog({ version: 3 })],
    [
      'it is written again meanwhile',
      async () => beforeCommit(1, () => changeCatalog({ markOfAll: { version: 1, unique: 'later' } })),
    ],
  ])('keeps the mark of all rows if %s', async (_, disturb) => {
    await openPlain(2).setMany(createUsers(1));
    await changeCatalog({ markOfAll: { version: 1, unique: 'first' } });
    await disturb();
    await openPlain(2).prepare();
    expect((await readCatalog()).markOfAll).toBeDefined();
  });

  test('rejects an invalid row of older code unless onInvalid takes it, and keeps the mark', async () => {
    await openPlain(2).setMany(createUsers(1));
    await changeCatalog({ markOfAll: { version: 1, unique: 'first' } });
    await bucket.set((await listKeys('row:'))[0]!, '{"id":0}');
    await expect(openPlain(2).prepare()).rejects.toMatchObject({ code: 'WRONG_TYPE' });
    const onInvalid = vi.fn();
    await bucket.table('users', User, { key: ['id'], version: 2, onInvalid }).prepare();
    expect(onInvalid).toHaveBeenCalledTimes(1);
    expect((await readCatalog()).markOfAll).toBeDefined();
  });
});
