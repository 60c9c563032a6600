/** `quoin init`: the files that it writes, and that it leaves existing files intact. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { loadConfiguration } from '../../src/cli/start/configuration.js';
import { formatShardFile } from '../../src/config/index.js';
import { readCredentials } from '../../src/security/credentials.js';
import { expectOwnerOnly } from '../support/posix-test.js';
import { useCheapHashes } from '../support/users.js';
import { expectFailure, quoin } from './memory-io.js';

afterAll(useCheapHashes());

let directory: string;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-init-'));
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

test('each node gets a configuration that is valid as it is, with a certificate for its host', async () => {
  const dir = join(directory, 'made');
  const { code, out } = await quoin(['init', '--dir', dir, '--hosts', '10.0.0.1,db-2.example,::1', '--json']);
  expect(code).toBe(0);
  const made = JSON.parse(out) as {
    nodes: { id: string; host: string; configuration: string }[];
    token: string;
  };
  expect(made.nodes.map(({ id, host }) => `${id} ${host}`)).toEqual([
    'n1 10.0.0.1',
    'n2 db-2.example',
    'n3 ::1',
  ]);
  for (const { id, host, configuration: file } of made.nodes) {
    const { configuration } = loadConfiguration(file, []);
    expect(configuration.cluster.join).toEqual(['10.0.0.1:9001', 'db-2.example:9001', '[::1]:9001']);
    expect(configuration.node.id).toBe(id);
    const { certificate } = readCredentials(configuration.security!.tls!, Date.now());
    expect(certificate.checkHost(host) ?? certificate.checkIP(host)).toBe(host);
  }
  for (const secret of ['n1/node.pem', 'n1/authority/ca.key', 'n2/quoin.yaml'])
    expectOwnerOnly(join(dir, secret));
});

test('init overwrites nothing, and rejects invalid options before it creates files', async () => {
  const dir = join(directory, 'taken');
  expect((await quoin(['init', '--dir', dir, '--hosts', '127.0.0.1'])).code).toBe(0);
  const before = readFileSync(join(dir, 'n1/node.pem'), 'utf8');
  const refused = await quoin(['init', '--dir', dir]);
  expectFailure(refused, 1, 'FOREIGN_DIRECTORY');
  expect(refused.err).toContain('move this one aside');
  expect(readFileSync(join(dir, 'n1/node.pem'), 'utf8')).toBe(before);
  expectFailure(await quoin(['init', '--dir', join(directory, 'x'), '--hosts', 'a:1']), 2, 'USAGE');
  expectFailure(await quoin(['init', '--dir', join(directory, 'x'), '--name', 'a b']), 1, 'CONFIG_INVALID');
  // Go's libraries read no certificate with such a name.
  for (const name of ['a..b', 'a.', 'a'.repeat(64)])
    expectFailure(await quoin(['init', '--dir', join(directory, 'x'), '--name', name]), 1, 'CONFIG_INVALID');
  expect(readdirSync(directory)).not.toContain('x');
});

test('init --shards configures each node with the name and ports from the shard file', async () => {
  const file = join(directory, 'shards.yaml');
  const dir = join(directory, 'shards');
  expectFailure(await quoin(['init', '--shards', file, '--dir', dir]), 1, 'CONFIG_INVALID');
  const shards = [{ name: 'shard0', address: 'db-1.example:8080', replicas: ['10.0.0.2:8080'] }];
  writeFileSync(file, formatShardFile(shards));
  const { out } = await quoin(['init', '--shards', file, '--dir', dir]);
  expect(out).toContain('rediss://admin@db-1.example:7080');
  expect(out).not.toContain('--token');
  for (const [id, host] of [
    ['shard0', 'db-1.example'],
    ['shard0-replica1', '10.0.0.2'],
  ] as const) {
    const { configuration } = loadConfiguration(join(dir, id, 'quoin.yaml'), []);
    expect(configuration).toMatchObject({
      node: { id },
      cluster: { shards },
      listen: { http: `${host}:8080` },
    });
    const { certificate } = readCredentials(configuration.security!.tls!, Date.now());
    expect(certificate.checkHost(host) ?? certificate.checkIP(host)).toBe(host);
  }
});

test('what it prints can be copied into a shell, wherever the files are', async () => {
  const dir = join(directory, 'two words');
  const { out } = await quoin(['init', '--dir', dir, '--hosts', '127.0.0.1']);
  expect(out).toContain(` QUOIN_CA='${join(dir, 'ca.crt')}'\n`);
  expect(out).toMatch(/quoin start --config '[^']*two words[\\/]n1[\\/]quoin.yaml'\n/);
});

test('init token creates a join token only in a directory with the certificate authority', async () => {
  const dir = join(directory, 'tokens');
  await quoin(['init', '--dir', dir, '--hosts', '127.0.0.1']);
  const { out } = await quoin(['init', 'token', '--dir', join(dir, 'n1'), '--valid-for', '1h']);
  expect(out).toMatch(/^[\w-]{64}\n$/);
  expectFailure(await quoin(['init', 'token', '--dir', directory]), 1, 'NOT_FOUND');
  writeFileSync(join(dir, 'n1/authority/ca.key'), 'damaged');
  expectFailure(await quoin(['init', 'token', '--dir', dir]), 1, 'CONFIG_INVALID');
});

test("init token needs no --dir in the first node's folder, and does not replace one that is given", async () => {
  const dir = join(directory, 'copied');
  await quoin(['init', '--dir', dir, '--hosts', '127.0.0.1']);
  const before = process.cwd();
  onTestFinished(() => process.chdir(before));
  process.chdir(join(dir, 'n1'));
  expect((await quoin(['init', 'token', '--node', 'n2'])).out).toMatch(/^[\w-]{64,}\n$/);
  expectFailure(await quoin(['init', 'token', '--dir', 'mistyped']), 1, 'NOT_FOUND');
});
