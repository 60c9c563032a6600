/** What backups, restores and exports verify and report, with real nodes in this process. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { splitAddress } from '../../../src/base/network/address.js';
import { KeyReader } from '../../../src/cli/redis/key-reader.js';
import { run } from '../../../src/cli/run.js';
import { BackupEncoder } from '../../../src/services/backup/format.js';
import { firstVersionAt, SKIPPED_VERSIONS } from '../../../src/store/machine/log-versions.js';
import { bucketOf } from '../../support/nodes/test-machine.js';
import { type SingleNode, startSingleNode } from '../../support/processes/single-node.js';
import { RespClient } from '../../support/resp-client.js';
import { MemoryIo, quoin } from '../memory-io.js';
import { call, callAll } from '../redis-contents.js';

async function connect(node: SingleNode) {
  const client = await RespClient.open(splitAddress(node.addresses.resp).port);
  const environment = { QUOIN_URL: `redis://${node.addresses.resp}` };
  return {
    node,
    client,
    environment,
    command: (...words: string[]) => quoin(words, environment),
    /** Returns the version of a write that leaves no key, as a released lock does. */
    async takeVersion(): Promise<number> {
      await call(client, 'SET probe 1');
      const version = Number(await call(client, 'QUOIN.KEYVERSION default probe'));
      await call(client, 'DEL probe');
      return version;
    },
  };
}

let source: Awaited<ReturnType<typeof connect>>;
let target: typeof source;
let folder: string;
let file: string;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'quoin-verified-'));
  file = join(folder, 'copy');
  source = await connect(await startSingleNode());
  target = await connect(await startSingleNode());
});

afterEach(async () => {
  vi.restoreAllMocks();
  rmSync(file, { force: true });
  for (const { client } of [source, target]) await call(client, 'FLUSHALL');
});

afterAll(async () => {
  for (const { client, node } of [source, target]) {
    client.close();
    await node.stop();
  }
  rmSync(folder, { recursive: true });
});

async function skipVersions(): Promise<void> {
  const reached = Math.max(await source.takeVersion(), await target.takeVersion());
  await call(source.client, `QUOIN.RAISEVERSION ${reached + SKIPPED_VERSIONS}`);
  expect(await source.takeVersion()).toBeGreaterThan(reached + SKIPPED_VERSIONS);
}

test('a backup, its check and an export name the eventual buckets that they cannot verify', async () => {
  await call(source.client, 'SET a 1');
  expect((await source.command('backup', file)).err).not.toContain('warning');
  await call(source.client, 'QUOIN.WRITE quorum b 2');
  for (const words of [['backup'], ['backup', '--check'], ['export']]) {
    const { code, err } = await source.command(...words, file);
    expect([code, err.match(/warning.*/g)], err).toEqual([
      0,
      [expect.stringMatching(/'quorum' is not verified: an eventual/)],
    ]);
  }
});

test('a restore continues above the versions of a recovered source that had not been written since', async () => {
  await call(source.client, 'SET a 1');
  source.client.close();
  const recovered = await source.node.restart(async (directory) => {
    expect(await quoin(['recover', directory, '--yes'])).toMatchObject({ code: 0 });
  });
  source = await connect(recovered);
  expect((await source.command('backup', file)).err).not.toContain('warning');
  const issued = await source.takeVersion();
  expect(await target.takeVersion()).toBeLessThan(issued);
  expect(await target.command('restore', file)).toMatchObject({ code: 0 });
  expect(Number(await call(target.client, 'QUOIN.KEYVERSION default a'))).toBeGreaterThan(issued);
});

test('a backup of an earlier version is not called verified, and may come from a recovered cluster', async () => {
  const [encoder, atMs] = [new BackupEncoder(), Date.now() + 600_000];
  const metadata = { id: 'old', cluster: 'quoin', quoin: '0.5.0', atMs, buckets: [bucketOf(0)] };
  writeFileSync(file, Buffer.concat([...encoder.metadata(metadata), ...encoder.end()]));
  expect((await target.command('backup', '--check', file)).out).toContain('not verified: default');
  expect(await target.command('restore', file)).toMatchObject({ code: 0 });
  expect(await target.takeVersion()).toBeGreaterThan(firstVersionAt(atMs) + SKIPPED_VERSIONS);
});

test('a restore of empty buckets continues above the versions that its source issued after the backup', async () => {
  await skipVersions();
  await source.command('backup', file);
  for (let write = 0; write < 10; write++) await source.takeVersion();
  expect(await target.command('restore', file)).toMatchObject({ code: 0 });
  expect(await target.takeVersion()).toBeGreaterThan(await source.takeVersion());
});

test('a key from a pipe gets a greater version than it had, also under another replication', async () => {
  await skipVersions();
  await call(source.client, 'SET a 1');
  await source.command('backup', file);
  await target.command('bucket', 'create', 'other', '--replication', 'mencius');
  const io = new MemoryIo(target.environment, readFileSync(file));
  expect(await run(['restore', '-', '--bucket', 'default=other'], io), io.err).toBe(0);
  expect(Number(await call(target.client, 'QUOIN.KEYVERSION other a'))).toBeGreaterThan(
    await source.takeVersion(),
  );
});

test('a restore into a store that has slept continues above the versions of a source that has not', async () => {
  await call(source.client, 'SET a 1');
  await source.command('backup', file);
  const wallMs = Date.now() + 8 * 3_600_000;
  const sleeper = await connect(await startSingleNode());
  try {
    vi.spyOn(Date, 'now').mockReturnValue(wallMs);
    expect(await sleeper.command('restore', file)).toMatchObject({ code: 0 });
    expect(await sleeper.takeVersion()).toBeGreaterThan(firstVersionAt(wallMs - 1000));
  } finally {
    vi.restoreAllMocks();
    sleeper.client.close();
    await sleeper.node.stop();
  }
});

test('a restore warns if its user may not raise the versions', async () => {
  await skipVersions();
  await source.command('backup', file);
  await call(target.client, 'ACL SETUSER clerk on >secret ~* allbuckets +@all -quoin.raiseversion');
  const outcome = await quoin([
    'restore',
    file,
    '--url',
    `redis://clerk:secret@${target.node.addresses.resp}`,
  ]);
  expect(outcome).toMatchObject({ code: 0, err: expect.stringContaining('fencing tokens may be lower') });
});

test.each([
  ['~app:* +@write', false],
  ['~app:* +@all', false],
  ['~app:* +quoin.raiseversion', true],
  ['~* +@write', true],
])('a user with %s may raise versions: %s', async (rules, isPermitted) => {
  await call(target.client, `ACL SETUSER tenant reset on >secret allbuckets ${rules}`);
  expect((await call(target.client, 'ACL DRYRUN tenant QUOIN.RAISEVERSION 1')) === 'OK').toBe(isPermitted);
});

test('an earlier moment is restored although the newest files of its archive are damaged', async () => {
  const archive = mkdtempSync(join(folder, 'archive-'));
  const [encoder, atMs] = [new BackupEncoder(), Date.UTC(2025, 0, 1)];
  const metadata = { id: 'old', cluster: 'quoin', quoin: '0.5.0', atMs, buckets: [bucketOf(0)] };
  const bytes = Buffer.concat([...encoder.metadata(metadata), ...encoder.moment({ moment: 0, atMs })]);
  for (const day of [1, 2, 3])
    writeFileSync(
      join(archive, `2025010${day}T000000000Z.follow.quoin`),
      day === 1 ? bytes : bytes.subarray(0, 40),
    );
  expect(await target.command('restore', archive, '--at', new Date(atMs).toISOString())).toMatchObject({
    code: 0,
    err: expect.stringContaining('newest files'),
  });
});

test('versions cannot be raised to their end', async () => {
  await expect(call(target.client, `QUOIN.RAISEVERSION ${2 ** 53 - 2}`)).rejects.toThrow('must be from 0');
});

test('an export that misses a key fails, unless the bucket has changed', async () => {
  await callAll(source.client, 'SET a 1', 'SET b 2');
  // The first search for expired keys must have ended.
  await expect.poll(() => call(source.client, 'QUOIN.DIGEST')).toEqual([2, expect.any(Number), 0, 0]);
  let meanwhile = 'PING';
  vi.spyOn(KeyReader.prototype, 'scan').mockImplementation(async function* () {
    await call(source.client, meanwhile);
    yield [Buffer.from('a')];
  });
  const exportDefault = () => source.command('export', file, '--bucket', 'default');
  expect(await exportDefault()).toMatchObject({ code: 1, err: expect.stringContaining('1 of its 2 keys') });
  expect(existsSync(file)).toBe(false);
  meanwhile = 'RENAME b c';
  expect(await exportDefault()).toMatchObject({ code: 0, err: expect.stringContaining('changed during') });
});
