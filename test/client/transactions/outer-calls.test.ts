/** A callback that forgets `tx` is rejected, and nothing else is. */
import { setImmediate } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { type Bucket, Quoin, type Transaction } from '../../../src/client/index.js';
import { openWay } from '../../support/bucket-ways.js';
import { openTimedBucket } from '../../support/fakes/timed-bucket.js';
import { observe, pass, sleep } from '../../support/fakes/virtual-time.js';
import { MachineStore } from '../../support/nodes/machine-store.js';
import { beforeEachWithBucket, collect, recordWarnings } from './setup.js';

const OUTER = { code: 'WRONG_ARGUMENTS', definite: true, remedy: expect.stringContaining('db.outside') };
const User = z.object({ id: z.int(), name: z.string() });
const ADA = { id: 1, name: 'Ada' };
const SLOW_TEXT = z.string().refine(async () => true);

let bucket: Bucket;
const openUsers = (on = bucket) =>
  on.table('users', User, { key: ['id'], unique: { byName: ['name'] }, indexes: { byId: ['id'] } });
const openMails = (on = bucket) => on.queue('mails', z.string());

const CALLS: Record<string, () => unknown> = {
  get: () => bucket.get('key'),
  getMany: () => bucket.getMany(['key']),
  has: () => bucket.has('key'),
  set: () => bucket.set('key', '2'),
  setMany: () => bucket.setMany([['key', '2']]),
  increment: () => bucket.increment('key'),
  compareAndSet: () => bucket.compareAndSet('key', 1, '2'),
  'compareAndSet with keepTtl': () => bucket.compareAndSet('key', 1, '2', { keepTtl: true }),
  getOrSet: () => bucket.getOrSet('new', () => '2'),
  scan: () => collect(bucket.scan()),
  entries: () => collect(bucket.entries()),
  watch: () => bucket.watch().return?.(),
  'a nested transaction': () => bucket.transaction((tx) => tx.set('key', '2')),
  lock: () => bucket.lock('stock', () => {}),
  elect: () => bucket.elect('leader', () => {}),
  once: () => bucket.once('report', '0 3 * * *', () => {}).stop(),
  'json get': () => bucket.json().get('key'),
  'json set': () => bucket.json(SLOW_TEXT).set('key', '2'),
  'json setMany': () => bucket.json(SLOW_TEXT).setMany([['key', '2']]),
  'json compareAndSet': () => bucket.json(SLOW_TEXT).compareAndSet('new', 'absent', '2'),
  'hash get': () => bucket.hash('hash').get('field'),
  'list push': () => bucket.list('list').json(SLOW_TEXT).push('2'),
  'a loop over a set': () => collect(bucket.setOf('set')),
  'stream add': () => bucket.stream('stream').add({ field: '2' }),
  'table get': () => openUsers().get(1),
  'table page': () => openUsers().page(),
  'table count': () => openUsers().count(),
  'index get': () => openUsers().index('byName').get('Ada'),
  'a loop over an index': () => collect(openUsers().index('byId').entries()),
  'table insert': () => openUsers().insert({ id: 2, name: 'Bob' }),
  'table setMany': () => openUsers().setMany([{ id: 2, name: 'Bob' }]),
  'table update': () => openUsers().update(1, { name: 'Eve' }),
  'table clear': () => openUsers().clear(),
  'table prepare': () => openUsers().prepare(),
  'table drop': () => openUsers().drop(),
  'queue add': () => openMails().add('hello'),
  'queue get': () => openMails().get('id'),
  'queue counts': () => openMails().counts(),
  'queue work': () =>
    openMails()
      .work(() => {})
      .stop(),
};

describe.each(['an embedded node', 'the Redis protocol'] as const)('over %s', (way) => {
  let other: Bucket;
  beforeEachWithBucket(way, (opened, spread) => {
    [bucket, other] = [opened, spread];
  });

  test.each(Object.entries(CALLS))(
    '%s rejects without effect in a callback, and works in outside',
    async (_, call) => {
      const warnings = recordWarnings();
      await Promise.all([bucket.set('key', '1'), openUsers().set(ADA)]);
      const before = await collect(bucket.entries());
      await expect(bucket.transaction((tx) => tx.get('key').then(call))).rejects.toMatchObject(OUTER);
      let unawaited: Promise<unknown> | undefined;
      await bucket.transaction(() => {
        unawaited = (async () => await call())().catch((error: unknown) => error);
      });
      expect(await unawaited).toMatchObject(OUTER);
      expect(await collect(bucket.entries())).toEqual(before);
      await bucket.transaction(() => bucket.outside(call));
      expect(warnings).toEqual([]);
    },
  );

  test('each run is checked, also after many transactions', async () => {
    for (let count = 0; count < 120; count++) await bucket.transaction(() => {});
    const errors: unknown[] = [];
    await bucket.transaction(async (tx) => {
      await tx.increment('key');
      errors.push(await bucket.get('key').catch((error: unknown) => error));
      if (errors.length === 1) await bucket.outside(() => bucket.set('key', '5'));
    });
    expect([errors, await bucket.getText('key')]).toMatchObject([[OUTER, OUTER], '6']);
  });

  test('an update rejects although it could share the commit of another', async () => {
    const users = openUsers();
    await users.set(ADA);
    const leader = users.update(1, { name: 'Eve' });
    await expect(bucket.transaction(() => users.update(1, { name: 'Bob' }))).rejects.toMatchObject(OUTER);
    await leader;
    expect(await users.get(1)).toMatchObject({ name: 'Eve' });
  });

  test("another bucket may be used, but its transaction's callback may not use the first", async () => {
    await bucket.transaction(() =>
      other.transaction((tx) => tx.set('key', '1')).then(() => other.get('key')),
    );
    const nested = bucket.transaction(() => other.transaction(() => bucket.get('key')));
    await expect(nested).rejects.toMatchObject(OUTER);
  });

  test('a caller that shares a getOrSet of another bucket with a callback is not blamed', async () => {
    await bucket.set('price', '5');
    const [started, joined] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const readPrice = () =>
      other.getOrSet('price', async () => {
        started.resolve();
        await joined.promise;
        return (await bucket.get('price'))!;
      });
    const inside = bucket.transaction(readPrice);
    await started.promise;
    const both = Promise.all([inside, readPrice()]);
    await other.get('price');
    joined.resolve();
    expect((await both).map(String)).toEqual(['5', '5']);
  });

  test('outside returns the result of its work, and a transaction in there is checked too', async () => {
    expect([bucket.outside(() => 1), await bucket.transaction(() => bucket.json().outside(() => 2))]).toEqual(
      [1, 2],
    );
    expect(() => bucket.outside(Promise.resolve() as never)).toThrow('takes a function');
    const inner = () => bucket.transaction(() => bucket.get('key'));
    await expect(bucket.transaction(() => bucket.outside(inner))).rejects.toMatchObject(OUTER);
  });

  test('concurrent code, and work that outlives the callback, may use the bucket', async () => {
    const later: Promise<unknown>[] = [];
    const increment = () => bucket.increment('count');
    const concurrent = setImmediate().then(increment);
    await bucket.transaction(async () => {
      await concurrent;
      later.push(setImmediate().then(increment));
    });
    await bucket.transaction(() => void later.push(Promise.resolve().then(increment)));
    const failing = bucket.transaction(() => {
      later.push(setImmediate().then(increment));
      throw new Error('rolled back');
    });
    await expect(failing).rejects.toThrow('rolled back');
    await Promise.all(later);
    expect(await bucket.getText('count')).toBe('4');
  });

  test('a schema, upgrade and onInvalid may use the bucket', async () => {
    const lookUp = async () => (await bucket.increment('lookups')) > 0;
    const upgrade = async (row: Record<string, unknown>) => ((await lookUp()) ? row : {});
    const users = bucket.table('users', User.refine(lookUp), { key: ['id'], upgrade });
    await Promise.all([users.set(ADA), bucket.set('json:invalid', '1')]);
    const onInvalid = vi.fn(() => bucket.set('seen', ''));
    const row = await bucket.transaction(async (tx) => {
      await collect(tx.json(z.string(), { onInvalid }).entries({ prefix: 'json:' }));
      await tx.table(users).update(1, { name: 'Eve' });
      return await tx.table(users).get(1);
    });
    expect([row?.name, await bucket.has('seen')]).toEqual(['Eve', true]);
  });

  test('the reads that tables and queues make for tx are not blamed', async () => {
    const [users, mails] = [openUsers(), openMails()];
    await bucket.transaction(async (tx) => {
      await tx.table(users).insert(ADA);
      await tx.queue(mails).add('hello');
    });
    const counts = await bucket.transaction(async (tx) => [
      await tx.table(users).count({ from: [5] }),
      (
        await tx
          .table(users)
          .index('byId')
          .page({ from: [0] })
      ).rows.length,
      (await tx.table(users).index('byName').get('Bob')) ?? 0,
    ]);
    expect(counts).toEqual([0, 1, 0]);
  });

  test("the callback of a job's complete is checked, and the completion itself is not blamed", async () => {
    const mails = openMails();
    await mails.add('hello');
    const errors: unknown[] = [];
    const finish = async (tx: Transaction): Promise<void> => {
      errors.push(await bucket.get('key').catch((error: unknown) => error));
      tx.set('key', 'mailed');
    };
    const worker = mails.work(({ complete }) => complete(finish));
    await worker.idle();
    await worker.stop();
    expect([errors, await bucket.getText('key')]).toMatchObject([[OUTER], 'mailed']);
  });

  test.each(['its own', 'another'])(
    'complete rejects inside a transaction of %s bucket, whose rollback would lose the work of the job',
    async (which) => {
      const changed = which === 'another' ? other : bucket;
      const mails = bucket.queue('mails', z.string(), { attempts: 1 });
      await mails.add('hello');
      const onError = vi.fn();
      const worker = mails.work(
        ({ complete }) =>
          changed.transaction(async (tx) => {
            tx.set('key', 'mailed');
            await complete();
            throw new Error('rolled back');
          }),
        { onError },
      );
      await worker.idle();
      await worker.stop();
      expect([await mails.counts(), onError.mock.lastCall?.[0]]).toMatchObject([
        { dead: 1 },
        { code: 'WRONG_ARGUMENTS', remedy: expect.stringContaining('complete((tx)') },
      ]);
    },
  );
});

test('a scheduled job is not blamed on the callback that has scheduled it through another client', async () => {
  const { bucket: timed, connect } = openTimedBucket();
  await timed.transaction(async () => {
    const job = connect().once('report', '* * * * *', () => timed.increment('runs'));
    await pass(61_000);
    await job.stop();
  });
  expect(await timed.getText('runs')).toBe('1');
});

test('a lock is renewed and released while a callback moves the clock', async () => {
  const { bucket: timed } = openTimedBucket();
  const held = await timed.lock('stock', { ttlMs: 1000 });
  const computed = observe(timed.getOrSet('page', () => sleep(8000).then(() => 'first')));
  await pass(1);
  await timed.transaction(async () => {
    await pass(6000);
    await held.release();
  });
  expect([computed.outcome, await timed.has('page:computing')]).toEqual(['pending', true]);
});

async function openStore(store = new MachineStore()) {
  const open = await openWay('HTTP', {}, store);
  const connect = (urls = open.urls.slice(0, 1)) => {
    const db = new Quoin(urls.join(','));
    onTestFinished(() => db.close());
    return db;
  };
  onTestFinished(() => open.close());
  return { open, connect };
}

test('a near cache answers reads in a callback, whether or not it has the key, but no writes', async () => {
  const db = (await openStore()).connect();
  const cached = db.bucket('default', { nearCache: {} });
  await cached.set('key', '1');
  const read = () =>
    Promise.all([cached.getText('key'), cached.has('other'), cached.json().getMany(['key'])]);
  for (const _ of ['miss', 'hit']) expect(await db.transaction(read)).toEqual(['1', false, [1]]);
  for (const call of [() => cached.set('key', '2'), () => cached.getOrSet('key', () => '2')])
    await expect(db.transaction<unknown>(call)).rejects.toMatchObject(OUTER);
  await expect(cached.transaction(() => db.bucket().get('key'))).rejects.toMatchObject(OUTER);
});

test('the jobs of another bucket are not blamed on the callback that has started their worker', async () => {
  const store = new MachineStore();
  store.machine.level = HIGHEST_LEVEL;
  store.createTogether('jobs');
  const db = (await openStore(store)).connect();
  const mails = openMails(db.bucket('jobs'));
  await mails.add('hello');
  await db.transaction(async () => {
    await using worker = mails.work(() => db.bucket().increment('mailed'));
    await worker.idle();
  });
  expect(await db.bucket().getText('mailed')).toBe('1');
});

test('a second Quoin of the same location is an outer handle', async () => {
  const { connect } = await openStore();
  const [db, reloaded] = [connect(), connect()];
  await expect(db.transaction(() => reloaded.bucket().set('key', '1'))).rejects.toMatchObject(OUTER);
  await db.transaction(() => db.outside(() => reloaded.bucket().set('key', '1')));
});
