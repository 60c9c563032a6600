/** The example users from the help and the security page: each can do its work with the usual clients, and nothing more. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Cluster, Redis } from 'ioredis';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { runProcess } from '../../../bench/support/processes.js';
import { waitFor } from '../../../bench/support/wait.js';
import { connect } from '../../../src/client/index.js';
import { quoin } from '../../cli/memory-io.js';
import { Fleet, portOf, QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('curl', 'redis-cli');

const SECRET = 'secret';
const USERS = {
  app: ['~app:*'],
  writer: ['~app:*', '+@read', '+@write'],
  reports: ['+@read', '~*', 'bucket:sales'],
  nightly: ['+quoin.backup', '~*', 'bucket:sales'],
  clerk: ['+@read', '+@write', '~*', 'bucket:sales'],
} as const;
type User = keyof typeof USERS;

let fleet: Fleet;

const urlOf = (user: string, scheme = 'redis'): string => {
  const { resp, http } = fleet.nodes[0]!;
  return `${scheme}://${user}:${SECRET}@${scheme === 'http' ? http : resp}`;
};

/** What the command prints; it must succeed. */
async function done(user: string, ...words: readonly string[]): Promise<string> {
  const { code, out, err } = await quoin(words, { QUOIN_URL: urlOf(user) });
  if (code !== 0) expect.fail(`${words.join(' ')}: ${err}`);
  return out;
}

async function rejection(user: string, ...words: readonly string[]): Promise<string> {
  const { code, err } = await quoin(words, { QUOIN_URL: urlOf(user) });
  expect([code, err]).toEqual([1, expect.stringMatching(/^quoin: NOT_PERMITTED: /)]);
  return err;
}

async function redisCli(user: User, ...words: readonly string[]): Promise<string> {
  const login = ['-p', String(portOf(fleet.nodes[0]!.resp)), '--user', user, '--pass', SECRET];
  return (await runProcess('redis-cli', [...login, '--no-auth-warning', ...words])).trim();
}

/** Returns the replies that a plain client and a cluster client get. */
async function withIoredis(
  user: User,
  ask: (client: Redis | Cluster) => Promise<unknown>,
): Promise<unknown[]> {
  const [host = '', port] = fleet.nodes[0]!.resp.split(':');
  const login = { username: user, password: SECRET };
  const plain = new Redis({ host, port: Number(port), ...login });
  const cluster = new Cluster([{ host, port: Number(port) }], {
    redisOptions: { ...login, connectionName: 'cluster' },
  });
  try {
    return [await ask(plain), await ask(cluster)];
  } finally {
    plain.disconnect();
    cluster.disconnect();
  }
}

beforeAll(async () => {
  fleet = await Fleet.start({ nodes: 1 });
  const open = { QUOIN_URL: `redis://${fleet.nodes[0]!.resp}` };
  const set = async (name: string, ...rules: readonly string[]): Promise<void> => {
    const words = ['user', 'add', name, ...rules, '--password-file', '-'];
    expect((await quoin(words, open, Buffer.from(SECRET))).out).toBe(`added ${name}\n`);
  };
  expect((await quoin(['bucket', 'create', 'sales'], open)).code).toBe(0);
  for (const bucket of ['default', 'sales'])
    expect((await quoin(['put', 'app:1', `of ${bucket}`, '--bucket', bucket], open)).code).toBe(0);
  await set('admin', '--admin');
  for (const [name, rules] of Object.entries(USERS)) await set(name, ...rules);
  expect((await quoin(['user', 'remove', 'default'], open)).code).toBe(0);
});

afterAll(() => fleet.stop());

test.each([
  ['app', 'default'],
  ['writer', 'default'],
  ['reports', 'sales'],
  ['clerk', 'sales'],
] as const)('%s reads the keys of its bucket with every client', async (user, bucket) => {
  const value = `of ${bucket}`;
  expect(await withIoredis(user, (client) => client.get('app:1'))).toEqual([value, value]);
  expect(await redisCli(user, '-c', 'GET', 'app:1')).toBe(value);
  const number = (
    JSON.parse(await done(user, 'bucket', 'describe', bucket, '--json')) as { readonly id: number }
  ).id;
  expect(await redisCli(user, '-n', String(number), 'GET', 'app:1')).toBe(value);
  const client = connect({ nodes: [urlOf(user, 'http')] });
  onTestFinished(() => client.close());
  expect(await client.bucket(bucket).getText('app:1')).toBe(value);
  expect(await done(user, 'get', 'app:1', '--bucket', bucket)).toBe(`${value}\n`);
  expect(await done(user, 'scan', '--bucket', String(number))).toBe('app:1\n');
});

test('FLUSHALL and FLUSHDB are denied to users who may not write all affected keys', async () => {
  for (const user of ['app', 'writer', 'reports', 'clerk'] as const)
    expect(await redisCli(user, 'FLUSHALL')).toContain(`NOPERM User ${user} has no permissions`);
  expect(await redisCli('writer', 'FLUSHDB')).toContain("run the 'flushdb' command");
  expect(await done('admin', 'get', 'app:1')).toBe('of default\n');
  expect(await done('admin', 'get', 'app:1', '--bucket', 'sales')).toBe('of sales\n');
});

test('a user of one bucket backs it up, and another one restores it', async () => {
  const file = join(fleet.directory, 'sales.quoin');
  expect(await done('nightly', 'backup', file, '--bucket', 'sales')).toContain('1 key');
  expect(await rejection('nightly', 'backup', file)).toContain('all buckets; ACL SETUSER nightly allbuckets');
  expect(await rejection('nightly', 'backup', file, '--bucket', 'default')).toContain(
    'SETUSER nightly bucket:default',
  );
  expect(await rejection('clerk', 'backup', file, '--bucket', 'sales')).toContain(
    'SETUSER clerk +quoin.backup',
  );
  await done('clerk', 'put', 'app:1', 'changed', '--bucket', 'sales');
  expect(await done('clerk', 'restore', file, '--replace')).toContain('restored 1 key');
  expect(await done('reports', 'get', 'app:1', '--bucket', 'sales')).toBe('of sales\n');
});

test('the proxy forwards authenticated requests of any size to a node', async () => {
  const words = ['--listen', '127.0.0.1:0', '--nodes', fleet.nodes[0]!.http, '--user', 'admin', '--json'];
  const proxy = new QuoinProcess(['proxy', ...words], ['env', `QUOIN_PASSWORD=${SECRET}`]);
  onTestFinished(async () => {
    proxy.signal('SIGTERM');
    await proxy.end();
  });
  const line = await waitFor('the proxy', TIMEOUT_MS, () => /^\{.*\}$/m.exec(proxy.stdout)?.[0]);
  const { http } = JSON.parse(line) as { readonly http: string };
  const url = `http://${http}/v1/kv/default/app%3Alarge`;
  const file = join(fleet.directory, 'large');
  const value = randomBytes(3_000_000);
  writeFileSync(file, value);
  const curl = (...args: readonly string[]): Promise<string> =>
    runProcess('curl', ['-sL', '-u', `app:${SECRET}`, '-w', '%{http_code}', ...args, url]);
  // curl sends a body of this size when the node has asked for it.
  expect(await curl('-T', file, '-H', 'Expect: 100-continue')).toBe('204');
  expect(await curl('-T', file, '-u', `reports:${SECRET}`, '-o', '/dev/null')).toBe('403');
  const headers = { authorization: `Basic ${Buffer.from(`app:${SECRET}`).toString('base64')}` };
  const answer = await fetch(url, { headers });
  expect([answer.status, answer.redirected, answer.headers.get('etag')]).toEqual([
    200,
    false,
    expect.any(String),
  ]);
  expect(value.equals(Buffer.from(await answer.arrayBuffer()))).toBe(true);
  const head = await fetch(url, { headers, method: 'HEAD' });
  expect([head.status, head.headers.get('content-length')]).toEqual([200, String(value.length)]);
  expect(await curl('-X', 'DELETE')).toBe('204');
  expect((await fetch(url, { headers })).status).toBe(404);
  const client = connect({ nodes: [`http://app:${SECRET}@${http}`] });
  onTestFinished(() => client.close());
  expect(await client.bucket().getText('app:1')).toBe('of default');
  // Without a password they are redirected, as where there are no users.
  expect((await fetch(url, { redirect: 'manual' })).status).toBe(307);
  expect((await fetch(url, { headers: { authorization: 'Bearer app.wrong' } })).status).toBe(401);
});

test('a permission error names the ACL rule to grant, for every command and protocol', async () => {
  expect(await rejection('reports', 'user', 'list')).toContain('ACL SETUSER reports +acl|list');
  expect(await rejection('reports', 'put', 'a', 'b', '--bucket', 'sales')).toContain(
    'ACL SETUSER reports +set',
  );
  expect(await rejection('app', 'get', 'other')).toContain("the 'other' key; ACL SETUSER app ~PATTERN");
  // With the right that it names the command is carried out.
  const admin = new Redis(urlOf('admin'));
  onTestFinished(() => admin.disconnect());
  expect(await admin.call('ACL', 'SETUSER', 'reports', '+set')).toBe('OK');
  await done('reports', 'put', 'a', 'b', '--bucket', 'sales');
});
