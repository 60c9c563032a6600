/** Rights over HTTP: users, and web pages that make their users' browsers send requests. */
import { once } from 'node:events';
import { Agent, request as httpRequest } from 'node:http';
import { connect } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { UserDescription } from '../../../src/access/user.js';
import { ConnectionLimiter } from '../../../src/api/connection-limiter.js';
import { startHttpServer } from '../../../src/api/http/index.js';
import { ROUTES } from '../../../src/api/http/routes/index.js';
import { FakeNode } from '../../support/fakes/fake-node.js';
import { ADMINISTRATOR, CLOSED_DEFAULT, userWith } from '../../support/users.js';

const KEY = '/v1/kv/default/app:1';

interface Answer {
  readonly status: number;
  readonly code: unknown;
  readonly headers: Readonly<Record<string, unknown>>;
}

type Ask = (
  method: string,
  path: string,
  headers?: Record<string, string>,
  body?: string,
  agent?: Agent,
) => Promise<Answer>;

async function open(
  users?: readonly UserDescription[],
  origins: readonly string[] = [],
  connectionLimiter?: ConnectionLimiter,
  node = new FakeNode(),
): Promise<Ask> {
  node.store.users = users;
  const server = await startHttpServer({
    node,
    address: '127.0.0.1:0',
    connectionLimiter,
    origins: { origins, hosts: ['db.example.com'] },
  });
  onTestFinished(() => server.close());
  const [host, port] = server.address.split(':');
  return (method, path, headers = {}, body = '', agent) =>
    new Promise((resolve, reject) => {
      const sent = httpRequest({ host, port, method, path, headers, agent: agent ?? false }, (response) => {
        const chunks: Buffer[] = [];
        response.on('data', (chunk: Buffer) => chunks.push(chunk));
        response.on('end', () => {
          const text = Buffer.concat(chunks).toString();
          const json = text.startsWith('{') ? (JSON.parse(text) as Record<string, unknown>) : {};
          resolve({ status: response.statusCode ?? 0, code: json.code, headers: response.headers });
        });
      });
      sent.on('error', reject);
      sent.end(body);
    });
}

const basic = (name: string, password: string) => ({
  authorization: `Basic ${Buffer.from(`${name}:${password}`).toString('base64')}`,
});

test('a node that does not know its users yet answers only health probes', async () => {
  const node = new FakeNode();
  node.phase = { phase: 'starting', reason: 'waiting for the other nodes' };
  node.firstUsers = 'unknown';
  const ask = await open([ADMINISTRATOR, CLOSED_DEFAULT], [], undefined, node);
  const waiting = { status: 503, code: 'STARTING' };
  for (const headers of [{}, basic('default', ''), basic('admin', 'root of all')]) {
    expect(await ask('GET', KEY, headers)).toMatchObject(waiting);
    expect(await ask('GET', '/v1/nodes', headers)).toMatchObject(waiting);
    expect(await ask('DELETE', '/v1/nodes/n1', headers)).toMatchObject(waiting);
  }
  expect((await ask('GET', '/healthz')).status).toBe(200);
  expect(await ask('GET', '/readyz')).toMatchObject(waiting);
  node.phase = { phase: 'serving', reason: '' };
  expect((await ask('GET', KEY)).status).toBe(401);
  expect((await ask('GET', KEY, basic('admin', 'root of all'))).status).toBe(404);
});

test('a node that does not know its users yet serves only quoin_ready and its reason, without a login', async () => {
  const node = new FakeNode();
  node.phase = { phase: 'starting', reason: 'n1 has an "empty" directory' };
  node.firstUsers = 'unknown';
  node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT];
  const server = await startHttpServer({ node, address: '127.0.0.1:0' });
  onTestFinished(() => server.close());
  const scrape = (headers = {}) => fetch(`http://${server.address}/metrics`, { headers });
  for (const headers of [{}, basic('prometheus', 'unknown')])
    expect((await (await scrape(headers)).text()).match(/^[^#\n].*/gm)).toEqual([
      'quoin_ready{reason="n1 has an \\"empty\\" directory",node="n1"} 0',
    ]);
  node.phase = { phase: 'serving', reason: '' };
  expect((await scrape()).status).toBe(401);
});

describe('a cluster with users', () => {
  const USERS = [
    ADMINISTRATOR,
    CLOSED_DEFAULT,
    userWith('reader', 'reads', '~app:* +@read'),
    userWith('guest', 'pass', '~* +@all bucket:shop'),
    userWith('copier', 'copies', '~app:* +quoin.backup'),
  ];

  test('serves clients with a password or token, and health probes', async () => {
    const ask = await open(USERS);
    const refused = await ask('GET', KEY);
    expect([refused.status, refused.code]).toEqual([401, 'NOT_AUTHENTICATED']);
    expect(refused.headers['www-authenticate']).toMatch(/^Basic realm="quoin"/);
    expect((await ask('GET', KEY, basic('admin', 'wrong'))).status).toBe(401);
    expect((await ask('GET', KEY, basic('nobody', 'root of all'))).status).toBe(401);
    expect((await ask('GET', KEY, { authorization: 'Digest x' })).status).toBe(401);
    expect((await ask('PUT', KEY, basic('admin', 'root of all'), 'v')).status).toBe(204);
    expect((await ask('GET', KEY, { authorization: 'Bearer reader.reads' })).status).toBe(200);
    expect((await ask('GET', '/healthz')).status).toBe(200);
    expect((await ask('GET', '/readyz')).status).toBe(200);
    expect((await ask('GET', '/metrics')).status).toBe(401);
  });

  test('gives each user no more than its rights', async () => {
    const ask = await open(USERS);
    const reader = basic('reader', 'reads');
    const post = (op: string) =>
      ask('POST', '/v1/kv/default', reader, JSON.stringify([{ op, key: 'app:1' }]));
    const outcomes = await Promise.all([
      ask('GET', KEY, reader),
      ask('GET', '/v1/kv/default/other', reader),
      ask('GET', '/get?key=other', reader),
      ask('GET', '/put?key=app:1&value=1', reader),
      ask('PUT', KEY, reader, 'v'),
      post('get'),
      post('delete'),
      ask('GET', '/v1/kv/default', reader),
      ask('GET', '/v1/cluster', reader),
      ask('GET', '/v1/backup', reader),
      ask('DELETE', '/v1/buckets/default', reader),
      ask('GET', KEY, basic('guest', 'pass')),
      ask('GET', '/v1/backup', basic('copier', 'copies')),
      ask('GET', '/get-next-replication-key', basic('copier', 'copies')),
    ]);
    expect(outcomes.map(({ status }) => status)).toEqual([
      ...[404, 403, 403, 403, 403, 200, 403, 200, 200, 403, 403, 403, 403, 403],
    ]);
    expect(outcomes[1]?.code).toBe('NOT_PERMITTED');
  });

  test('rejects a listing of entries that the user may not read', async () => {
    const ask = await open(USERS);
    for (const key of ['app:1', 'secret'])
      await ask('PUT', `/v1/kv/default/${key}`, basic('admin', 'root of all'), 'v');
    const reader = basic('reader', 'reads');
    expect((await ask('GET', '/v1/entries/default?prefix=app:', reader)).status).toBe(200);
    expect((await ask('GET', '/v1/entries/default?keysOnly=true', reader)).status).toBe(200);
    expect(await ask('GET', '/v1/entries/default?prefix=secret', reader)).toMatchObject({
      status: 403,
      code: 'NOT_PERMITTED',
    });
    expect((await ask('GET', '/v1/entries/default', basic('admin', 'root of all'))).status).toBe(200);
  });

  test('accepts long headers from an address only after a login from it', async () => {
    const ask = await open(USERS);
    const long = `/v1/kv/default/${'k'.repeat(20_000)}`;
    const admin = basic('admin', 'root of all');
    const refused = await ask('GET', long, admin);
    expect([refused.status, refused.code]).toEqual([431, 'REQUEST_TOO_LARGE']);
    expect((await ask('GET', KEY, admin)).status).toBe(404);
    expect((await ask('PUT', long, admin, 'v')).status).toBe(204);
  });

  test('has no more connections of one user than the limit, whatever the protocol', async () => {
    const places = new ConnectionLimiter({ maxConnectionsPerUser: 1 });
    const ask = await open(USERS, [], places);
    const admin = basic('admin', 'root of all');
    const agent = new Agent({ keepAlive: true });
    onTestFinished(() => agent.destroy());
    expect((await ask('GET', KEY, admin, '', agent)).status).toBe(404);
    expect((await ask('GET', KEY, admin, '', agent)).status).toBe(404);
    const second = await ask('GET', KEY, admin);
    expect([second.status, second.code]).toEqual([503, 'OVERLOADED']);
    expect((await ask('GET', KEY, basic('reader', 'reads'))).status).toBe(404);
    agent.destroy();
    while ((await ask('GET', KEY, admin)).status === 503);
  });

  test('closes idle connections after idleTimeoutMs', async () => {
    const server = await startHttpServer({
      node: new FakeNode(),
      address: '127.0.0.1:0',
      limits: { idleTimeoutMs: 20 },
    });
    onTestFinished(() => server.close());
    const socket = connect(Number(server.address.split(':')[1]), '127.0.0.1');
    socket.write('GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n');
    socket.resume();
    await once(socket, 'end');
    socket.destroy();
  });

  test('ends a backup that goes on when its user is removed', async () => {
    const node = new FakeNode();
    node.store.users = USERS;
    let goOn = (): void => undefined;
    const isRemoved = new Promise<void>((resolve) => {
      goOn = resolve;
    });
    node.admin.backups.make = async function* () {
      yield Buffer.from('before');
      await isRemoved;
      yield Buffer.from('after');
    };
    const server = await startHttpServer({ node, address: '127.0.0.1:0' });
    onTestFinished(() => server.close());
    const headers = basic('admin', 'root of all');
    const { body } = await fetch(`http://${server.address}/v1/backup?every=1s`, { headers });
    const reader = body!.getReader();
    expect(Buffer.from((await reader.read()).value).toString()).toBe('before');
    node.store.users = [CLOSED_DEFAULT];
    goOn();
    await expect(reader.read()).rejects.toThrow();
  });

  test('requires a login on every route that is not public', async () => {
    const ask = await open(USERS);
    for (const { method, path, needs } of Object.values(ROUTES)) {
      const { status } = await ask(method, path.replaceAll(/:\w+/g, 'x'));
      expect([method, path, status === 401]).toEqual([method, path, needs !== 'anybody']);
    }
  });
});

describe('a request that changes something', () => {
  const PUT = '/put?key=k&value=v';

  test('is refused when a browser marks it as that of another site', async () => {
    const ask = await open();
    const site = (value: string) => ({ 'sec-fetch-site': value });
    for (const [method, path, headers] of [
      ['GET', PUT, site('cross-site')],
      ['GET', PUT, site('same-site')],
      ['GET', PUT, { origin: 'https://evil.example' }],
      ['GET', PUT, { referer: 'http://evil.example/page' }],
      ['GET', '/get-next-replication-key', site('cross-site')],
      ['GET', '/delete-next-replication-key?key=k&value=v', site('cross-site')],
      ['PUT', KEY, { origin: 'null' }],
      ['POST', '/v1/kv/default', { origin: 'http://127.0.0.1:3000' }],
      ['DELETE', '/v1/buckets/default', site('cross-site')],
      ['POST', '/v1/cluster/rebalance/pause', site('cross-site')],
    ] as const) {
      const answer = await ask(method, path, headers);
      expect([method, path, headers, answer.status, answer.code]).toEqual([
        ...[method, path, headers, 403, 'CROSS_ORIGIN'],
      ]);
    }
    expect((await ask('GET', KEY, site('cross-site'))).status).toBe(404);
  });

  test('is carried out for programs, proxies, typed addresses and pages of the node itself', async () => {
    const ask = await open();
    const browser = { 'user-agent': 'Mozilla/5.0', 'accept-language': 'en' };
    for (const headers of [
      {},
      { host: 'quoin.example.com' },
      { ...browser, 'sec-fetch-site': 'none' },
      { ...browser, host: 'localhost:8001', 'sec-fetch-site': 'none' },
      { ...browser, host: 'node-1:8001' },
      { ...browser, host: 'quoin.default.svc.cluster.local' },
      { ...browser, host: 'db.example.com', origin: 'https://db.example.com' },
      { ...browser, host: '127.0.0.1:8001', origin: 'http://127.0.0.1:8001' },
      { host: '127.0.0.1:8001', 'x-forwarded-host': 'console.lan', origin: 'http://console.lan' },
      { ...browser, origin: 'https://db.example.com', 'sec-fetch-site': 'same-origin' },
    ])
      expect([headers, (await ask('GET', PUT, headers)).status]).toEqual([headers, 200]);
  });
});

test('a page that uses DNS rebinding can neither read nor write keys', async () => {
  const page = { host: 'evil.example:8001', 'user-agent': 'Mozilla/5.0' };
  const ask = await open();
  expect((await ask('GET', KEY, page)).code).toBe('CROSS_ORIGIN');
  expect((await ask('PUT', KEY, { ...page, origin: 'http://evil.example:8001' })).code).toBe('CROSS_ORIGIN');
  expect((await ask('GET', '/healthz', page)).status).toBe(200);
});

test('pages of other origins can read answers only where their origin is configured', async () => {
  const ask = await open(undefined, ['https://console.example']);
  const preflight = { 'access-control-request-method': 'PUT', 'access-control-request-headers': 'If-Match' };
  const theirs = { origin: 'https://console.example' };
  const allowed = await ask('OPTIONS', KEY, { ...theirs, ...preflight });
  expect([allowed.status, allowed.headers['access-control-allow-headers']]).toEqual([204, 'if-match']);
  const put = await ask('PUT', KEY, { ...theirs, 'sec-fetch-site': 'cross-site' }, 'v');
  expect([put.status, put.headers['access-control-allow-origin']]).toEqual([204, 'https://console.example']);
  const other = await ask('OPTIONS', KEY, { origin: 'https://evil.example', ...preflight });
  expect([other.status, other.headers['access-control-allow-origin']]).toEqual([405, undefined]);
});
