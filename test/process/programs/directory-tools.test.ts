/** The command line with `--url DIRECTORY`, from the build. */

import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { sealJson, unsealJson } from '../../../src/base/encoding/sealed-json.js';
import { RealDisk } from '../../../src/env/real/disk.js';
import { readLevel as readStoredLevel } from '../../../src/node/directory/identity.js';
import {
  cleanUp,
  end,
  newDirectory,
  quoin,
  ROOT,
  runNode,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';

afterEach(cleanUp);

const startTool = (directory: string, line: string, environment = {}) =>
  runNode([join(ROOT, 'dist/src/cli/main.js'), ...line.split(' '), '--timeout', '4m'], {
    directory,
    environment,
  });

/** Resolves to the exit code, followed by the output. */
async function runTool(directory: string, line: string, environment = {}): Promise<string> {
  const tool = await startTool(directory, line, environment);
  return `${await end(tool)} ${tool.output().trim()}`;
}

test('a backup of a shared directory is restored into an idle one that had ports and other names', async () => {
  const parent = newDirectory();
  await using source = await quoin.open(join(parent, 'source'), { shared: true });
  await source.bucket().set('greeting', 'hello');
  expect(await runTool(parent, 'scan', { QUOIN_URL: 'source', QUOIN_PASSWORD: 'other' })).toBe('0 greeting');
  expect(await runTool(parent, 'backup file --url ./source')).toMatch(/^0 /);

  const target = await quoin.open(join(parent, 'target'), {
    listen: {},
    node: { id: 'web' },
    cluster: { name: 'shop' },
  });
  expect(await runTool(parent, 'get greeting --url ./target')).toMatch(/^1 .*DIRECTORY_IN_USE.*Use its URL/);
  await target.close();
  expect(await runTool(parent, 'restore file --url ./target')).toMatch(/^0 .*restored 1 key/s);
  expect(await runTool(parent, 'get greeting --url ./target')).toBe('0 hello');
  expect(readdirSync(join(parent, 'target'))).not.toContain('local');
});

test('a restore creates a missing store, which the application then opens', async () => {
  const parent = newDirectory();
  await using source = await quoin.open(join(parent, 'source'), { buckets: [{ name: 'shop' }] });
  await source.bucket('shop').hash('ada').set('city', 'London');
  await source.backup(join(parent, 'file'));
  expect(await runTool(parent, 'restore typo --url ./new/data')).toMatch(/^1 .*NOT_FOUND.*no file typo/);
  expect(await runTool(parent, 'restore file --url .')).toMatch(/^1 .*FOREIGN_DIRECTORY/);
  expect(readdirSync(parent).sort()).toEqual(['file', 'source']);

  expect(await runTool(parent, 'restore file --url ./new/data')).toMatch(/^0 .*restored 1 key/s);
  const readLevel = (name: string): number => readStoredLevel(new RealDisk(), join(parent, name));
  expect(readLevel('new/data')).toBe(readLevel('source'));
  await using restored = await quoin.open(join(parent, 'new/data'));
  expect(String(await restored.bucket('shop').hash('ada').get('city'))).toBe('London');
});

test('a path without a store is rejected, and nothing is created', async () => {
  const parent = newDirectory();
  for (const path of ['.', './missing/data'])
    expect(await runTool(parent, `put a 1 --url ${path}`)).toMatch(/^1 .*FOREIGN_DIRECTORY.*holds no store/);
  expect(readdirSync(parent)).toEqual([]);
});

test('a store below the lowest level is rejected, and keeps its level', async () => {
  const directory = newDirectory();
  await (await quoin.open(directory)).close();
  const path = join(directory, 'node.json');
  writeFileSync(path, sealJson({ ...unsealJson(path, readFileSync(path), '')!.value, level: 4 }));
  expect(await runTool(directory, 'get a --url .')).toMatch(/^1 .*WRONG_VERSION.*is at level 4/);
  expect(readStoredLevel(new RealDisk(), directory)).toBe(4);
});

test('the dashboard needs its token and a loopback host, and survives the exit of the owner', async () => {
  const directory = newDirectory();
  await using store = await quoin.open(directory, { shared: true });
  const tool = await startTool(directory, 'dashboard --url .');
  const url = await waitFor('the address', TIMEOUT_MS, () => /(http\S+)\n/.exec(tool.output())?.[1]);
  const key = 'v1/kv/default/a';
  expect((await fetch(url)).headers.get('content-security-policy')).toContain("default-src 'none'");
  expect((await fetch(url + key, { method: 'PUT', body: 'edited' })).ok).toBe(true);
  expect(await store.bucket().getText('a')).toBe('edited');
  for (const path of ['/', `/${key}`, `/${'0'.repeat(32)}/${key}`])
    expect((await fetch(new URL(path, url))).status).toBe(403);
  const [rebound] = (await once(get(url + key, { headers: { host: 'example.test' } }), 'response')) as [
    IncomingMessage,
  ];
  expect(rebound.resume().statusCode).toBe(403);

  await store.close();
  await expect.poll(async () => (await fetch(url + key)).text(), { timeout: TIMEOUT_MS }).toBe('edited');
  process.kill(tool.pid, 'SIGINT');
  expect(await end(tool)).toBe(0);
});
