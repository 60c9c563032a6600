/** The opening, the defaults and the strict options of `Quoin`, over a node in this thread. */
import { beforeEach, describe, expect, type Mock, test, vi } from 'vitest';
import { z } from 'zod';
import { LIMITS } from '../../../src/base/limits.js';
import { type Bucket, connect, Quoin, type Store } from '../../../src/client/index.js';
import { BaseQuoin } from '../../../src/client/lazy/base-quoin.js';
import { LazyStore } from '../../../src/client/lazy/lazy-store.js';
import { beforeEachWithBucket, collect } from '../transactions/setup.js';

const User = z.object({ id: z.number(), name: z.string().default('') });
const KEY = { key: ['id'] } as const;
const URL = 'redis://127.0.0.1:1';

let plain: Bucket;
let open: Mock<() => Promise<Store>>;
let close: Mock<() => void>;
let db: BaseQuoin;

class InProcessQuoin extends BaseQuoin {
  constructor() {
    super('./unused', {}, { open });
  }
}

beforeEachWithBucket('an embedded node', (bucket) => {
  plain = bucket;
});
beforeEach(() => {
  close = vi.fn();
  open = vi.fn(async () => ({ ...connect({ nodes: [URL] }), bucket: () => plain, close }));
  db = new InProcessQuoin();
});

const readVersion = async (): Promise<unknown> =>
  (await plain.json<{ version?: number }>().get('table:users:catalog'))?.version;

describe('the opening', () => {
  test('is not caused by declarations, or by a close', async () => {
    db.table('users', User, KEY);
    db.queue('mails', z.string());
    db.bucket('other', { nearCache: {} }).hash('key').json(User);
    expect(db.url).toBeUndefined();
    await db.close();
    await expect(db.ready()).rejects.toMatchObject({ code: 'CLOSED' });
    expect(open).not.toHaveBeenCalled();
  });

  test('keeps the order and the bytes of the calls before, during and after it', async () => {
    const value = Buffer.from('a');
    const setting = db.bucket().set(value, value);
    value.write('b');
    const sums = [];
    for (let call = 0; call < 50; call++) {
      sums.push(db.bucket().increment('count', 1, call % 2 ? { signal: new AbortController().signal } : {}));
      await Promise.resolve();
    }
    expect(await Promise.all(sums)).toEqual(sums.map((_, index) => index + 1));
    await setting;
    expect([await plain.getText('a'), db.url, open.mock.calls.length]).toEqual(['a', URL, 1]);
  });

  test('rejects its calls if it fails, and the next call opens again', async () => {
    const reason = new Error('no disk');
    open.mockRejectedValueOnce(reason);
    const calls = [db.bucket().increment('count'), db.ready(), db.subscribe('news').next()];
    expect(await Promise.allSettled(calls)).toEqual(calls.map(() => ({ status: 'rejected', reason })));
    expect(await db.bucket().increment('count')).toBe(1);
  });

  test('drops a call that is aborted or closed while it waits, and closes the late store', async () => {
    const store = await open();
    let finish = (): void => {};
    open.mockReturnValue(new Promise((resolve) => (finish = () => resolve(store))));
    const controller = new AbortController();
    const aborted = db.bucket().set('key', 'a', { signal: controller.signal });
    const closed = db.bucket().set('key', 'b');
    controller.abort(new Error('too late'));
    await expect(aborted).rejects.toThrow('too late');
    const closing = db.close();
    await expect(closed).rejects.toMatchObject({ code: 'CLOSED' });
    finish();
    await closing;
    expect([close.mock.calls.length, await plain.has('key')]).toEqual([1, false]);
  });

  test('rejects a call past the memory of those that wait', async () => {
    const lazy = new LazyStore({ open });
    const call = () => lazy.run(() => Promise.resolve(), { sizeBytes: LIMITS.maxClientBytes });
    expect(await Promise.allSettled([call(), call()])).toMatchObject([
      { status: 'fulfilled' },
      { reason: { code: 'OVERLOADED' } },
    ]);
  });

  test('reports a wrong location, which the constructor accepts', async () => {
    for (const location of [undefined as never, './directory'])
      await expect(new Quoin(location).ready()).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
  });
});

describe('the defaults', () => {
  test('give a new table version 1 without prepare, also through bucket()', async () => {
    const users = db.table('users', User, { ...KEY, unique: { byName: ['name'] } });
    await db.transaction((tx) => tx.table(users).insert({ id: 1, name: 'ada' }));
    expect([await readVersion(), (await users.index('byName').get('ada'))?.id]).toEqual([1, 1]);
    await users.drop();
    await db.bucket().table('users', User, KEY).insert({ id: 1 });
    expect(await readVersion()).toBe(1);
  });

  test.each([undefined, 0, 1, 2])(
    'keep the stored version %s, and mark rows only for newer code',
    async (version) => {
      await plain
        .json()
        .set('table:users:catalog', { ...KEY, indexes: [], ...(version !== undefined && { version }) });
      const users = db.table('users', User, KEY);
      await users.insert({ id: 2 });
      await db.prepare();
      const countMarks = async () => (await collect(plain.entries({ prefix: 'table:users:old:' }))).length;
      expect([await readVersion(), await countMarks()]).toEqual([version, version === 2 ? 1 : 0]);
      await plain.table('users', User, { ...KEY, version: (version ?? 0) + 1 }).prepare();
      await users.insert({ id: 3 });
      expect(await countMarks()).toBe(1);
    },
  );

  test('let an invalid job wait', async () => {
    await plain.queue('mails', z.number()).add(1);
    const mails = db.queue('mails', z.string());
    await using worker = mails.work(() => {}, { onError: () => {} });
    await worker.idle();
    expect(await mails.counts()).toMatchObject({ delayed: 1, dead: 0 });
  });
});

test('prepare previews and migrates the newest declaration of each table, and rejects without one', async () => {
  await expect(db.prepare()).rejects.toThrow('no table is declared');
  const users = db.table('users', User.extend({ age: z.number().default(0) }), { ...KEY, version: 2 });
  await db.table('users', User, KEY).insert({ id: 1 });
  db.bucket('shop', { nearCache: {} }).table('orders', User, KEY);
  expect(await db.prepare({ dryRun: true })).toMatchObject({
    users: { changed: 1 },
    'shop/orders': { rows: 0 },
  });
  await expect(db.prepare({ dryrun: true } as never)).rejects.toThrow('dryRun');
  await expect(users.insert({ id: 2 })).rejects.toThrow('not prepared');
  await db.prepare();
  expect(await readVersion()).toBe(2);
});

test('an unknown option is an error in every kind of handle, and nothing is written', async () => {
  const typo = { startAfter: 60 } as never;
  const addTypo = <Args extends unknown[]>(...args: Args) => args.concat(typo) as Args;
  const [bucket, users, mails] = [db.bucket(), db.table('users', User, KEY), db.queue('mails', z.string())];
  const calls: (() => unknown)[] = [
    () => new Quoin('redis://127.0.0.1:1', typo),
    () => new Quoin('rediss://127.0.0.1:1', { tls: typo }),
    () => db.table('users', User, { ...KEY, ...(typo as object) }),
    () => db.bucket('default', { nearCache: typo }),
    () => db.queue('mails', User, typo),
    () => db.bucket('default', typo),
    () => db.prepare(typo),
    () => db.createBucket({ name: 'shop' }, typo),
    () => db.publish('news', 'hello', typo),
    () => db.subscribe('news', typo),
    () => db.transaction(() => {}, typo),
    () => db.transaction((tx) => tx.set('key', 'value', typo)),
    () => db.transaction((tx) => tx.stream('key').add({ a: 'b' }, typo)),
    () => db.transaction((tx) => tx.table(users).set({ id: 1 }, typo)),
    () => db.transaction((tx) => tx.queue(mails).add('ada', typo)),
    () => db.transaction((tx) => tx.queue(mails).delete(...addTypo('id'))),
    () => db.transaction((tx) => tx.hash('key').set(...addTypo('field', 'value'))),
    () => db.transaction((tx) => tx.sortedSet('key').add(...addTypo('member', 1))),
    () => bucket.set('key', 'value', typo),
    () => bucket.getOrSet('key', () => 'value', typo),
    () => bucket.json(User, typo),
    () => bucket.hash('key').json(User, typo),
    () => bucket.list('key').push('value', typo),
    () => bucket.watch(typo),
    () => bucket.lock('name', typo),
    () => bucket.once('name', '0 3 * * *', () => {}, typo),
    () => collect(bucket.entries(typo)),
    () => users.get(1, typo),
    () => users.insert({ id: 1 }, typo),
    () => users.update(1, {}, typo),
    () => users.page(typo),
    () => users.count(typo),
    () => collect(users.entries(typo)),
    () => users.drop(typo),
    () => mails.add('ada', typo),
    () => mails.work(() => {}, typo),
    () => mails.counts(typo),
  ];
  for (const call of calls)
    await expect((async () => await call())(), String(call)).rejects.toMatchObject({
      code: 'WRONG_ARGUMENTS',
      message: expect.stringContaining('startAfter'),
    });
  expect(await collect(plain.entries())).toEqual([]);
});
