/** `open`, from the build. */

import { symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { z } from 'zod';
import { cleanUp, end, newDirectory, quoin, ROOT, run } from '../../support/processes/applications.js';
import { runIn } from '../../support/processes/installation.js';
import { requireTools } from '../../support/tools.js';

requireTools('namespaces', 'iproute2');

afterEach(cleanUp);

test('a directory opens no port, even for pub/sub, and lets its program exit', async () => {
  const program = await run(`import { open } from 'quoin';
    const store = await open(${JSON.stringify(join(newDirectory(), 'a', 'b'))});
    store.bucket().once('yearly', '0 0 1 1 *', () => {});
    const messages = store.subscribe('news');
    await messages.ready();
    await Promise.all([1, 2].map(() => store.publish('news', Buffer.alloc(1e6))));
    const report = process.report.getReport();
    const sockets = [report, ...report.workers].map(({ libuv }) => libuv.filter(({ type }) => type === 'tcp').length);
    console.log(JSON.stringify([store.url, Math.max(...sockets), (await messages.next()).value.message.length]));
    await store.close();`);
  expect([await end(program), program.output()]).toEqual([0, '[null,0,1000000]\n']);
});

test('copies of the package share a directory until the last store closes, and it reopens with ports', async () => {
  const directory = newDirectory();
  const link = join(newDirectory(), 'link');
  symlinkSync(directory, link);
  const reloaded = createRequire(import.meta.url)(join(ROOT, 'dist/src/index.cjs')) as typeof quoin;
  const [first, second] = await Promise.all([
    quoin.open(directory),
    reloaded.open(link, { buckets: [{ name: 'bank' }] }),
  ]);
  const changes = first.bucket().watch();
  await changes.ready();
  const watching = changes.next().catch((error: unknown) => error);
  await first.close();
  await first.close();
  expect(await watching).toBeInstanceOf(reloaded.QuoinError);
  await expect(first.bucket().get('a')).rejects.toMatchObject({ code: 'CLOSED' });
  await second.bucket('bank').transaction((tx) => [tx.set('a', '1'), tx.set('b', '2')]);
  await second.createBucket({ name: 'old', keys: 'spread' });
  void second.close();

  const options = { listen: { resp: '127.0.0.1:0' } };
  await using third = await quoin.open(directory, options);
  await using remote = await quoin.open(third.url!, options);
  expect([remote.url, await remote.bucket('bank').getText('b')]).toEqual([third.url, '2']);
  await remote.createBucket({ name: 'old' });
  await remote.createBucket({ name: 'eventual', replication: 'quorum' });
  await expect(remote.createBucket({ name: 'old', ttl: '1h' })).rejects.toMatchObject({
    code: 'BUCKET_EXISTS',
  });
  await (await remote.createBucket({ name: 'new' })).transaction((tx) => tx.getMany(['a', 'b']));
});

test('a real node rolls back a transaction, wakes blocked readers, and checks ACLs on collections', async () => {
  const users = [
    { name: 'app', password: 'secret', rules: '+@all ~open:*' },
    { name: 'admin', password: 'secret', rules: '+@all ~*' },
  ];
  await using store = await quoin.open(newDirectory(), { listen: {}, security: { users } });
  for (const bucket of [
    store.bucket(),
    await store.createBucket({ name: 'bounded', engine: 'memory', maxMemory: '64mb', eviction: 'lru' }),
  ]) {
    await bucket.set('text', 'a');
    await bucket.list('list').pushMany(Array.from({ length: 2000 }, String));
    using changes = bucket.watch();
    await changes.ready();
    // The larger value makes the transaction enter the log in chunks.
    for (const size of [1, 2_000_000]) {
      const failing = bucket.transaction((tx) => {
        tx.set('debit', Buffer.alloc(size));
        tx.list('list').trim(0, 1);
        tx.delete('list');
        tx.stream('text').add({ a: '1' });
      });
      await expect(failing).rejects.toMatchObject({ code: 'WRONG_TYPE' });
    }
    const waiting = bucket.list('queue').shift({ waitMs: Number.POSITIVE_INFINITY });
    expect([await bucket.has('debit'), (await bucket.list('list').slice()).length]).toEqual([false, 2000]);
    await bucket.transaction((tx) => tx.list('queue').push('job'));
    expect([await waiting, (await changes.next()).value.key]).toEqual(['job', 'queue']);
  }
  await using app = await quoin.open(store.url!, { username: 'app', password: 'secret' });
  await app.bucket().transaction((tx) => tx.list('open:list').push('a'));
  await expect(app.bucket().transaction((tx) => tx.list('list').push('a'))).rejects.toMatchObject({
    code: 'NOT_PERMITTED',
  });
});

test('a node on a public address without a password warns even without a logger', async () => {
  const code = `import { open } from 'quoin';
    await (await open(${JSON.stringify(newDirectory())}, { listen: { resp: '0.0.0.0:0' } })).close();`;
  // A network namespace keeps the open port away from the real network.
  const script = 'ip link set lo up && exec "$0" --input-type=module -e "$1" 2>&1';
  expect(await runIn(ROOT, 'unshare', '-rn', 'sh', '-c', script, process.execPath, code)).toContain(
    'are refused without a password',
  );
});

test('open names an invalid location or option in its error', async () => {
  await expect(quoin.open(undefined as never)).rejects.toThrow('not undefined');
  await expect(quoin.open('postgres://127.0.0.1/db')).rejects.toThrow('redis://');
  await expect(quoin.open(newDirectory(), { bucket: [] } as object)).rejects.toThrow('buckets');
});

test('a typed watch resumes after an invalid value, and misses no valid one in the same batch', async () => {
  await using store = await quoin.open(newDirectory());
  const bucket = store.bucket();
  const write = (prefix: string): Promise<unknown> =>
    bucket.transaction((tx) => ['1', 'old', '2', 'older', '3'].map((value) => tx.set(prefix + value, value)));
  await write('snapshot');
  const [valid, invalid]: [string[], string[]] = [[], []];
  let after = '0';
  for (let resumes = 0; resumes < 5 && !valid.includes('end'); resumes++) {
    try {
      for await (const { type, key } of bucket.json(z.number()).watch({ after })) {
        if (type === 'put' && valid.push(key) === 3) await write('commit').then(() => bucket.set('end', '0'));
        if (key === 'end') break;
      }
    } catch (error) {
      if (!(error instanceof quoin.InvalidValueError)) throw error;
      invalid.push(...[error, ...error.others!].map(({ raw }) => raw));
      after = error.position!;
    }
  }
  expect(valid.sort().join()).toBe('commit1,commit2,commit3,end,snapshot1,snapshot2,snapshot3');
  expect(invalid.sort()).toEqual(['old', 'old', 'older', 'older']);

  using changes = bucket.json(z.number(), { onInvalid: ({ raw }) => invalid.push(raw) }).watch();
  await changes.ready();
  await bucket.set('key', 'oldest');
  await bucket.set('key', '4');
  expect([(await changes.next()).value.value, invalid.at(-1)]).toEqual([4, 'oldest']);
});
