/** Users on the command line, and in the clients of a cluster that has them. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { afterAll, afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { AccessControl } from '../../src/api/auth/access-control.js';
import { LocalLogin, readLocalAccess } from '../../src/api/auth/local-login.js';
import { digestPassword, verifyPassword } from '../../src/api/auth/passwords.js';
import { type HttpServer, startHttpServer } from '../../src/api/http/index.js';
import { type RunningRespServer, startRespServer } from '../../src/api/resp/server.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { splitAddress } from '../../src/base/network/address.js';
import { connect } from '../../src/client/index.js';
import { parseConfiguration } from '../../src/config/index.js';
import { FakeNode, setAddresses } from '../support/fakes/fake-node.js';
import { createTestDirectory } from '../support/test-directory.js';
import { ADMINISTRATOR, CLOSED_DEFAULT, useCheapHashes, userWith } from '../support/users.js';
import { expectFailure, quoin } from './memory-io.js';

afterAll(useCheapHashes());

let node: FakeNode;
let resp: RunningRespServer;
let http: HttpServer;
const ADMIN = { QUOIN_PASSWORD: 'root of all' };

beforeEach(async () => {
  node = new FakeNode();
  resp = await startRespServer({ node, address: '127.0.0.1:0' });
  http = await startHttpServer({ node, address: '127.0.0.1:0' });
  setAddresses([node], [resp.address], [http.address]);
});

afterEach(async () => {
  await Promise.all([resp.close(), http.close()]);
});

test('quoin user adds, lists and removes users, and never the last administrator', async () => {
  const url = `redis://${resp.address}`;
  const call = (...argv: string[]) => quoin(['user', ...argv], { QUOIN_URL: url });
  expectFailure(await call('remove', 'default'), 1, 'NOT_PERMITTED');
  const added = await quoin(
    ['user', 'add', 'boss', '--admin', '--password-file', '-'],
    { QUOIN_URL: url },
    Buffer.from('pw\n'),
  );
  expect([added.code, added.out]).toEqual([0, 'added boss\n']);
  expect(added.err).toMatch(/on loopback.*quoin user remove default/);
  expect((await call('add', 'boss')).err).toContain('--replace');
  expect((await call('add', 'app', '~app:*')).out).toMatch(/^added app\npassword: \w{48}\n$/);
  expect((await call('remove', 'default')).out).toBe('removed default\n');
  expectFailure(await call('list'), 1, 'NOT_AUTHENTICATED');
  const boss = { QUOIN_URL: `redis://boss:pw@${resp.address}` };
  const { out } = await quoin(['user', 'list'], boss);
  expect(out).toMatch(/^boss +password +~\* &\* \+@all$/m);
  expect(out).toMatch(/^default +off +resetchannels -@all$/m);
  expectFailure(await quoin(['user', 'remove', 'boss'], boss), 1, 'NOT_PERMITTED');
});

test.each([[[]], [['~app:*']]])(
  'a user added with the rules %j may run scripts, but not flush them',
  async (rules) => {
    await quoin(['user', 'add', 'app', ...rules], { QUOIN_URL: `redis://${resp.address}` });
    const admin = new Redis(`redis://${resp.address}`);
    onTestFinished(() => admin.disconnect());
    const check = (call: string) => admin.call('ACL', 'DRYRUN', 'app', ...call.split(' '));
    const scripts = ['EVAL', 'EVALSHA', 'EVAL_RO', 'EVALSHA_RO'].map((name) => `${name} x 1 app:k`);
    for (const call of [...scripts, 'SCRIPT LOAD x', 'SCRIPT EXISTS x', 'TIME', 'ROLE'])
      expect(await check(call)).toBe('OK');
    for (const call of ['SCRIPT FLUSH', 'SCRIPT KILL', 'FLUSHDB'])
      expect(await check(call)).toContain('no permissions');
  },
);

test('a configured user has the default rules of 0.5, which the nodes of a sharded store compare', () => {
  const { security } = parseConfiguration(
    'security: { users: [{ name: app, password: secret }] }',
    'quoin.yaml',
  );
  expect(security?.users?.[0]?.rules).toBe(
    '~* &* +@read +@write +@pubsub +@connection +@transaction +cluster -@dangerous +info',
  );
});

describe('a password from a file', () => {
  const add = (bytes: Buffer) =>
    quoin(
      ['user', 'add', 'file', '--admin', '--replace', '--password-file', '-'],
      { QUOIN_URL: `redis://${resp.address}` },
      bytes,
    );

  test.each([
    ['UTF-8', Buffer.from('grün 1')],
    ['UTF-8 with a mark and empty lines', Buffer.from('\uFEFFgrün 1\r\n\r\n')],
    ['UTF-16, as PowerShell writes it', Buffer.from('\uFEFFgrün 1\r\n', 'utf16le')],
    ['UTF-16 with the high byte first', Buffer.from('\uFEFFgrün 1\n', 'utf16le').swap16()],
  ])('is the one that was typed: %s', async (_, bytes) => {
    expect((await add(bytes)).code).toBe(0);
    const url = `redis://file:${encodeURIComponent('grün 1')}@${resp.address}`;
    expect((await quoin(['user', 'list', '--url', url])).code).toBe(0);
    const { out } = await quoin(['user', 'hash'], {}, bytes);
    expect(await verifyPassword(digestPassword('grün 1'), out.trim(), 'test')).toBe(true);
  });

  test.each([
    ['Windows-1252', Buffer.from('grün 1', 'latin1'), 'Save the file as UTF-8'],
    ['several lines', Buffer.from('secret\nother\n'), 'one line'],
    ['a blank at the end', Buffer.from('secret \r\n'), 'Remove the blank.'],
    ['colours', Buffer.from('\u001b[32msecret\u001b[0m'), 'plain text'],
    ['nothing', Buffer.from('\n'), 'empty'],
  ])('is refused when it could be another one: %s', async (_, bytes, reason) => {
    for (const outcome of [await add(bytes), await quoin(['user', 'hash'], {}, bytes)]) {
      expectFailure(outcome, 2, 'USAGE');
      expect(outcome.err).toContain(reason);
      expect(outcome.err).not.toContain('secret');
    }
    expect(node.store.users).toBeUndefined();
  });
});

test('a password that ends the host of its URL is named by its encoding, and never shown', async () => {
  const password = 'xyz/1?2#3,4';
  node.store.users = [CLOSED_DEFAULT, userWith('boss', password, '~* +@all')];
  const at = (text: string): string => `redis://boss:${text}@${resp.address}`;
  expect((await quoin(['user', 'list', '--url', at(encodeURIComponent(password))])).code).toBe(0);
  const wrong = ['34#56', '34?56', '34/56', 'xy#56', 'xy?56', 'xy/56', 'xy,56', password].map(at);
  for (const url of [...wrong, ...wrong.map((text) => text.replace('redis://', ''))])
    for (const argv of [
      ['user', 'list', '--url', url],
      ['bench', '--requests', '1', '--url', url],
    ]) {
      // The load generator does not log in, and takes the text after a comma for another address.
      if (argv[0] === 'bench' && url.includes(',')) continue;
      const outcome = await quoin(argv);
      expectFailure(outcome, 2, 'USAGE');
      expect(outcome.err).toContain('%23');
      expect(outcome.err).not.toMatch(/34|56|xy/);
    }
  const proxy = await quoin(['proxy', '--nodes', 'http://boss:34/56@127.0.0.1:1']);
  expectFailure(proxy, 2, 'USAGE');
  expect(proxy.err).toMatch(/^(?!.*(34|56)).*--user/);
});

test('a user who may read the directory of a running node administers its users', async () => {
  const directory = createTestDirectory();
  // An earlier version let this happen.
  node.store.users = [CLOSED_DEFAULT];
  const login = new LocalLogin(directory);
  const server = await startRespServer({
    ...{ node, address: '127.0.0.1:0' },
    access: new AccessControl(() => node.status.users(), { localLogin: login }),
  });
  onTestFinished(() => server.close());
  const call = (...argv: string[]) => quoin(['user', ...argv, '--data-dir', directory]);
  expectFailure(await call('list'), 1, 'UNREACHABLE');
  login.open(server.address, false, SILENT_LOGGER);
  expect(statSync(join(directory, 'local-login.json')).mode & 0o777).toBe(0o600);
  const { out } = await call('add', 'boss', '--admin', '--json');
  const { password } = JSON.parse(out) as { readonly password: string };
  expect((await call('list')).out).toMatch(/^boss +password/m);
  const url = `redis://boss:${password}@${server.address}`;
  expect((await quoin(['user', 'list', '--url', url])).code).toBe(0);
  // The login that it left behind is not valid at another node.
  new LocalLogin(directory).open(server.address, false, SILENT_LOGGER);
  expectFailure(await call('list'), 1, 'UNREACHABLE');
  login.close();
  expect(readdirSync(directory)).toEqual([]);
});

test('the login in a data directory is good on the same machine alone', () => {
  const directory = createTestDirectory();
  const login = new LocalLogin(directory);
  login.open('0.0.0.0:7001', true, SILENT_LOGGER);
  const { address, password } = readLocalAccess(directory);
  expect(address).toBe('127.0.0.1:7001');
  const admits = (from: string, text = password): boolean => login.admits(text, from);
  expect([admits('127.0.0.1:5'), admits('[::ffff:127.0.0.1]:5'), admits('[::1]:5')]).toEqual([
    true,
    true,
    true,
  ]);
  expect([admits('192.0.2.1:5'), admits('127.0.0.1:5', ''), admits('127.0.0.1:5', 'ab'.repeat(32))]).toEqual([
    false,
    false,
    false,
  ]);
});

describe('where all clients must log in', () => {
  beforeEach(() => {
    node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT, userWith('app', 'secret', '~app:* +@read +@write')];
  });

  test('commands take the user from the URL, or from --user and QUOIN_PASSWORD', async () => {
    const url = ['--url', `redis://${resp.address}`];
    expectFailure(await quoin(['get', 'app:1', ...url]), 1, 'NOT_AUTHENTICATED');
    expectFailure(
      await quoin(['get', 'a', '--url', `redis://app:wrong@${resp.address}`]),
      1,
      'NOT_AUTHENTICATED',
    );
    expect((await quoin(['put', 'app:1', 'v', '--url', `redis://app:secret@${resp.address}`])).code).toBe(0);
    expectFailure(
      await quoin(['put', 'b', 'v', '--url', `redis://app:secret@${resp.address}`]),
      1,
      'NOT_PERMITTED',
    );
    expect((await quoin(['get', 'app:1', '--user', 'admin', ...url], ADMIN)).out).toBe('v\n');
    // A shell with the administrator's credentials can still send requests as another user.
    expect((await quoin(['get', 'app:1', '--url', `redis://app:secret@${resp.address}`], ADMIN)).out).toBe(
      'v\n',
    );
    expect((await quoin(['bucket', 'create', 'b', '--user', 'admin', ...url], ADMIN)).code).toBe(0);
    expect((await quoin(['cluster', 'status', '--user', 'admin', ...url], ADMIN)).out).toContain('n1');
  });

  test('every user finds the HTTP port, wherever it is', async () => {
    const call = (...argv: string[]) => quoin([...argv, '--url', `redis://app:secret@${resp.address}`]);
    expect((await call('bucket', 'list')).out).toMatch(/^default +raft/m);
    expect((await call('cluster', 'status')).out).toContain(http.address);
    expectFailure(await call('backup', '-'), 1, 'NOT_PERMITTED');
  });

  test.each([
    ['a wrong password', 'redis://app:wrong@', 1, 'NOT_AUTHENTICATED'],
    ['a missing right', 'redis://app:secret@', 1, 'NOT_PERMITTED'],
    ['a wrong URL', 'ftp://', 2, 'USAGE'],
  ] as const)('quoin archive ends at %s', async (_, start, exitCode, code) => {
    const folder = createTestDirectory();
    expectFailure(await quoin(['archive', folder, '--url', `${start}${resp.address}`]), exitCode, code);
    expect(readdirSync(folder)).toEqual([]);
  });

  test('a node that does not know its users yet calls no password wrong', async () => {
    node.phase = { phase: 'starting', reason: 'waiting for the other nodes' };
    node.firstUsers = 'unknown';
    const url = `redis://admin:root%20of%20all@${resp.address}`;
    const early = await quoin(['user', 'list', '--url', url, '--timeout', '1s']);
    expect(early.code).toBe(1);
    // The password may be right.
    expect(early.err).not.toContain('NOT_AUTHENTICATED');
    node.phase = { phase: 'serving', reason: '' };
    expect((await quoin(['user', 'list', '--url', url])).out).toMatch(/^admin +password/m);
  });

  test('quoin/client logs in as the user of a Redis address, whose password may stand beside it', async () => {
    const { address } = resp;
    for (const options of [
      { nodes: [`redis://app:secret@${address}`] },
      { nodes: [`redis://app@${address}`], password: 'secret' },
    ]) {
      const client = connect(options);
      onTestFinished(() => client.close());
      expect(await client.bucket().set('app:1', 'value')).toBeGreaterThan(0);
      await expect(client.bucket().get('other')).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
    }
  });

  test('quoin/client, ioredis and node-redis log in as they do with Redis', async () => {
    const client = connect({ nodes: [`http://app:secret@${http.address}`] });
    const { host, port } = splitAddress(resp.address);
    const ioredis = new Redis({ host, port, username: 'app', password: 'secret' });
    const redis = createClient({ url: `redis://app:secret@${resp.address}` });
    try {
      await client.bucket().set('app:1', 'value');
      // Over HTTP at first, then over the Redis protocol.
      for (let calls = 0; node.requests.every(({ definition }) => definition.name !== 'get'); calls++) {
        node.recording = true;
        expect(await client.bucket().getText('app:1')).toBe('value');
        expect(calls).toBeLessThan(10_000);
      }
      await expect(client.bucket().get('other')).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
      expect(await ioredis.get('app:1')).toBe('value');
      await expect(ioredis.get('other')).rejects.toThrow('NOPERM');
      await redis.connect();
      expect(await redis.get('app:1')).toBe('value');
    } finally {
      client.close();
      ioredis.disconnect();
      redis.destroy();
    }
  });
});
