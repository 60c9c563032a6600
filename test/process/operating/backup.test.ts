/** A backup of three nodes that are written to, restored into clusters of other sizes, and restores that are refused or interrupted. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { createClient } from 'redis';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { QUOIN } from '../../../bench/support/checkout.js';
import { SPREAD_KEYS } from '../../../bench/support/quoin-cluster.js';
import { findMoment } from '../../../src/cli/backup/archive.js';
import { MemoryIo, quoin as runCommand } from '../../cli/memory-io.js';
import { effort, variants } from '../../support/effort.js';
import { QuoinCluster, STEADY_LEADERS, waitFor } from '../../support/processes/local-cluster.js';

/** Each is written in turn, after the one before was acknowledged: n is never there without n - 1. */
const CHAIN = 12;
const KEYS = effort(3000, 300);
const HASH = { name: 'Ada', age: '36' };
const MEMBERS = Array.from({ length: 200 }, (_, i) => `member ${i}`);

let directory: string;
let file: string;
let source: QuoinCluster;

const clientOf = (cluster: QuoinCluster) =>
  createClient({ url: `redis://${cluster.nodes.at(-1)!.resp}` }).connect();

async function quoin(cluster: QuoinCluster, ...words: string[]): Promise<string> {
  const url = `redis://${cluster.nodes[0]!.resp}`;
  const { code, out, err } = await runCommand([...words, '--url', url, '--timeout', '90s']);
  if (code !== 0) throw Object.assign(new Error(err), { code, stderr: err });
  return out;
}

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-backup-'));
  file = join(directory, 'all.quoin');
  // Each group gives a part of the backup. The clusters into which it is restored keep the same keys together.
  source = await QuoinCluster.start({ args: [...SPREAD_KEYS, ...STEADY_LEADERS] });
  const client = await clientOf(source);
  await Promise.all(
    Array.from({ length: KEYS }, (_, i) =>
      client.set(`key:${i}`, `value ${i}`, i % 2 === 0 ? { PX: 3_600_000 } : {}),
    ),
  );
  await client.hSet('hash', HASH);
  await client.sAdd('set', MEMBERS);
  await client.select(2);
  await client.set('eventual', 'yes');
  await client.select(0);
  let isOver = false;
  const chain = (async () => {
    for (let i = 1; !isOver; i++) await client.set(`chain:${i % CHAIN}`, String(i));
  })();
  try {
    const made = JSON.parse(await quoin(source, 'backup', file, '--json')) as { keys: number };
    expect(made.keys).toBeGreaterThan(KEYS);
  } finally {
    isOver = true;
    await chain;
    client.destroy();
  }
});

afterAll(async () => {
  await source?.stop();
  rmSync(directory, { recursive: true, force: true, maxRetries: 20 });
});

test.each(variants([1, 5]))('a backup under load is restored into %i nodes', async (nodes) => {
  const cluster = await QuoinCluster.start({ nodes });
  try {
    await quoin(cluster, 'restore', file);
    const client = await clientOf(cluster);
    const chain = (await client.mGet(Array.from({ length: CHAIN }, (_, i) => `chain:${i}`))).map(Number);
    const newest = Math.max(...chain);
    expect({ ...(await client.hGetAll('hash')) }).toEqual(HASH);
    expect((await client.sMembers('set')).sort()).toEqual(MEMBERS.toSorted());
    expect(chain.toSorted((left, right) => left - right)).toEqual(
      Array.from({ length: CHAIN }, (_, i) => Math.max(0, newest - CHAIN + 1 + i)),
    );
    expect(await client.get(`key:${KEYS - 1}`)).toBe(`value ${KEYS - 1}`);
    expect(await client.ttl('key:1')).toBe(-1);
    expect(await client.ttl('key:2')).toBeGreaterThan(3000);
    expect(await client.exists('quoin:restoring')).toBe(0);
    await client.select(2);
    expect(await client.get('eventual')).toBe('yes');
    client.destroy();
  } finally {
    await cluster.stop();
  }
});

test('a restore rejects non-empty buckets and damaged files before it writes', async () => {
  await expect(quoin(source, 'restore', file)).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringContaining('BUCKET_NOT_EMPTY') as string,
  });
  const damaged = join(directory, 'damaged.quoin');
  const bytes = readFileSync(file);
  bytes[bytes.length - 200]! ^= 1;
  writeFileSync(damaged, bytes);
  await expect(quoin(source, 'restore', damaged, '--bucket', 'default=damaged')).rejects.toMatchObject({
    stderr: expect.stringContaining('BACKUP_DAMAGED') as string,
  });
  expect(await quoin(source, 'bucket', 'list')).not.toContain('damaged');
});

test('an interrupted restore completes when it is run again', async () => {
  const words = ['restore', '-', '--bucket', 'default=again', '--url', `redis://${source.nodes[0]!.resp}`];
  expect(await runCommand(words, {}, readFileSync(file).subarray(0, -100))).toMatchObject({
    code: 1,
    err: expect.stringMatching(/BACKUP_DAMAGED: .* keys of it are in the cluster/),
  });
  const client = await clientOf(source);
  await expect.poll(() => client.sendCommand(['SELECT', 'again'])).toBe('OK');
  expect(await client.exists('quoin:restoring')).toBe(1);
  expect(await quoin(source, 'restore', file, '--bucket', 'default=again')).toMatch(
    /^restored .* into again$/m,
  );
  expect(await client.exists('quoin:restoring')).toBe(0);
  expect(await client.get('key:7')).toBe('value 7');
  client.destroy();
});

test('a failed backup leaves no file', async () => {
  const nowhere = join(directory, 'none.quoin');
  await expect(quoin(source, 'backup', nowhere, '--bucket', 'nothing')).rejects.toMatchObject({
    stderr: expect.stringContaining('UNKNOWN_BUCKET') as string,
  });
  expect([existsSync(nowhere), existsSync(`${nowhere}.part`)]).toEqual([false, false]);
});

test('an archive is restored to the requested point in time, or not at all', async () => {
  const archive = join(directory, 'archive');
  const url = `redis://${source.nodes[0]!.resp}`;
  const words = [QUOIN, 'archive', archive, '--every', '300ms', '--json', '--url', url];
  const following = spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'inherit'] });
  const exit = new Promise((resolve) => following.once('exit', resolve));
  const [line] = (await once(createInterface(following.stdout), 'line')) as [string];
  const { whole } = JSON.parse(line) as { whole: string };
  await quoin(source, 'bucket', 'update', 'default', '--ttl', '30d');
  const latest = () => findMoment(archive, { atMs: undefined, takesNearest: false }, new MemoryIo());
  // A change of leaders starts a new file, which has the policy in its metadata instead of among its changes.
  const updatedAtMs = Date.now();
  await waitFor(
    'a moment after the update',
    300_000,
    async () => ((await latest()).atMs > updatedAtMs + 1000 ? true : undefined),
    300,
  );
  following.kill('SIGTERM');
  expect(await exit).toBe(0);

  const restored = await quoin(
    source,
    'restore',
    archive,
    '--at',
    whole,
    '--bucket',
    'default=then',
    '--json',
  );
  expect(JSON.parse(restored)).toMatchObject({ at: whole });
  const later = new Date(Date.parse(whole) + 3_600_000).toISOString();
  const asked = ['restore', archive, '--at', later, '--bucket', 'default=later'];
  await expect(quoin(source, ...asked)).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/^quoin: NOT_FOUND: .* the moment before it is .*--nearest/) as string,
  });
  expect(await quoin(source, 'bucket', 'list')).not.toContain('later');
  expect(await quoin(source, ...asked, '--nearest')).toMatch(/^restored .* into later$/m);
  expect(await quoin(source, 'bucket', 'describe', 'later', '--json')).toMatch(/"ttl": ?"30d"/);
});
