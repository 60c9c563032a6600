/** No entry point creates a local store for a mistyped address or path. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { inspect } from 'node:util';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { checkStoreDirectory, parseDirectoryPath } from '../../src/embed/directory-path.js';
import { open, Quoin, startCluster, startNode } from '../../src/index.js';
import { posixTest } from '../support/posix-test.js';

beforeEach(() => {
  const [before, directory] = [process.cwd(), mkdtempSync(join(tmpdir(), 'quoin-path-'))];
  process.chdir(directory);
  return () => {
    process.chdir(before);
    rmSync(directory, { recursive: true });
  };
});

test.each([
  ...[
    '"redis://app:secret@host:7001"',
    "'./data'",
    '“redis://host”',
    'QUOIN_URL=redis://host',
    ' ./data',
    'data\r',
  ],
  ...['host:7001/0', 'app:secret@host:7001', ':7001', '[::1]', '//app:secret@host:7001', 'app:secret/1@host'],
  ...['redis:/app:secret@host', 'redis//host', 'redis/host:7001', 'redis;//host', 'redis:\\\\host'],
  ...['localhost', '127.0.0.1/0', 'secret@db.example.com', 'quoin.default.svc.cluster.local'],
  ...['$QUOIN_URL', '%QUOIN_URL%', '~/data', ':memory:', 'undefined', 'undefined/data', '[object Object]'],
  ...['quoin-clients', 'db-1', 'quoin-0.quoin', 'n1,n2,n3', 'db-1/shop', 'data'],
  ...['./data\r', './data\n', './data ', './data"', './data;', './data # local', './data\u200b', './data/\r'],
  ...['./$STAGE/data', './data/undefined', '\ufeff./data'],
  ...['./$stage/data', './data/null', './data/[object Promise]', './data”'],
  ...['./redis://app:secret@host:7001', './app/https:/host'],
  ...['file:./quoin-relative', 'file://app:secret@host/data'],
])('%j is rejected, creates no file, and leaks no password', async (location) => {
  const error = await open(location).catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ code: 'WRONG_ARGUMENTS' });
  expect(inspect(error)).not.toContain('secret');
  expect(readdirSync('.')).toEqual([]);
});

test.each([
  ...['.quoin', '.data/quoin', './données', "./ada's data (2)", './data@2', './runs/#1'],
  ...['.', '..', './data-10:30', '../localhost', '/', '/var/a:b@c', 'C:\\', 'c:/data', '\\\\server\\share'],
])('%j is accepted as a directory path', (location) => {
  expect(checkStoreDirectory(parseDirectoryPath(location))).toBe(resolve(location));
});

test('a file: URL is converted to a directory path', () => {
  const path = join(tmpdir(), 'my data');
  expect(parseDirectoryPath(pathToFileURL(path).href)).toBe(path);
});

posixTest('a path that looks like an address opens with a warning if it holds a store', () => {
  const warning = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warning.mockRestore());
  mkdirSync('host:7001/0', { recursive: true });
  expect(() => parseDirectoryPath('host:7001/0')).toThrow('neither');
  writeFileSync('host:7001/0/node.json', '');
  expect(parseDirectoryPath('host:7001/0')).toBe('host:7001/0');
  expect(warning).toHaveBeenCalledOnce();
});

function fakeStore(directory: string): void {
  mkdirSync(directory, { recursive: true });
  for (const file of ['node.json', 'cluster.json']) writeFileSync(join(directory, file), '');
}

posixTest(
  'a store that exists opens under a bare or a damaged name, and so does a folder that was made for it',
  () => {
    const warning = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => warning.mockRestore());
    for (const name of ['db-1', './data\r']) fakeStore(name);
    mkdirSync('./$STAGE');
    for (const name of ['db-1', './data\r', './$STAGE/data'])
      expect(checkStoreDirectory(parseDirectoryPath(name))).toBe(resolve(name));
    expect(warning).not.toHaveBeenCalled();
  },
);

test.each<[string, (path: string) => Promise<unknown>]>([
  ['open', open],
  ['startNode', (dataDir) => startNode({ node: { dataDir } })],
  ['startCluster', (dir) => startCluster({ dir })],
])('%s creates no store in a build, in another store, or at a damaged path', async (_, start) => {
  fakeStore('store');
  await expect(start('./.next/data')).rejects.toThrow('the next build clears');
  await expect(start('./store/inner')).rejects.toThrow('inside the store');
  await expect(start('./data\r')).rejects.toThrow('invisible character');
  expect(readdirSync('.', { recursive: true })).toHaveLength(3);
});

test('startCluster in the directory of a single node names the way to open it', async () => {
  fakeStore('store');
  await expect(startCluster({ dir: './store' })).rejects.toMatchObject({
    code: 'FOREIGN_DIRECTORY',
    remedy: expect.stringContaining('new Quoin'),
  });
});

test("startCluster takes a folder with the project's own cluster.json for no store", async () => {
  mkdirSync('infra');
  writeFileSync('infra/cluster.json', '{}');
  // The count is checked after the directory, so no node starts.
  await expect(startCluster({ dir: './infra', nodes: 0 })).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
});

test('a backup of a directory without a store rejects, and creates nothing', async () => {
  await using db = new Quoin('./.data/quoin');
  await expect(db.backup('shop.backup')).rejects.toMatchObject({ code: 'FOREIGN_DIRECTORY' });
  expect(readdirSync('.')).toEqual([]);
});
