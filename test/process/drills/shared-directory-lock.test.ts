/** A directory is opened from behind a mount, or is removed or replaced, while real processes write to it. */
import { cpSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import type { RunningProcess } from '../../../bench/support/processes.js';
import { waitFor } from '../../../bench/support/wait.js';
import { variants } from '../../support/effort.js';
import {
  cleanUp,
  end,
  newDirectory,
  quoin,
  ROOT,
  run,
  runNode,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';

afterEach(cleanUp);

const LOST = { code: 'DIRECTORY_LOST' };

/** Counts until a call fails. It then reports how further calls end, closes its store, and must exit by itself. */
const WRITER = `import { writeSync } from 'node:fs';
  import { setTimeout as delay } from 'node:timers/promises';
  import { open } from 'quoin';
  const store = await open(process.env.DIRECTORY, { shared: process.env.SHARED === 'true', timeoutMs: ${TIMEOUT_MS} });
  const bucket = store.bucket();
  try {
    for (;; await delay(5)) writeSync(1, 'counted ' + (await bucket.increment(process.env.KEY)) + '\\n');
  } catch {
    // The call in flight may end with OUTCOME_UNKNOWN.
    await delay(500);
  }
  for (const call of [() => bucket.get('key'), () => bucket.set('key', 'late'), () => store.publish('news', 'late')])
    await call().then(() => console.log('result: success'), ({ code, message }) => console.log('result:', code, message));
  await store.close();`;

function countAcknowledged(program: RunningProcess): number {
  return Number([...program.output().matchAll(/^counted (\d+)\n/gm)].at(-1)?.[1] ?? 0);
}

async function awaitProgress(program: RunningProcess): Promise<void> {
  const wanted = countAcknowledged(program) + 10;
  await waitFor('ten more writes', TIMEOUT_MS, () => {
    expect(program.output()).not.toMatch(/Error|result:/);
    return countAcknowledged(program) >= wanted || undefined;
  });
}

async function startWriter(directory: string, key: string, environment = {}): Promise<RunningProcess> {
  const program = await run(WRITER, { DIRECTORY: directory, KEY: key, ...environment });
  await awaitProgress(program);
  return program;
}

async function expectLoss(writer: RunningProcess, cause: string): Promise<void> {
  expect(await end(writer), writer.output()).toBe(0);
  const results = writer.output().match(/^result: .*/gm);
  expect(results).toEqual(Array(3).fill(expect.stringMatching(`^result: DIRECTORY_LOST .*data ${cause}`)));
}

/** A `flock` that always succeeds stands for the kernel on the other side of a mount. */
function behindMount(): Record<string, string> {
  const commands = newDirectory();
  writeFileSync(join(commands, 'flock'), '#!/bin/sh\nexit 0\n', { mode: 0o755 });
  return { PATH: `${commands}:${process.env.PATH}` };
}

const runCli = (args: readonly string[], environment = {}): Promise<RunningProcess> =>
  runNode([join(ROOT, 'dist/src/cli/main.js'), ...args], { directory: ROOT, environment });

async function readCount(directory: string, key: string): Promise<number> {
  await using store = await quoin.open(directory);
  return Number(await store.bucket().getText(key));
}

test('commands from another mount get DIRECTORY_IN_USE while an application writes, without loss', async () => {
  const directory = join(newDirectory(), 'data');
  const writer = await startWriter(directory, 'count');
  for (const args of variants(
    [
      ['get', 'count', '--url'],
      ['recover', '--yes'],
      ['verify'],
      ['compact', '--dir'],
      ['start', '--db-location'],
    ],
    2,
  )) {
    const command = await runCli([...args, directory], behindMount());
    expect(await end(command)).not.toBe(0);
    expect(command.output()).toContain('DIRECTORY_IN_USE');
  }
  await awaitProgress(writer);
  await writer.stop('SIGKILL');
  expect([0, 1]).toContain((await readCount(directory, 'count')) - countAcknowledged(writer));
});

test('a suspended holder is replaced from another mount, and stops writing when it resumes', async () => {
  const directory = join(newDirectory(), 'data');
  const old = await startWriter(directory, 'old');
  process.kill(old.pid, 'SIGSTOP');
  const next = await startWriter(directory, 'next', { ...behindMount(), SHARED: 'true' });
  process.kill(old.pid, 'SIGCONT');
  await expectLoss(old, `was taken over by the process with id ${next.pid}`);
  await awaitProgress(next);
  expect(
    ['LOCK', 'local/socket', 'local-login.json'].filter((name) => !existsSync(join(directory, name))),
  ).toEqual([]);
  await next.stop('SIGKILL');
  expect([0, 1]).toContain((await readCount(directory, 'old')) - countAcknowledged(old));
  expect([0, 1]).toContain((await readCount(directory, 'next')) - countAcknowledged(next));
});

test('a suspended owner whose socket is open is not replaced, although no lock of the kernel guards it', async () => {
  const directory = join(newDirectory(), 'data');
  const owner = await startWriter(directory, 'count', { SHARED: 'true' });
  process.kill(owner.pid, 'SIGSTOP');
  const newcomer = await run(
    `import { open } from 'quoin';
    console.log(await open(process.env.DIRECTORY, { timeoutMs: 1000 }).then(() => 'opened', ({ code }) => code));
    process.exit();`,
    { DIRECTORY: directory, ...behindMount() },
  );
  await end(newcomer);
  process.kill(owner.pid, 'SIGCONT');
  expect(newcomer.output()).toBe('DIRECTORY_IN_USE\n');
  await awaitProgress(owner);
});

test('the owner and an attached process of a deleted directory do not write to the new store', async () => {
  const directory = join(newDirectory(), 'data');
  const shared = { SHARED: 'true' };
  const old = [
    await startWriter(directory, 'owner', shared),
    await startWriter(directory, 'attached', shared),
  ];
  // They stop only once the new store has its lock and socket.
  for (const { pid } of old) process.kill(pid, 'SIGSTOP');
  rmSync(directory, { recursive: true });
  const seed = await startWriter(directory, 'seed', shared);
  for (const { pid } of old) process.kill(pid, 'SIGCONT');
  for (const program of old) await expectLoss(program, 'was (removed or )?replaced');
  await using store = await quoin.open(directory, { shared: true });
  await awaitProgress(seed);
  expect(await store.bucket().getText('attached')).toBeUndefined();
  expect(Number(await store.bucket().getText('seed'))).toBeGreaterThanOrEqual(20);
});

test('a server whose directory is replaced by a copy exits with DIRECTORY_LOST', async () => {
  const directory = join(newDirectory(), 'data');
  const ports = ['--set', ...['resp', 'http', 'grpc'].map((name) => `listen.${name}=127.0.0.1:0`)];
  const server = await runCli(['start', '--db-location', directory, ...ports]);
  // The start writes this file last. A pause between the check of its path and the write would put it into the copy.
  await waitFor('the server', TIMEOUT_MS, () => existsSync(join(directory, 'local-login.json')) || undefined);
  process.kill(server.pid, 'SIGSTOP');
  cpSync(directory, `${directory}.copy`, { recursive: true });
  renameSync(directory, `${directory}.old`);
  renameSync(`${directory}.copy`, directory);
  const names = readdirSync(directory, { recursive: true });
  process.kill(server.pid, 'SIGCONT');
  expect(await end(server)).toBe(1);
  expect(server.output()).toContain(`quoin: DIRECTORY_LOST: ${directory} was replaced`);
  expect(readdirSync(directory, { recursive: true })).toEqual(names);
});

test.each([false, true])(
  'with shared: %s, open starts a new node after the directory was emptied',
  async (shared) => {
    const directory = join(newDirectory(), 'data');
    const old = await quoin.open(directory, { shared });
    await old.bucket().set('key', 'old');
    for (const name of readdirSync(directory)) rmSync(join(directory, name), { recursive: true });
    const next = await quoin.open(directory, { shared });
    await expect(old.bucket().get('key')).rejects.toMatchObject(LOST);
    await old.close();
    expect(await next.bucket().getText('key')).toBeUndefined();
    await next.bucket().set('key', 'next');
    // A test removes its folder, and closes its store at once.
    rmSync(directory, { recursive: true });
    await next.close();
    expect(existsSync(directory)).toBe(false);
  },
);

test('an idle store rejects calls a second after its directory is renamed', async () => {
  const directory = join(newDirectory(), 'data');
  await using store = await quoin.open(directory);
  await store.bucket().set('key', 'value');
  renameSync(directory, `${directory}.old`);
  await delay(1000);
  await expect(store.bucket().set('key', 'late')).rejects.toMatchObject({
    ...LOST,
    message: `${directory} was removed or renamed while it was open`,
  });
  await store.close();
  await using moved = await quoin.open(`${directory}.old`);
  expect(await moved.bucket().getText('key')).toBe('value');
});

test('RocksDB deletes no file of a replacement store when it closes', async () => {
  const directory = join(newDirectory(), 'data');
  const store = await quoin.open(directory, { buckets: [{ name: 'rocks', engine: 'rocksdb' }] });
  await store.bucket('rocks').set('key', 'value');
  const folder = join(directory, 'store/rocksdb');
  await waitFor(
    'RocksDB to open',
    TIMEOUT_MS,
    () => (existsSync(folder) && readdirSync(folder).some((name) => name.startsWith('OPTIONS'))) || undefined,
  );
  renameSync(directory, `${directory}.old`);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, '000001.sst'), 'of another store');
  await store.close();
  expect(readdirSync(folder)).toEqual(['000001.sst']);
});
