/**
 * The tour: what a user does with the installed package. `node steps.mjs STEP PORT` runs one step in the current directory.
 * Emulators are slow, so the steps wait for conditions, and give calls and elections long timeouts.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { closeSync, existsSync, openSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parentPort, Worker } from 'node:worker_threads';
import { waitFor } from '../../../bench/support/wait.js';
import type { Store } from '../../../src/index.js';
import { Program, QUOIN_BIN, reportIfHanging, runQuoin } from './programs.js';

// The name is in a variable, so that the compiler does not need the build.
const PACKAGE = 'quoin';
const { open, startCluster } = (await import(PACKAGE)) as typeof import('../../../src/index.js');

const [, SELF = '', NAME = '', PORT = ''] = process.argv;
const README_PROGRAM = fileURLToPath(new URL('shop.mjs', import.meta.url));
const TIMEOUT_MS = 240_000;
/** An emulator takes seconds to translate the code of a first request, and the retries of a client that gives up would swamp its nodes. */
const IS_EMULATED = process.env.QEMU_CPU !== undefined;
const UP = ['up', '--base-port', PORT, '--set', `cluster.electionTimeout=${IS_EMULATED ? 20 : 4}s`];
const KEYS = 100;

const formatValue = (index: number): string => `${index}`.padEnd(2000, '.');
const listIndexes = (count: number): number[] => Array.from({ length: count }, (_, index) => index);
const formatUrl = (nodes: number): string =>
  listIndexes(nodes)
    .map((index) => `redis://127.0.0.1:${Number(PORT) + index}`)
    .join();
const openStore = (location = './data', options: Parameters<typeof open>[1] = {}) =>
  open(location, { timeoutMs: TIMEOUT_MS, ...(IS_EMULATED && { attemptTimeoutMs: 60_000 }), ...options });

async function writeKeys(store: Store, count = KEYS): Promise<void> {
  await Promise.all(listIndexes(count).map((index) => store.bucket().set(`k${index}`, formatValue(index))));
}

async function checkKeys(store: Store, count = KEYS): Promise<void> {
  const values = await Promise.all(listIndexes(count).map((index) => store.bucket().getText(`k${index}`)));
  assert.deepEqual(values, listIndexes(count).map(formatValue));
}

async function openAndWrite(location?: string): Promise<void> {
  await using store = await openStore(location);
  await writeKeys(store);
}

async function openAndCheck(location?: string, count?: number): Promise<void> {
  await using store = await openStore(location);
  await checkKeys(store, count);
}

async function runReadmeProgram(environment?: NodeJS.ProcessEnv): Promise<void> {
  assert.match(
    await new Program([README_PROGRAM], environment).waitForSuccess(),
    /^welcome, ada@example.com$/m,
  );
}

/** Prints the number of acknowledged keys after each write. */
async function writeUntilKilled(shared: boolean): Promise<void> {
  const store = await openStore('./data', { shared, storage: { checkpointInterval: '1s' } });
  await writeKeys(store);
  for (let index = KEYS; performance.now() < 2 * TIMEOUT_MS; index++) {
    await store.bucket().set(`k${index}`, formatValue(index));
    process.stdout.write(`wrote ${index + 1} keys\n`);
    await delay(50);
  }
  await store.close();
}

/** Steps start these in another process or thread. */
const ROLES = {
  writer: () => writeUntilKilled(false),
  sharingWriter: () => writeUntilKilled(true),
  async backupTaker() {
    await using store = await openStore('./data', { shared: true });
    await store.backup('backup.quoin');
  },
  async writingThread() {
    await writeKeys(await openStore('./data', { shared: false }));
    // The thread must still be running when it is terminated.
    parentPort?.ref();
    parentPort?.postMessage('written');
  },
};

async function startWriter(role: keyof typeof ROLES): Promise<Program> {
  const writer = new Program([SELF, role]);
  await writer.waitForOutput(/wrote \d+ keys/);
  return writer;
}

/** Resolves with the number of acknowledged keys. */
async function killWriter(writer: Program): Promise<number> {
  await writer.kill();
  return Number([...writer.output.matchAll(/wrote (\d+) keys/g)].at(-1)![1]);
}

async function runDetached(nodes: number, use: (url: string) => Promise<void>): Promise<void> {
  await runQuoin(...UP, '--detach', '--nodes', `${nodes}`);
  try {
    await use(formatUrl(nodes));
  } finally {
    await runQuoin('stop');
  }
  for (let node = 1; node <= nodes; node++)
    assert.ok(
      !readdirSync(`.quoin/n${node}`).some((name) => name.startsWith('LOCK')),
      `n${node} has not stopped cleanly`,
    );
}

const STEPS = {
  async readme() {
    await runReadmeProgram();
    await runReadmeProgram();
    assert.ok(existsSync('.data/quoin'));
  },

  async kill() {
    const writer = await startWriter('writer');
    await assert.rejects(open('./data', { shared: false }), { code: 'DIRECTORY_IN_USE' });
    await openAndCheck('./data', await killWriter(writer));
    // On Windows this fails if the closed store has left a file open.
    rmSync('data', { recursive: true });
  },

  async reusedId() {
    const count = await killWriter(await startWriter('writer'));
    const bystander = new Program([
      '-e',
      `console.log('pid ' + process.pid); setTimeout(() => {}, ${TIMEOUT_MS})`,
    ]);
    const pid = await bystander.waitForOutput(/(?<=pid )\d+/);
    writeFileSync('data/LOCK', readFileSync('data/LOCK', 'utf8').replace(/^\d+/, pid));
    await openAndCheck('./data', count);
    await bystander.kill();
  },

  async thread() {
    const worker = new Worker(SELF, { argv: ['writingThread'] });
    await once(worker, 'message');
    await worker.terminate();
    await openAndCheck();
  },

  async scanner() {
    await openAndWrite();
    // Each start replaces this file. The reader keeps it open until shortly after the replacement has been written.
    const file = openSync('data/starts.json', 'r');
    const timer = setInterval(() => {
      if (!readdirSync('data').some((name) => name.startsWith('starts.json.'))) return;
      clearInterval(timer);
      setTimeout(() => closeSync(file), 300);
    }, 50).unref();
    await openAndCheck();
  },

  async shared() {
    const owner = await startWriter('sharingWriter');
    await using store = await openStore('./data', { shared: true });
    // A `close` that hangs would hide the error before it, so the output says how far the step has come.
    process.stdout.write('attached\n');
    assert.equal(store.socketPath === undefined, process.platform === 'win32');
    await checkKeys(store);
    const count = await killWriter(owner);
    process.stdout.write('killed the owner\n');
    await checkKeys(store, count);
    await writeKeys(store);
    process.stdout.write('took over\n');
  },

  async backup() {
    await using store = await openStore('./data', { shared: true });
    await store.backup('backup.quoin');
    await writeKeys(store);
    await new Program([SELF, 'backupTaker']).waitForSuccess();
    await runQuoin('restore', 'backup.quoin', '--url', './copy');
    await openAndCheck('./copy');
  },

  async compactClosed() {
    await openAndWrite();
    await runQuoin('compact', '--dir', 'data');
    await openAndCheck();
  },

  async compactOpen() {
    const store = await openStore('./data', { listen: { resp: `127.0.0.1:${PORT}` } });
    await writeKeys(store);
    await runQuoin('compact', '--url', formatUrl(1));
    await checkKeys(store);
    await writeKeys(store, 2 * KEYS);
    await store.close();
    await openAndCheck('./data', 2 * KEYS);
  },

  async embedded() {
    for (const use of [openAndWrite, openAndCheck]) {
      const cluster = await startCluster({
        dir: './nodes',
        readyTimeoutMs: TIMEOUT_MS,
        basePort: Number(PORT),
      });
      await use(formatUrl(3));
      await cluster.close();
    }
  },

  async failover() {
    const up = new Program([QUOIN_BIN, ...UP, '--json']);
    const { nodes } = JSON.parse(await up.waitForOutput(/\{"ready":true.*\n/)) as {
      nodes: { pid: number }[];
    };
    await openAndWrite(formatUrl(3));
    process.kill(nodes[0]!.pid, 'SIGKILL');
    await openAndCheck(formatUrl(3));
    await runQuoin('stop');
    await up.waitForSuccess();
  },

  readmeCluster: () => runDetached(3, (url) => runReadmeProgram({ QUOIN_URL: url })),

  restart: () =>
    runDetached(1, async (url) => {
      await openAndWrite(url);
      // `quoin ps` waits only two seconds for a node's reply, and an emulator needs them to send the request.
      const row = IS_EMULATED ? /n1\s+(serving|waiting)\s+\d+/ : /n1\s+serving/;
      await waitFor(
        'quoin ps to show the node',
        TIMEOUT_MS,
        async () => row.exec(await runQuoin('ps')) ?? undefined,
      );
      await runQuoin('restart', 'n1');
      await openAndCheck(url);
    }),
};

export type TourStep = keyof typeof STEPS;

if (NAME in STEPS) reportIfHanging(2 * TIMEOUT_MS);
await { ...STEPS, ...ROLES }[NAME as TourStep]();
process.stdout.write(`${NAME} has passed on ${process.platform}-${process.arch}\n`);
