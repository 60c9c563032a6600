/** Sequences of reads with real threads. `test/embed/mailbox.test.ts` covers the orders of events. */
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { cleanUp, end, newDirectory, quoin, run, TIMEOUT_MS } from '../../support/processes/applications.js';
import { ENTER_MAILBOX, SEQUENCES } from './read-sequences.js';

afterEach(cleanUp);

const OPEN = `${ENTER_MAILBOX}
  import { open } from 'quoin';
  const store = await open(process.env.DIRECTORY, { shared: process.env.SHARED === '1' });
  const bucket = store.bucket();`;

test('an application in a Worker reads, writes, watches and publishes while its process is stopped again and again', async () => {
  const source = SEQUENCES.replace("'quoin'", "'PACKAGE'");
  const program = await run(
    `import { Worker } from 'node:worker_threads';
    const source = ${JSON.stringify(source)}.replace('PACKAGE', import.meta.resolve('quoin'));
    new Worker(new URL('data:text/javascript,' + encodeURIComponent(source)), { execArgv: [] });`,
    { DIRECTORY: newDirectory() },
  );
  let hasEnded = false;
  const exit = end(program).finally(() => {
    hasEnded = true;
  });
  // A CPU quota stops all threads in the middle of their waits, as these signals do.
  while (!hasEnded) {
    program.kill('SIGSTOP');
    await delay(3);
    program.kill('SIGCONT');
    await delay(20);
  }
  expect([await exit, program.output()]).toEqual([0, 'done\n']);
});

test("with fake timers a loop of reads uses the mailbox, and ends with CLOSED when the node's thread dies", async () => {
  const program = await run(
    `${OPEN}
    for (const name of ['setImmediate', 'setTimeout', 'setInterval']) globalThis[name] = () => {};
    globalThis.performance = { now: () => 0 };
    await enterMailbox(bucket);
    nodeThread.terminate();
    try {
      for (;;) await bucket.get('key');
    } catch ({ code }) {
      console.log(code);
    }`,
    { DIRECTORY: newDirectory() },
  );
  expect(await end(program)).toBe(0);
  expect(program.output()).toMatch(/^CLOSED$/m);
});

test('reads bypass the mailbox if timers were fake at the import, since a loop would never yield', async () => {
  const program = await run(
    `${ENTER_MAILBOX}
    globalThis.setImmediate = Object.assign(() => {}, { clock: {} });
    const store = await (await import('quoin')).open(process.env.DIRECTORY);
    const bucket = store.bucket();
    const before = posted;
    for (let reads = 0; reads < 500; reads++) await bucket.get('key');
    console.log(posted - before);
    await store.close();`,
    { DIRECTORY: newDirectory() },
  );
  expect([await end(program), program.output()]).toEqual([0, '500\n']);
});

test('a loop of reads ends when the directory is moved away', async () => {
  const directory = join(newDirectory(), 'data');
  const program = await run(
    `${OPEN}
    await enterMailbox(bucket);
    console.log('reading');
    while (await bucket.get('key').then(() => true, ({ code }) => code !== 'DIRECTORY_LOST'));
    await store.close();`,
    { DIRECTORY: directory },
  );
  await program.line((line) => line === 'reading', TIMEOUT_MS);
  renameSync(directory, `${directory}.old`);
  expect(await end(program), program.output()).toBe(0);
});

test('an owner in a loop of reads serves an attached process, sees its writes, and can be taken over', async () => {
  const directory = newDirectory();
  const owner = await run(
    `${OPEN}
    for (let wanted = 1; ; wanted++) {
      await enterMailbox(bucket);
      console.log('waits for', wanted);
      while ((await bucket.getText('key')) !== String(wanted));
    }`,
    { DIRECTORY: directory, SHARED: '1' },
  );
  const awaitOwner = (wanted: number) => owner.line((line) => line === `waits for ${wanted}`, TIMEOUT_MS);
  await awaitOwner(1);
  await using store = await quoin.open(directory, { shared: true, timeoutMs: TIMEOUT_MS });
  for (const wanted of [2, 3])
    await store
      .bucket()
      .increment('key')
      .then(() => awaitOwner(wanted));
  await owner.stop('SIGKILL');
  expect(await store.bucket().increment('key')).toBe(3);
});
