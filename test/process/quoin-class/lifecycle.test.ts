/** `new Quoin(directory)` in real processes: what keeps them alive, and what they leave behind. */
import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { cleanUp, end, newDirectory, quoin, run, TIMEOUT_MS } from '../../support/processes/applications.js';

afterEach(cleanUp);

const DECLARATIONS = `
  import { once } from 'node:events';
  import { open, Quoin } from 'quoin';
  import { z } from 'zod';
  const db = new Quoin(process.env.QUOIN_URL);
  const bucket = db.bucket();
  const mails = db.queue('mails', z.string());
  // This timer fires only if something else keeps the process alive.
  const outlast = () => new Promise((resolve) => setTimeout(resolve, 100).unref());
`;

const KINDS_OF_WORK = `
  const worker = mails.work(() => {});
  await worker.idle(); await outlast(); await worker.stop();
  const changes = bucket.watch({ prefix: 'none' });
  await changes.ready(); void changes.next(); await outlast(); await changes.return();
  await bucket.lock('stock', outlast);
  const schedule = bucket.once('report', '0 3 1 1 *', () => {});
  await outlast(); await schedule.stop();
  const news = db.subscribe('news');
  await news.ready(); await outlast(); await db.publish('news', 'hello');
  for await (const { message } of news) { console.log(String(message)); break; }
  await db.bucket('default', { nearCache: {} }).get('key');
`;

test('a script lives while it has work, serves a call at beforeExit, and closes its directory', async () => {
  const directory = newDirectory();
  const program = await run(
    `${DECLARATIONS}${KINDS_OF_WORK}
    const opened = await open(process.env.QUOIN_URL);
    if (!(opened instanceof Quoin) || opened.socketPath === undefined) console.log('open has other defaults');
    await db.backup(${JSON.stringify(join(newDirectory(), 'backup'))});
    // Each hot reload makes another instance.
    for (let reload = 0; reload < 12; reload++) await new Quoin(process.env.QUOIN_URL).bucket().increment('count');
    process.once('beforeExit', async () => console.log(await bucket.increment('count')));`,
    { QUOIN_URL: directory },
  );
  expect([await end(program), program.output()]).toEqual([0, 'hello\n13\n']);
  expect(readdirSync(directory)).not.toContain('LOCK');
});

test.each([true, false])(
  'with shared: %s a timer with unref keeps no script alive, and late work at beforeExit is stored',
  async (shared) => {
    const directory = newDirectory();
    const program = await run(
      `import { setTimeout as delay } from 'node:timers/promises';
      import { open } from 'quoin';
      const bucket = (await open(process.env.QUOIN_URL, { shared: ${shared} })).bucket();
      setInterval(() => bucket.get('flag'), 20).unref();
      let rounds = 0;
      process.on('beforeExit', async () => {
        if (++rounds > 2) return;
        await delay(5);
        console.log(await bucket.increment('count'));
      });`,
      { QUOIN_URL: directory },
    );
    expect([await end(program), program.output()]).toEqual([0, '1\n2\n']);
    expect(readdirSync(directory)).not.toContain('LOCK');
  },
);

test('a script ends at once if its node has failed during its last synchronous work', async () => {
  const program = await run(
    `${DECLARATIONS}
    import { rmSync } from 'node:fs';
    await bucket.set('key', 'value');
    process.once('beforeExit', () => {
      rmSync(process.env.QUOIN_URL, { recursive: true });
      // The node notices the loss and ends, but this thread receives no message any more.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2500);
      const endedAtMs = Date.now();
      process.on('exit', () => console.log(Date.now() - endedAtMs < 15_000 ? 'prompt' : 'timed out'));
    });`,
    { QUOIN_URL: newDirectory() },
  );
  expect([await end(program), program.output()]).toEqual([0, 'prompt\n']);
});

test('a second store with other options rejects before it creates a bucket, and the first one goes on', async () => {
  const directory = newDirectory();
  await using first = await quoin.open(directory, { storage: { sync: 'never', scrubInterval: 'never' } });
  await expect(quoin.open(directory, { buckets: [{ name: 'shop' }] })).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringContaining('other options: storage'),
  });
  await using _same = await quoin.open(directory, { storage: { scrubInterval: 'never', sync: 'never' } });
  await expect(first.bucket('shop').get('key')).rejects.toThrow('shop');
});

test('every entry point keeps the keys of a new bucket together, and accepts an existing one with spread keys', async () => {
  const program = await run(
    `import { startCluster, startNode } from 'quoin';
    import { connect } from 'quoin/client';
    import { createTestStore } from 'quoin/testing';
    const listen = { resp: '127.0.0.1:0', http: '127.0.0.1:0', grpc: '127.0.0.1:0' };
    const options = { node: { dataDir: process.env.QUOIN_URL }, listen };
    const earlier = await startNode({ ...options, buckets: [{ name: 'old', keys: 'spread' }] });
    await earlier.ready(); await earlier.close();
    const buckets = [{ name: 'listed' }];
    const node = await startNode({ ...options, buckets: [{ name: 'old' }, ...buckets] });
    await node.ready();
    const stores = [connect({ nodes: [node.url] }), node, await startCluster({ nodes: 1, buckets }), await createTestStore({ buckets })];
    for (const store of stores.slice(0, 2)) await store.createBucket({ name: 'old' });
    await node.createBucket({ name: 'old', keys: 'spread' });
    for (const [index, store] of stores.entries()) {
      for (const bucket of [store.bucket('listed'), await store.createBucket({ name: 'new' + index })])
        await bucket.transaction((tx) => [tx.set('a', '1'), tx.set('b', '2')]);
      await store.close();
    }`,
    { QUOIN_URL: newDirectory() },
  );
  expect([await end(program), program.output()]).toEqual([0, '']);
});

test('an attached script ends by itself, and an idle owner hands over to a process that has work', async () => {
  const environment = { QUOIN_URL: newDirectory() };
  const startWaiting = async () => {
    const program = await run(
      `${DECLARATIONS}
      const signalled = once(process, 'SIGUSR2');
      const subscription = db.subscribe('idle');
      await subscription.ready();
      console.log(typeof db.socketPath);
      await signalled;
      console.log(await bucket.increment('count'));
      await subscription.return();`,
      environment,
    );
    await program.line((line) => line === 'string', TIMEOUT_MS);
    return program;
  };
  const programs = [await startWaiting(), await startWaiting()];
  const script = await run(DECLARATIONS + KINDS_OF_WORK, environment);
  expect([await end(script), script.output()]).toEqual([0, 'hello\n']);
  for (const [index, program] of programs.entries()) {
    process.kill(program.pid, 'SIGUSR2');
    expect([await end(program), program.output()]).toEqual([0, `string\n${index + 1}\n`]);
  }
});

test('open ports keep the process alive, and a relative path creates no store inside a build', async () => {
  const project = newDirectory();
  for (const folder of ['.next/standalone', '.output']) mkdirSync(join(project, folder), { recursive: true });
  const program = await run(`${DECLARATIONS}
    for (const folder of ['.next/standalone', '.output']) {
      process.chdir(${JSON.stringify(project)} + '/' + folder);
      await new Quoin('./.data/quoin').ready().catch(({ code }) => console.log(code));
    }
    process.chdir('..');
    const server = new Quoin('./.data', { listen: {} });
    process.chdir('.output');
    await server.ready(); await outlast();
    console.log(await new Quoin(server.url).bucket().increment('count'), server.socketPath);
    await server.close();`);
  expect([await end(program), program.output()]).toEqual([
    0,
    'WRONG_ARGUMENTS\nWRONG_ARGUMENTS\n1 undefined\n',
  ]);
  expect(readdirSync(join(project, '.output'))).toEqual([]);

  const nested = join(project, '.data/quoin');
  await expect(new quoin.Quoin(nested).ready()).rejects.toMatchObject({
    code: 'FOREIGN_DIRECTORY',
    message: expect.stringContaining('inside the store'),
  });
  expect(existsSync(nested)).toBe(false);
});

test('a policy without keys fits its bucket through every kind of store', async () => {
  const program = await run(
    `${DECLARATIONS}
    import { startNode } from 'quoin';
    import { connect } from 'quoin/client';
    const policy = { name: 'shop' };
    await db.createBucket(policy);
    await db.close();
    const listen = { resp: '127.0.0.1:0', http: '127.0.0.1:0', grpc: '127.0.0.1:0' };
    const node = await startNode({ node: { dataDir: process.env.QUOIN_URL }, listen, buckets: [policy] });
    await node.ready();
    for (const store of [node, connect({ nodes: [node.url] })]) {
      await store.createBucket(policy);
      await store.createBucket({ ...policy, keys: 'spread' }).catch(({ code }) => console.log(code));
    }
    await node.close();`,
    { QUOIN_URL: newDirectory() },
  );
  expect([await end(program), program.output()]).toEqual([0, 'BUCKET_EXISTS\nBUCKET_EXISTS\n']);
});
