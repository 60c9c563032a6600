/** Real stores outlast a directory that is moved and put back, a lack of descriptors, and a change of the working directory. */
import { execFileSync } from 'node:child_process';
import { existsSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { waitFor } from '../../../bench/support/wait.js';
import type { Bucket } from '../../../src/index.js';
import { cleanUp, end, newDirectory, quoin, run, TIMEOUT_MS } from '../../support/processes/applications.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux');

afterEach(cleanUp);

/** Returns the function that puts the directory back. */
async function moveAway(directory: string, bucket: Bucket): Promise<() => void> {
  renameSync(directory, `${directory}.away`);
  await expect
    .poll(() => bucket.get('key').catch((error: unknown) => error), { timeout: TIMEOUT_MS })
    .toMatchObject({ code: 'DIRECTORY_LOST' });
  return () => renameSync(`${directory}.away`, directory);
}

test('a handle, its worker and its port serve again when the directory is back, until open retires them', async () => {
  const directory = join(newDirectory(), 'data');
  await using store = await quoin.open(directory, { listen: {} });
  const bucket = store.bucket();
  const queue = bucket.queue('mails', z.int());
  const handler = vi.fn();
  queue.work(handler, { onError: () => {} });
  const schedule = bucket.once('yearly', '0 0 1 1 *', () => {});
  await bucket.set('key', 'before');
  (await moveAway(directory, bucket))();
  await waitFor('the restart', TIMEOUT_MS, () => queue.add(1));
  await waitFor('the job', TIMEOUT_MS, () => handler.mock.calls[0]);
  await using client = await quoin.open(store.url!);
  expect(await client.bucket().getText('key')).toBe('before');
  await client.close();

  (await moveAway(directory, bucket))();
  await using next = await quoin.open(directory, { listen: {} });
  expect([await next.bucket().getText('key'), schedule.next]).toEqual(['before', undefined]);
  await expect(bucket.get('key')).rejects.toMatchObject({ code: 'DIRECTORY_LOST' });
});

test('a former owner attaches to the process that has started the returned directory first', async () => {
  const directory = join(newDirectory(), 'data');
  const owner = await run(
    `import { setTimeout as delay } from 'node:timers/promises';
    import { open } from 'quoin';
    const store = await open(process.env.DIRECTORY, { shared: true });
    const bucket = store.bucket();
    console.log('owns');
    process.once('warning', () => setTimeout(() => console.log('has ended'), 100));
    while ((await bucket.getText('key').catch(() => {})) !== 'back') await delay(50);
    await bucket.set('reply', String(await store.publish('news', 'back')));
    await store.close();`,
    { DIRECTORY: directory },
  );
  await owner.line((line) => line === 'owns', TIMEOUT_MS);
  await using store = await quoin.open(directory, { shared: true });
  const bucket = store.bucket();
  const putBack = await moveAway(directory, bucket);
  await owner.line((line) => line === 'has ended', TIMEOUT_MS);
  process.kill(owner.pid, 'SIGSTOP');
  putBack();
  await waitFor('the takeover', TIMEOUT_MS, () => bucket.set('key', 'back'));
  process.kill(owner.pid, 'SIGCONT');
  expect(await end(owner), owner.output()).toBe(0);
  expect(await bucket.getText('reply')).toBe('0');
});

test('a store that waits for its directory keeps no process alive', async () => {
  const program = await run(
    `import { renameSync } from 'node:fs';
    import { open } from 'quoin';
    await open(process.env.DIRECTORY, { shared: true });
    renameSync(process.env.DIRECTORY, process.env.DIRECTORY + '.away');`,
    { DIRECTORY: join(newDirectory(), 'data') },
  );
  expect(await end(program), program.output()).toBe(0);
});

test('a node with a relative path outlasts a chdir, and waits while its process has no descriptors', async () => {
  const program = await run(
    `import { execFileSync } from 'node:child_process';
    import { closeSync, openSync } from 'node:fs';
    import { setTimeout as delay } from 'node:timers/promises';
    import { startNode } from 'quoin';
    process.chdir(process.env.DIRECTORY);
    const any = '127.0.0.1:0';
    let isWaiting = false;
    const error = (_, message) => (isWaiting ||= message.includes('too many open files'));
    const node = await startNode({
      node: { dataDir: './data' },
      listen: { resp: any, http: any, grpc: any },
      log: { level: 'error' },
      logger: { error },
    });
    await node.ready();
    process.chdir('data');
    execFileSync('prlimit', ['--nofile=256', '--pid=' + process.pid]);
    const write = (value) => node.bucket().set('key', value).then(() => true, () => delay(50, false));
    const held = [];
    for (let count = 0; count < 1000 && !isWaiting && node.running; count++) {
      try { for (;;) held.push(openSync('/dev/null')); } catch {}
      await Promise.race([write(Buffer.alloc(1e6, count)), delay(500)]);
    }
    for (const descriptor of held) closeSync(descriptor);
    while (node.running && !(await write('after')));
    console.log(isWaiting, await node.bucket().getText('key'));
    await node.close();`,
    { DIRECTORY: newDirectory() },
  );
  expect([await end(program), program.output()]).toEqual([0, 'true after\n']);
});

test('a failed Quoin serves again after another instance has opened the returned directory first', async () => {
  const directory = join(newDirectory(), 'data');
  await using first = new quoin.Quoin(directory);
  await using second = new quoin.Quoin(directory);
  await first.ready();
  const putBack = await moveAway(directory, first.bucket());
  await expect(second.ready()).rejects.toMatchObject({ code: 'DIRECTORY_LOST' });
  putBack();
  await second.bucket().set('key', 'back');
  expect(() => void first.queue('mails', z.int()).work(() => {}, { onError: () => {} })).not.toThrow();
  await waitFor('the restart', TIMEOUT_MS, () => first.bucket().getText('key'));
  await (await quoin.open(directory, { shared: true })).close();
  expect(await first.bucket().getText('key')).toBe('back');
});

test('an attached Quoin rejects an older copy in the same files, and a call at beforeExit creates no store', async () => {
  const directory = join(newDirectory(), 'data');
  const owner = await run(
    `import { Quoin } from 'quoin';
    const bucket = new Quoin(process.env.DIRECTORY).bucket();
    await bucket.set('key', 'old');
    const timer = setInterval(() => {}, 1000);
    process.once('SIGUSR2', () => clearInterval(timer));
    process.once('beforeExit', () => bucket.get('key').catch(({ code }) => console.log('at exit', code)));
    console.log('owns');`,
    { DIRECTORY: directory },
  );
  await owner.line((line) => line === 'owns', TIMEOUT_MS);
  await using db = new quoin.Quoin(directory);
  await db.ready();
  process.kill(owner.pid, 'SIGSTOP');
  execFileSync('cp', ['-a', directory, `${directory}.copy`]);
  process.kill(owner.pid, 'SIGCONT');
  await db.bucket().set('key', 'new');
  const putBack = await moveAway(directory, db.bucket());
  process.kill(owner.pid, 'SIGUSR2');
  expect([await end(owner), existsSync(directory)]).toEqual([0, false]);
  expect(owner.output()).toContain('at exit DIRECTORY_LOST');
  execFileSync('cp', ['-a', `${directory}.copy/.`, `${directory}.away`]);
  putBack();
  await expect(db.bucket().getText('key')).rejects.toMatchObject({ code: 'DIRECTORY_LOST' });
});
