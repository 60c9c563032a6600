/** `open` with `shared`, from the build. `drills/shared-directory.test.ts` has the writes during takeovers. */
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { sealJson } from '../../../src/base/encoding/sealed-json.js';
import { findLockHolder } from '../../../src/env/real/directory-lock.js';
import {
  cleanUp,
  end,
  newDirectory,
  quoin,
  ROOT,
  run,
  runNode,
  STAY_UNTIL_CLOSED,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';
import { preloadIntoNodeThread } from '../../support/processes/thread-preload.js';

afterEach(cleanUp);

const SHARED = { shared: true, timeoutMs: TIMEOUT_MS };

/** Runs a program that closes its store at SIGTERM. Resolves once `body` has printed `ready`. */
async function startProgram(
  directory: string,
  options: object,
  body = "console.log('ready');",
  environment = {},
) {
  const program = await run(
    `import { open } from 'quoin';
    const store = await open(${JSON.stringify(directory)}, ${JSON.stringify(options)});
    ${STAY_UNTIL_CLOSED}
    process.once('SIGTERM', () => store.close());
    ${body}`,
    environment,
  );
  await waitFor('the store to open', TIMEOUT_MS, () => program.output() || undefined);
  expect(program.output()).toBe('ready\n');
  return program;
}

test('an attached process has the whole store without a login, at a long path, and takes over when the owner closes', async () => {
  const parent = newDirectory();
  const directory = join(parent, 'é'.repeat(80));
  const users = [{ name: 'admin', password: 'secret', rules: '+@all ~*' }];
  const owner = await startProgram(
    directory,
    { ...SHARED, security: { users } },
    `const questions = store.subscribe('ping');
    await questions.ready();
    console.log('ready');
    await store.publish('pong', (await questions.next()).value.message);`,
  );
  const store = await quoin.open(directory, { ...SHARED, buckets: [{ name: 'bank' }] });
  const bank = store.bucket('bank');
  expect([store.url, readdirSync(parent).length]).toEqual([undefined, 1]);
  const changes = bank.watch();
  await changes.ready();
  await bank.transaction((tx) => [tx.set('a', '1'), tx.set('b', '2')]);
  expect((await changes.next()).value).toMatchObject({ key: 'a' });
  const replies = store.subscribe('pong');
  await replies.ready();
  await store.publish('ping', 'hello');
  expect((await replies.next()).value).toMatchObject({ message: Buffer.from('hello') });
  await store.backup(join(parent, 'backup'));
  expect(statSync(join(parent, 'backup')).size).toBeGreaterThan(0);

  // The lease is longer than this test may take.
  const holder = await startProgram(
    directory,
    SHARED,
    `await store.bucket().lock('door', async () => {
      await store.publish('other', 'waits for a second connection');
      await store.bucket().set('held', '1');
      console.log('ready');
      await new Promise(() => {});
    }, { ttlMs: 3_600_000 });`,
  );
  await holder.stop('SIGKILL');
  expect(await store.bucket().lock('door', () => 'mine')).toBe('mine');

  chmodSync(join(directory, 'local'), 0o777);
  process.kill(owner.pid, 'SIGTERM');
  expect(await end(owner)).toBe(0);
  await waitFor('the takeover', TIMEOUT_MS, () => findLockHolder(directory) === process.pid || undefined);
  expect(await bank.increment('a')).toBe(2);
  expect(statSync(join(directory, 'local')).mode & 0o777).toBe(0o700);
  await store.close();
  await expect(bank.get('a')).rejects.toMatchObject({ code: 'CLOSED' });
  expect(readdirSync(directory).filter((name) => /^(local$|LOCK)/.test(name))).toEqual([]);
});

test('node:cluster workers and threads that open a new directory concurrently all succeed', async () => {
  const script = join(newDirectory(), 'build.mjs');
  writeFileSync(
    script,
    `import cluster from 'node:cluster';
    import { isMainThread, Worker } from 'node:worker_threads';
    import { open } from '${pathToFileURL(join(ROOT, 'dist/src/index.js')).href}';
    if (cluster.isPrimary && isMainThread)
      for (const _ of [1, 2]) [cluster.fork(), new Worker(new URL(import.meta.url))];
    else {
      const store = await open(new URL('data', import.meta.url), { ...${JSON.stringify(SHARED)}, buckets: [{ name: 'pages' }] });
      process.stdout.write(await store.bucket('pages').increment('built') + '\\n', () => process.exit());
    }`,
  );
  const program = await runNode([script]);
  expect([await end(program), program.output().trim().split('\n').sort()]).toEqual([0, ['1', '2', '3', '4']]);
});

test('an owner that exits while it parses HTTP requests does not abort', async () => {
  // Node.js aborts if it terminates a thread in a timer's microtask, and that thread then reads a request.
  const hooks = newDirectory();
  const preload = preloadIntoNodeThread(
    hooks,
    `require('node:fs').writeFileSync(${JSON.stringify(join(hooks, 'busy'))}, '');
    setInterval(async () => { for (const start = await Date.now(); Date.now() < start + 50; ); }, 1).unref();`,
  );
  const directory = newDirectory();
  const owner = await startProgram(
    directory,
    SHARED,
    "process.on('SIGINT', () => setTimeout(process.exit, 20)); console.log('ready');",
    { NODE_OPTIONS: `--require ${JSON.stringify(preload)}` },
  );
  expect(existsSync(join(hooks, 'busy'))).toBe(true);
  const request = 'GET /healthz HTTP/1.1\r\nsec-quoin: 1\r\nhost: a\r\n\r\n';
  let responses = 0;
  // With several connections, some are still to be read in the loop iteration that the exit interrupts.
  for (let index = 0; index < 4; index++) {
    const socket = connect(join(directory, 'local/socket')).on('error', () => undefined);
    socket.write(request);
    socket.on('data', () => {
      socket.write(request);
      if (++responses === 16) process.kill(owner.pid, 'SIGINT');
    });
  }
  expect([await end(owner), owner.output()]).toEqual([0, 'ready\n']);
});

test('a process with shared: false is alone in its directory, and the error names the option', async () => {
  const directory = newDirectory();
  const inUse = { code: 'DIRECTORY_IN_USE', remedy: expect.stringContaining('{ shared: false }') };
  const sharing = await startProgram(directory, SHARED);
  await expect(quoin.open(directory, { shared: false })).rejects.toMatchObject(inUse);
  process.kill(sharing.pid, 'SIGSTOP');
  // On Linux the node's thread keeps responding until the main thread has been scheduled to take the signal.
  if (process.platform === 'linux')
    await expect.poll(() => readFileSync(`/proc/${sharing.pid}/stat`, 'utf8')).toContain(') T ');
  await expect(quoin.open(directory, { shared: true, timeoutMs: 100 })).rejects.toThrow('does not respond');
  await sharing.stop('SIGKILL');
  await startProgram(directory, { shared: false });
  expect(existsSync(join(directory, 'local'))).toBe(false);
  await expect(quoin.open(directory, { shared: true, timeoutMs: 100 })).rejects.toMatchObject(inUse);
});

test('a process that is too old to take over warns with LOG_TOO_NEW', async () => {
  const directory = newDirectory();
  const owner = await startProgram(directory, SHARED);
  const older = await startProgram(directory, SHARED);
  writeFileSync(join(directory, 'node.json'), sealJson({ format: 2, level: 99, version: '9.0.0' }));
  await owner.stop('SIGKILL');
  await waitFor('the warning', TIMEOUT_MS, () => /LOG_TOO_NEW/.exec(older.output()) ?? undefined);
  expect(findLockHolder(directory)).toBeUndefined();
});

test('an owner warns if flock is unavailable', async () => {
  const program = await run(
    `import { open } from 'quoin';
    await (await open(process.env.DIRECTORY, { shared: true })).close();`,
    { DIRECTORY: newDirectory(), PATH: newDirectory() },
  );
  expect([await end(program), program.output()]).toEqual([
    0,
    expect.stringMatching(/another container.*flock/),
  ]);
});

test('invalid options and foreign directories are rejected, and nothing is left behind', async () => {
  const parent = newDirectory();
  for (const options of [{ shared: true, listen: {} }, { shared: 'yes' }] as object[])
    await expect(quoin.open(join(parent, 'data'), options)).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
  mkdirSync(join(parent, 'photos'));
  await expect(quoin.open(parent, SHARED)).rejects.toMatchObject({ code: 'FOREIGN_DIRECTORY' });
  expect(readdirSync(parent)).toEqual(['photos']);
});
