/** An attached process gets the results that the owner of the directory would get. */
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { LIMITS } from '../../../src/base/limits.js';
import {
  cleanUp,
  end,
  newDirectory,
  quoin,
  run,
  STAY_UNTIL_CLOSED,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';

afterEach(cleanUp);

/** Resolves when the program has opened the directory. */
async function startProgram(directory: string, body = '', timeoutMs = TIMEOUT_MS) {
  const program = await run(`import { open } from 'quoin';
    const store = await open(${JSON.stringify(directory)}, { shared: true, timeoutMs: ${timeoutMs} });
    ${STAY_UNTIL_CLOSED}
    const bucket = store.bucket();
    console.log('open');
    ${body}`);
  await program.line((line) => line === 'open', TIMEOUT_MS);
  return program;
}

test('an attached process gets OVERLOADED only past the in-flight limit of the owner', async () => {
  const directory = newDirectory();
  await startProgram(directory);
  const attached = await startProgram(
    directory,
    `const calls = Array.from({ length: ${LIMITS.maxInflightRequestsPerGroup + 1} }, (_, index) =>
      index < 15_000 ? bucket.increment('n') : bucket.get('missing'));
    const results = await Promise.allSettled(calls);
    console.log(results.flatMap(({ reason }) => reason?.code ?? []).join(), await bucket.getText('n'));
    await store.close();`,
  );
  expect([await end(attached), attached.output()]).toEqual([0, 'open\nOVERLOADED 15000\n']);
});

test('calls survive a breakpoint that is longer than their timeout, before and after they are sent', async () => {
  const timeoutMs = 8000;
  const directory = newDirectory();
  await startProgram(directory, "await bucket.set('large', Buffer.alloc(200_000)); console.log('set');").then(
    (owner) => owner.line((line) => line === 'set', TIMEOUT_MS),
  );
  // A cold client uses HTTP. A warm one has written its requests by the next loop iteration.
  const programs = [false, true].map(async (isWarm) => {
    const program = await startProgram(
      directory,
      `const key = 'n' + process.pid;
      const call = () => Promise.all([
        bucket.increment(key),
        bucket.get('large').then(({ length }) => length),
        bucket.transaction((tx) => tx.increment(key + 'tx')),
        store.publish(key, 'a'),
      ]);
      if (${isWarm}) await store.subscribe(key).ready();
      if (${isWarm}) for (let round = 0; round < 9; round++) await call();
      const calls = call();
      if (${isWarm}) await new Promise(setImmediate);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${timeoutMs + 500});
      console.log((await calls).join());
      await store.close();`,
      timeoutMs,
    );
    await end(program);
    return program.output();
  });
  expect(await Promise.all(programs)).toEqual(['open\n1,200000,1,0\n', 'open\n10,200000,10,1\n']);
});

test('publish waits for a takeover, and no message is delivered twice', async () => {
  const directory = newDirectory();
  const owner = await startProgram(directory);
  await using store = await quoin.open(directory, { shared: true, timeoutMs: TIMEOUT_MS });
  const news = store.subscribe('news');
  await news.ready();
  // The owner is suspended first, so that these calls meet a connection that still looks open.
  owner.kill('SIGSTOP');
  const published = [store.publish('news', 'a'), store.publish('news', 'b')];
  await new Promise(setImmediate);
  owner.kill('SIGKILL');
  await Promise.all(published);
  expect(await store.publish('news', 'end')).toBe(1);
  let received = '';
  for await (const event of news) {
    if (event.type === 'message') received += String(event.message);
    if (received.endsWith('end')) break;
  }
  expect(received).toBe('abend');
});

test('a deleted socket is recreated, unless the owner has lost its directory', async () => {
  const directory = join(newDirectory(), 'data');
  const socket = join(directory, 'local/socket');
  const owner = await startProgram(directory, 'setInterval(() => {}, 1000);');
  for (const [index, path] of [socket, join(directory, 'local')].entries()) {
    rmSync(path, { recursive: true });
    await using store = await quoin.open(directory, { shared: true, timeoutMs: TIMEOUT_MS });
    expect(await store.bucket().increment('n')).toBe(index + 1);
  }
  owner.kill('SIGSTOP');
  await waitFor('the directory to be empty', TIMEOUT_MS, () => {
    for (const name of readdirSync(directory))
      rmSync(join(directory, name), { recursive: true, force: true });
    return readdirSync(directory).length === 0 || undefined;
  });
  owner.kill('SIGCONT');
  await delay(2000);
  expect(existsSync(join(directory, 'local'))).toBe(false);
});

test('after a failed takeover, an idle process retries and restores the socket for Redis clients', async () => {
  const directory = newDirectory();
  const owner = await startProgram(directory);
  const attached = await startProgram(directory, '', 3000);
  attached.kill('SIGSTOP');
  await owner.stop('SIGKILL');
  {
    await using _unshared = await quoin.open(directory, { shared: false });
    attached.kill('SIGCONT');
    await waitFor('the warning', TIMEOUT_MS, () => attached.output().includes('cannot take') || undefined);
  }
  await waitFor('the socket', 60_000, () => existsSync(join(directory, 'local/socket')) || undefined);
});

test('errors about a suspended owner name the socket, and no address', async () => {
  const directory = newDirectory();
  const owner = await startProgram(directory);
  const attached = await startProgram(
    directory,
    `await bucket.set('a', '1');
    process.kill(${owner.pid}, 'SIGSTOP');
    await new Promise((resolve) => setTimeout(resolve, 500));
    const results = await Promise.allSettled([bucket.get('a'), bucket.set('a', '2'), store.publish('news', 'a')]);
    console.log(results.map(({ status }) => status).join(), results);
    process.exit();`,
    5000,
  );
  await end(attached);
  expect(attached.output()).toContain('rejected,rejected,rejected');
  expect(attached.output()).toContain("the directory's socket");
  expect(attached.output()).not.toContain('.invalid');
});
