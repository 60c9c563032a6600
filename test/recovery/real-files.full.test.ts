/** A node on real files, in this process: their modes, files that it may not read, and the key that it names after damage. */
import {
  chmodSync,
  chownSync,
  lchownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type ServedNode, serveNode } from '../../src/api/serve.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { checkConfiguration } from '../../src/config/index.js';
import { RealDisk } from '../../src/env/real/disk.js';
import { diskError } from '../../src/env/real/disk-errors.js';
import { expectFailure, quoin } from '../cli/memory-io.js';
import { command, plain, type Word } from '../support/nodes/test-machine.js';
import { evalWords } from '../support/nodes/trial-machine.js';

let folder: string;
let served: ServedNode | undefined;
let logged: object[];

const toPath = (name = ''): string => join(folder, 'data', name);
const readMode = (name: string): number => statSync(toPath(name)).mode & 0o777;

async function start(storage = {}): Promise<void> {
  const record = (fields: object): void => void logged.push(fields);
  const configuration = checkConfiguration({ node: { dataDir: toPath() }, storage }, 'test');
  served = await serveNode(
    configuration,
    { ...SILENT_LOGGER, warn: record, error: record },
    { opensPorts: false },
  );
  await expect.poll(() => served?.node.status.ready()).toBe(true);
}

async function stop(): Promise<void> {
  await served?.stop();
  served = undefined;
}

function run([name, ...args]: readonly Word[]): Promise<unknown> {
  const { data } = served!.node;
  return new Promise((resolve) => {
    data.submit({
      definition: command(String(name)),
      bucket: data.bucketByName('default')!,
      args: args.map((word) => (Buffer.isBuffer(word) ? word : Buffer.from(String(word)))),
      completion: { complete: (reply) => resolve(plain(reply)) },
      consistency: 'linearizable',
      ordered: false,
      session: undefined,
    });
  });
}

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quoin-files-'));
  logged = [];
});

afterEach(async () => {
  vi.restoreAllMocks();
  await stop();
  rmSync(folder, { recursive: true });
});

test('other users cannot read a new store or an existing one, and a failed chmod only warns', async () => {
  await start();
  expect(readMode('store/data.mdb')).toBe(readMode('node.json'));
  await stop();
  const modes = { store: 0o755, 'store/data.mdb': 0o644, 'store/lock.mdb': 0o600 };
  for (const [name, mode] of Object.entries(modes)) chmodSync(toPath(name), mode);
  await start();
  expect(Object.keys(modes).map(readMode)).toEqual([0o750, 0o640, 0o600]);
  await stop();
  vi.spyOn(RealDisk.prototype, 'protectFiles').mockReturnValue([new Error('EPERM')]);
  await start();
  expect(logged).toContainEqual({ reason: 'EPERM' });
});

test.each([false, true])(
  'a file that the node may not read is not damage (mirror: %s)',
  async (hasMirror) => {
    const storage = hasMirror ? { mirrorDir: join(folder, 'mirror') } : {};
    await start(storage);
    await stop();
    const disk = new RealDisk();
    const read = disk.read.bind(disk);
    const replace = vi.spyOn(RealDisk.prototype, 'replace');
    for (const name of ['starts.json', 'cluster.json', 'log.json']) {
      vi.spyOn(RealDisk.prototype, 'read').mockImplementation((path) => {
        if (path === toPath(name))
          throw diskError(Object.assign(new Error(), { code: 'EACCES' }), 'read', path);
        return read(path);
      });
      await expect(start(storage)).rejects.toThrow(`${name}: permission denied`);
      expectFailure(await quoin(['verify', toPath()]), 1, 'DISK_FAILED');
    }
    expect(replace).not.toHaveBeenCalled();
  },
);

test('verify names a damaged file of epochs', async () => {
  await start();
  await stop();
  new RealDisk().replace(toPath('epochs.json'), Buffer.from('{"epochs":['));
  expect((await quoin(['verify', toPath()])).out).toContain('epochs.json');
});

test('all that commands create in the folder of a user belongs to that user', async () => {
  // Only root can work in the folder of another user.
  if (process.geteuid?.() === 0) chownSync(folder, 65534, 65534);
  const { uid } = statSync(folder);
  const listForeignFiles = (): string[] =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter(
      (name) => statSync(join(folder, name)).uid !== uid,
    );
  await start({ mirrorDir: join(folder, 'mirror') });
  await run(['SET', 'key', 'value']);
  await stop();
  writeFileSync(toPath('store.damaged'), '');
  const dir = join(folder, 'etc', 'quoin');
  for (const args of [
    ['recover', toPath(), '--yes'],
    ['init', '--dir', dir],
    ['init', 'token', '--dir', dir],
  ]) {
    expect(await quoin(args)).toMatchObject({ code: 0 });
    expect(listForeignFiles()).toEqual([]);
  }
});

test('a file keeps its owner when it is replaced, or when a link in the store leads to it', async () => {
  const [outside, replaced] = [join(folder, 'outside'), toPath('own')];
  mkdirSync(toPath());
  for (const path of [outside, replaced]) writeFileSync(path, '');
  const { uid, mode } = statSync(outside);
  symlinkSync(outside, toPath('link'));
  if (uid === 0) chownSync(toPath(), 65534, 65534);
  const disk = new RealDisk();
  disk.replace(replaced, Buffer.from('new'));
  expect(statSync(replaced).uid).toBe(uid);
  expect(disk.protectFiles(toPath())).toEqual([]);
  expect(statSync(outside)).toMatchObject({ uid, mode });
});

test('a linked store is closed only if the owner of the link owns it', () => {
  const link = join(folder, 'link');
  mkdirSync(toPath());
  symlinkSync(toPath(), link);
  // Only root can make a link for another user.
  for (const uid of process.geteuid?.() === 0 ? [65534, 0] : [statSync(folder).uid]) {
    chmodSync(toPath(), 0o755);
    lchownSync(link, uid, -1);
    new RealDisk().protectFiles(link);
    expect(readMode('')).toBe(uid === statSync(folder).uid ? 0o750 : 0o755);
  }
});

test.each([
  ['its first sector is garbled', 0, 512, 0x5a],
  ['its first sector is zeroed', 0, 512, 0],
  ['its version of LMDB is garbled', 28, 32, 0x5a],
])('a node rebuilds its data file and keeps its keys when %s', async (_name, from, to, byte) => {
  await start();
  await run(['SET', 'key', 'value']);
  await stop();
  const path = toPath('store/data.mdb');
  const damaged = readFileSync(path).fill(byte, from, to);
  writeFileSync(path, damaged);
  await start();
  expect(await run(['GET', 'key'])).toBe('value');
  expect(readFileSync(`${path}.damaged`).equals(damaged)).toBe(true);
});

test('a data file without any meta page counts as damaged, and is kept', async () => {
  await start();
  await stop();
  const path = toPath('store/data.mdb');
  const bytes = readFileSync(path);
  const pageBytes = bytes.readUInt32LE(48);
  writeFileSync(path, bytes.fill(0x5a, 0, 2 * pageBytes));
  await expect(start()).rejects.toMatchObject({ code: 'CHECKPOINT_DAMAGED' });
  expect(readFileSync(`${path}.damaged`).equals(bytes)).toBe(true);
});

test('a data file in the format of LMDB 0.9 is refused, and stays in its place', async () => {
  await start();
  await stop();
  const path = toPath('store/data.mdb');
  const foreign = Buffer.alloc(4 * 4096);
  for (const page of [0, 1, 2, 3]) foreign.writeUInt32LE(page, page * 4096);
  for (const page of [0, 1]) foreign.writeUInt32LE(0xbeefc0de, page * 4096 + 16);
  writeFileSync(path, foreign);
  await expect(start()).rejects.toMatchObject({ code: 'FOREIGN_DIRECTORY' });
  expect(readFileSync(path).equals(foreign)).toBe(true);
});

const MARK = 'to-be-damaged';
const LONG = 'n'.repeat(3000);

function damageMarks(): void {
  const bytes = readFileSync(toPath('store/data.mdb'));
  for (let at = bytes.indexOf(MARK); at >= 0; at = bytes.indexOf(MARK, at)) bytes[at]! ^= 1;
  writeFileSync(toPath('store/data.mdb'), bytes);
}

test.each([
  ['the value of a field', 'field', MARK + LONG],
  ['the value of a field with a long name', LONG, MARK],
  ['the end of a long name', LONG + MARK, 'value'],
])('after damage in %s, the error and the log name the key to delete', async (_name, field, value) => {
  const isNameLost = field.includes(MARK);
  const key = `{größe}:${'k'.repeat(80)}`;
  await start();
  await run(['HSET', '{größe}:sound', `${LONG}x`, LONG]);
  await run(['HSET', key, field, value, 'other', 'value']);
  await stop();
  damageMarks();
  // A node leaves this file when it finds a record whose name it cannot read.
  if (isNameLost) writeFileSync(toPath('store.damaged'), '');
  await start();
  const script = evalWords(`return redis.call('hget', KEYS[1], '${field}')`, Buffer.from(key));
  for (const words of [['HGET', key, field], ['HINCRBY', key, field, 1], script])
    expect(await run(words)).toContain(`a part of key "${key}" ${isNameLost ? 'may be' : 'is'} damaged`);
  await expect.poll(() => logged).toContainEqual({ bucket: 'default', key: `"${key}"` });
  expect(JSON.stringify(logged)).not.toContain('sound');
  expect(await run(['DEL', key])).toBe(1);
  expect(await run(['HGET', key, field])).toBe(null);
});

test('a collection that has lost an element is not read in part, until the operator keeps the rest', async () => {
  await start();
  await run(['HSET', 'hash', 'lost', MARK + LONG, 'other', 'value']);
  await run(['RPUSH', 'list', 'a', MARK + LONG.repeat(3), 'c']);
  await run(['XADD', 'stream', '1-1', 'field', MARK]);
  await run(['SADD', 'set', LONG + MARK, 'other']);
  await run(['ZADD', 'zset', 1, LONG + MARK, 2, 'other']);
  await run(['SADD', '{hash}:sound', LONG]);
  await stop();
  damageMarks();
  const { out } = await quoin(['verify', toPath()]);
  expect(out).toContain('a part of a collection');
  writeFileSync(toPath('store.damaged'), '');
  await start({ scrubInterval: '1s' });
  await expect
    .poll(() => logged, { timeout: 20_000 })
    .toContainEqual(expect.objectContaining({ key: '"list"', foundCount: 2 }));
  for (const line of [
    'HGETALL hash',
    'HKEYS hash',
    'HSCAN hash 0',
    'DUMP hash',
    'LRANGE list 0 -1',
    'LINDEX list 1',
    'XRANGE stream - +',
    'SMEMBERS set',
    'ZRANGE zset 0 -1',
  ]) {
    const words = line.split(' ');
    expect(String(await run(words)), line).toContain(`a part of key "${words[1]}"`);
  }
  const script = evalWords("return redis.call('hgetall', KEYS[1])", Buffer.from('hash'));
  expect(await run(script)).toContain('a part of key "hash"');
  expect(await run(['SSCAN', '{hash}:sound', 0])).toEqual(['0', [LONG]]);
  expect(await run(['QUOIN.RECOUNT', 'hash'])).toBe(1);
  expect(await run(['HKEYS', 'hash'])).toEqual(['other']);
});
