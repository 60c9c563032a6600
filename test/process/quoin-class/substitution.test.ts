/** `createTestStore({ for: db })`: the application's own handles on a test store. */
import { readdirSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { z } from 'zod';
import { cleanUp, end, newDirectory, quoin, runNode } from '../../support/processes/applications.js';

const TESTING = 'quoin/testing';
const { createTestStore } = (await import(TESTING)) as typeof import('../../../src/testing/index.js');
const CLOSED = { code: 'CLOSED' };

afterEach(cleanUp);

test('handles that were declared earlier follow the clock and the resets, and never reach their directory', async () => {
  const directory = newDirectory();
  const db = new quoin.Quoin(directory, { buckets: [{ name: 'shop' }] });
  const users = db.bucket('shop').table('users', z.object({ id: z.number() }), { key: ['id'] });
  const mails = db.queue('mails', z.string());
  const cached = db.bucket('default', { nearCache: { maxStalenessMs: 600_000 } });
  await expect(createTestStore({ for: db, preset: 'none' as never })).rejects.toThrow('preset');
  await expect(db.ready()).rejects.toMatchObject(CLOSED);

  await using store = await createTestStore({ for: db });
  await expect(createTestStore({ for: db })).rejects.toThrow('already has a test store');
  expect(db.url).toBe(store.url);
  const sent: string[] = [];
  const worker = mails.work(({ value }) => sent.push(value));
  await users.insert({ id: 1 });
  await mails.add('later', { delayMs: 3_600_000 });
  await worker.idle();
  expect(sent).toEqual([]);
  await store.clock.advance(3_600_000);
  await worker.idle();
  expect(sent).toEqual(['later']);

  await cached.set('key', 'old');
  await cached.get('key');
  const watching = users.watch().next();
  const schedule = db.bucket().once('report', '0 3 * * *', () => {});
  const lock = await db.bucket().lock('stock');
  const late = db.transaction(async (tx) => {
    await store.reset();
    tx.set('key', 'late');
  });
  await expect(late).rejects.toMatchObject(CLOSED);
  expect([await cached.get('key'), (await watching).done, schedule.next, lock.signal.aborted]).toEqual([
    undefined,
    true,
    undefined,
    true,
  ]);
  await users.insert({ id: 1 });
  await mails.add('unsent');
  await worker.idle();
  expect(sent).toEqual(['later']);

  await store.close();
  await expect(users.get(1)).rejects.toMatchObject(CLOSED);
  expect(readdirSync(directory)).toEqual([]);
});

test('a module that runs again reaches no real data, and its Quoin can get a test store of its own', async () => {
  const directory = newDirectory();
  const refusal = { code: 'WRONG_ARGUMENTS', message: expect.stringContaining('a test store stands in') };
  const unused = new quoin.Quoin(directory);
  await using store = await createTestStore({ for: new quoin.Quoin(directory) });
  const [reloaded, forgotten] = [new quoin.Quoin(directory), new quoin.Quoin(`${directory}/.`)];
  for (const db of [unused, reloaded])
    await expect(db.bucket().set('key', 'a')).rejects.toMatchObject(refusal);
  await using own = await createTestStore({ for: reloaded });
  await reloaded.bucket().set('key', 'b');
  expect(await own.bucket().getText('key')).toBe('b');

  await Promise.all([store.close(), own.close()]);
  await expect(forgotten.ready()).rejects.toMatchObject(refusal);
  expect(readdirSync(directory)).toEqual([]);
  await using later = await quoin.open(directory);
  expect(await later.bucket().has('key')).toBe(false);
});

test('a Quoin that has begun to open is rejected, and so is anything else', async () => {
  const db = new quoin.Quoin('');
  const opening = db.ready().catch(() => undefined);
  await expect(createTestStore({ for: db })).rejects.toThrow('already begun to open');
  await opening;
  for (const other of [undefined, {}])
    await expect(createTestStore({ for: other as never })).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
});

test('a Quoin from another bundle uses the test store, and the process ends without close', async () => {
  const code = `const db = new (require('quoin/client').Quoin)('redis://127.0.0.1:1/shop');
    const mails = db.queue('mails', require('zod').string());
    require('quoin/testing').createTestStore({ for: db }).then(async (store) => {
      await db.transaction((tx) => tx.queue(mails).add(db.bucket().name));
      await mails.work(({ value }) => console.log(value)).idle();
      await store.reset();
      console.log(await db.publish('news', 'hello'), await store.bucket('shop').increment('count'));
    });`;
  const program = await runNode(['--no-experimental-require-module', '-e', code]);
  expect([await end(program), program.output()]).toEqual([0, 'shop\n0 1\n']);
});

test('the process stays alive while the clock advances after workers have stopped', async () => {
  const code = `const db = new (require('quoin/client').Quoin)('redis://127.0.0.1:1');
    const mails = db.queue('mails', require('zod').string());
    require('quoin/testing').createTestStore({ for: db }).then(async (store) => {
      for (let round = 0; round < 10; round++) {
        const worker = mails.work(() => {});
        await store.clock.advance(1);
        await worker.stop();
        await store.clock.advance(1);
      }
      console.log('advanced');
    });`;
  const program = await runNode(['-e', code]);
  expect([await end(program), program.output()]).toEqual([0, 'advanced\n']);
});
