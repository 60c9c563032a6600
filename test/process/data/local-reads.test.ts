/** The owner of a real directory answers reads on its own thread, and they show what the node would. */
import { readdirSync, readFileSync, readlinkSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { afterEach, expect, test, vi } from 'vitest';
import * as z from 'zod';
import type { Bucket } from '../../../src/client/index.js';
import { lockDirectory } from '../../../src/env/real/directory-lock.js';
import { blockThread } from '../../../src/env/real/platform/busy-files.js';
import { quoin as runCommand } from '../../cli/memory-io.js';
import { cleanUp, newDirectory, quoin, TIMEOUT_MS } from '../../support/processes/applications.js';
import {
  compactAtSocket,
  isLocal,
  readLocally,
  requestAtSocket,
} from '../../support/processes/local-reads.js';

afterEach(cleanUp);

const HOUR_MS = 3_600_000;
const WAIT_OPTIONS = { timeout: TIMEOUT_MS };
const User = z.object({ id: z.int(), email: z.string(), team: z.int(), name: z.string() });
const toUser = (id: number, name = 'Ada') => ({ id, email: `${id}@example.com`, team: 1, name });
const openUsers = (bucket: Bucket) =>
  bucket.table('users', User, { key: ['id'], unique: { byEmail: ['email'] }, indexes: { byTeam: ['team'] } });

/** Returns a closed directory, whose data file has all that was written. */
async function createDirectory(write: (bucket: Bucket) => Promise<unknown>): Promise<string> {
  const directory = join(newDirectory(), 'data');
  await using store = await quoin.open(directory);
  await write(store.bucket());
  return directory;
}

function listOpenFiles(directory: string): string[] {
  return readdirSync('/proc/self/fd').flatMap((descriptor) => {
    try {
      return [readlinkSync(`/proc/self/fd/${descriptor}`)].filter((path) => path.startsWith(directory));
    } catch {
      return [];
    }
  });
}

test('repeated reads of every kind need no call, and show the next write', async () => {
  await using store = await quoin.open(newDirectory());
  const bucket = store.bucket();
  const users = openUsers(bucket);
  await users.prepare();
  const padding = Array.from({ length: 300 }, (_, index) => `padding ${index}`);
  // These collections are too large to be stored under their keys.
  await bucket.hash('hash').setMany(padding.map((field) => [field, field]));
  await bucket.list('list').pushMany(padding);
  const [hash, list, signal] = [bucket.hash('hash'), bucket.list('list'), new AbortController().signal];
  const kinds: [write: (text: string) => Promise<unknown>, read: () => Promise<unknown>][] = [
    [(text) => bucket.set('key', text), () => bucket.getText('key', { signal })],
    [(text) => bucket.set('é', text, { ttlMs: HOUR_MS }), () => bucket.getText('é')],
    [(text) => bucket.set(`has ${text}`, ''), async () => ((await bucket.has('has two')) ? 'two' : 'one')],
    [(text) => hash.set('field', text), async () => String(await hash.get('field'))],
    [(text) => list.set(7, text), async () => String(await list.at(7))],
    [
      (text) => bucket.set(`range:${text}`, text),
      async () => String((await Array.fromAsync(bucket.entries({ prefix: 'range:' }))).at(-1)?.value),
    ],
    [(text) => users.set(toUser(1, text)), async () => (await users.get(1))?.name],
    [
      (text) => users.set(toUser(1, text)),
      async () => (await users.index('byEmail').get('1@example.com'))?.name,
    ],
    [
      (text) => users.set(toUser(1, text)),
      async () => (await users.index('byTeam').page({ prefix: [1] })).rows[0]?.name,
    ],
  ];
  for (const [write, read] of kinds)
    for (const text of ['one', 'two']) {
      await write(text);
      expect([await read(), await readLocally(read)], String(read)).toEqual([text, text]);
    }

  (await readLocally(() => bucket.get('key')))!.fill(0);
  expect(await bucket.getText('key')).toBe('two');
  await expect(bucket.get('key', { signal: AbortSignal.abort() })).rejects.toThrow();
  await store.close();
  await expect(bucket.get('key')).rejects.toMatchObject({ code: 'CLOSED' });
});

test('keys, ranges and fields that are kept expire in time', async () => {
  await using store = await quoin.open(newDirectory());
  const bucket = store.bucket();
  const hash = bucket.hash('hash');
  const read = async () => [
    await bucket.getText('a:key'),
    await bucket.has('a:key'),
    (await Array.fromAsync(bucket.entries({ prefix: 'a:' }))).length,
    (await hash.get('field'))?.toString(),
  ];
  await hash.setMany({ lasting: '', field: 'value' });
  await Promise.all([bucket.set('a:key', 'value', { ttlMs: 400 }), hash.touch('field', 400)]);
  for (const expiredAtMs = performance.now() + 402; performance.now() < expiredAtMs; await delay(1))
    await read();
  expect(await read()).toEqual([undefined, false, 0, undefined]);
});

test('first reads of a store that was opened again come from its data file, which is closed with the store', async () => {
  const ids = Array.from({ length: 20 }, (_, id) => id);
  const large = Buffer.alloc(20_000, 'large');
  let expiresAt: Date | undefined;
  const directory = await createDirectory(async (bucket) => {
    await openUsers(bucket).prepare();
    await openUsers(bucket).setMany(ids.map((id) => toUser(id)));
    await Promise.all(ids.map((id) => bucket.set(`session:${id}`, large, { ttlMs: HOUR_MS })));
    await bucket.hash('hash').set('field', 'value');
    expiresAt = (await bucket.getEntry('session:0'))?.expiresAt;
  });
  await using store = await quoin.open(directory);
  const bucket = store.bucket();
  const byEmail = openUsers(bucket).index('byEmail');
  for (const read of [
    async (id: number) => expect(await byEmail.get(`${id}@example.com`)).toEqual(toUser(id)),
    async (id: number) => expect((await bucket.get(`session:${id}`))?.equals(large)).toBe(true),
    async (id: number) => expect(await bucket.get(`absent:${id}`)).toBeUndefined(),
    async (id: number) => expect(await bucket.has(`session:${id}`)).toBe(true),
  ]) {
    const found: boolean[] = [];
    for (const id of ids) found.push(await isLocal(() => read(id)));
    expect(found, String(read)).toContain(true);
  }
  expect((await bucket.getEntry('session:0'))?.expiresAt).toEqual(expiresAt);
  await expect(bucket.get('hash')).rejects.toMatchObject({ code: 'WRONG_TYPE' });
  await bucket.delete('session:1');
  expect(await bucket.get('session:1')).toBeUndefined();
  await store.close();
  expect(listOpenFiles(directory)).toEqual([]);
});

test('a damaged record in the data file is never returned, and local reads resume once it is written', async () => {
  const directory = await createDirectory((bucket) => bucket.set('damaged', 'the original value'));
  await using store = await quoin.open(directory);
  const bucket = store.bucket();
  const path = join(directory, 'store/data.mdb');
  await readLocally(() => bucket.get('absent'));
  const bytes = readFileSync(path, 'latin1');
  expect(bytes).toContain('the original value');
  writeFileSync(path, bytes.replaceAll('the original value', 'the modified value'), {
    encoding: 'latin1',
    flag: 'r+',
  });
  const read = () => bucket.getText('damaged').catch(({ code }: { code: string }) => code);
  // The node may repair the record from its log.
  expect(['VALUE_DAMAGED', 'the original value']).toContain(await read());
  await bucket.set('damaged', 'new');
  expect(await readLocally(read)).toBe('new');
});

test('a store whose directory is replaced never reads the data file of the other one', async () => {
  const ids = Array.from({ length: 200 }, (_, id) => String(id));
  const fill = (value: string) =>
    createDirectory((bucket) => Promise.all(ids.map((id) => bucket.set(id, value))));
  const [directory, other] = await Promise.all([fill('own'), fill('foreign')]);
  await using store = await quoin.open(directory);
  const read = (id: string) =>
    store
      .bucket()
      .getText(id)
      .catch(({ code }: { code: string }) => code);
  await read('lease');
  renameSync(directory, `${directory}.old`);
  renameSync(other, directory);
  expect(await Promise.all(ids.map(read))).not.toContain('foreign');
  await vi.waitUntil(async () => (await read('0')) === 'DIRECTORY_LOST', WAIT_OPTIONS);
});

test('metrics count local reads, a compaction frees the old file, and a restore replaces what is kept', async () => {
  const directory = await createDirectory((bucket) => bucket.set('key', 'saved'));
  await using store = await quoin.open(directory, { shared: true });
  const [bucket, socketPath, backup] = [store.bucket(), store.socketPath!, join(newDirectory(), 'backup')];
  await store.backup(backup);
  for (let count = 0; count < 1000; count++) await bucket.has('key');
  await vi.waitFor(
    async () => {
      const metrics = await requestAtSocket(socketPath, 'GET', '/metrics');
      expect(metrics).toMatch(/^quoin_\w+_seconds_count\{server="embedded",kind="read"[^}]*\} 1000$/m);
      expect(metrics).toMatch(/^quoin_bucket_requests_total\{bucket="default",kind="read"[^}]*\} 10\d\d$/m);
    },
    { timeout: 20_000 },
  );

  await compactAtSocket(socketPath);
  await vi.waitFor(() => expect(listOpenFiles(directory).join()).not.toContain('deleted'), WAIT_OPTIONS);

  await Promise.all([bucket.set('key', 'later'), bucket.set('added', 'later')]);
  const read = async () => [await bucket.getText('key'), await bucket.getText('added')];
  expect(await readLocally(read)).toEqual(['later', 'later']);
  expect(await runCommand(['restore', backup, '--replace', '--url', directory])).toMatchObject({ code: 0 });
  expect(await read()).toEqual(['saved', undefined]);
});

test('reads of a bucket that evicts, and of a node with ports, go to the node', async () => {
  await using store = await quoin.open(newDirectory());
  await using node = await quoin.startNode({ node: { dataDir: newDirectory() } });
  await node.ready();
  const cache = await store.createBucket({ name: 'cache', engine: 'memory', maxIdle: '1h' });
  for (const bucket of [cache, node.bucket()])
    for (let count = 0; count < 3; count++) expect(await isLocal(() => bucket.get('key'))).toBe(false);
});

test.each([true, false])(
  'no other node gets the directory before the reader has heard that its own has died (shared: %s)',
  async (shared) => {
    const directory = newDirectory();
    const threads: Worker[] = [];
    const noteThread = (thread: Worker): void => void threads.push(thread);
    process.on('worker', noteThread);
    await using store = await quoin
      .open(directory, { shared })
      .finally(() => process.off('worker', noteThread));
    await readLocally(() => store.bucket().get('key'));
    // As when its heap runs out, the thread ends without a chance to end its leases. This thread stays busy meanwhile.
    void Worker.prototype.terminate.call(threads.find(({ threadName }) => threadName === 'quoin node'));
    blockThread(300);
    expect(() => lockDirectory(directory).release()).toThrow('already open in this process');
  },
);
