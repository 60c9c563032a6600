/**
 * A second machine tries each port that a node and the tools open: without a login, with a wrong one and as a narrow user. It also
 * tries to join. The tests share one site and run in order: its stores have no users at first.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { QUOIN } from '../../../bench/support/checkout.js';
import type { RunningProcess } from '../../../bench/support/processes.js';
import { SCHEMA_FILES, serviceDefinition } from '../../../src/api/grpc/schema.js';
import { ROUTES } from '../../../src/api/http/routes/index.js';
import { createCommandTable } from '../../../src/api/resp/commands/index.js';
import { LIMITS } from '../../../src/base/limits.js';
import {
  type Answer,
  KNOWN_METHODS,
  KNOWN_ROUTES,
  PEER_METHOD,
  TARGET_KEY,
} from '../../support/access/known-routes.js';
import { type HttpCall, type Login, Visitor } from '../../support/access/visitor.js';
import { TestAuthority } from '../../support/certificates.js';
import { APPLICATION_HOST, DEADLINE_MS, POLL_MS, SERVERS, Site } from '../../support/failover/site.js';
import { requireTools } from '../../support/tools.js';

requireTools('iproute2', 'namespaces', 'util-linux');

const [SERVER, ...OUTSIDERS] = SERVERS;
const at = (port: number): string => `${SERVER}:${port}`;
/** The exposed node has the first five. The tools lead to a second node, which listens on loopback. */
const OPEN_PORTS = {
  resp: at(7001),
  http: at(8001),
  grpc: at(9001),
  sentinel: at(26_379),
  slack: at(3001),
  proxy: at(8000),
  faults: at(7201),
  supervisor: at(9500),
};
const LOOPBACK_PORTS = {
  resp: '127.0.0.1:7101',
  http: '127.0.0.1:8101',
  grpc: '127.0.0.1:9101',
  dashboard: '127.0.0.1:8080',
};
const { resp: RESP, http: HTTP, grpc: GRPC } = OPEN_PORTS;
const LOCAL_RESP = '127.0.0.1:7001';
const RESP_PORTS = [RESP, OPEN_PORTS.faults];
const HTTP_PORTS = [HTTP, OPEN_PORTS.proxy, ...RESP_PORTS];
const SUPERVISOR = 'quoin.v1.Supervisor';
const SECRET = 'the-secret-of-the-access-drill';
const ADMIN = 'admin:winter-garden';
const ALICE = 'alice:summer-house';
const ALICE_RULES = '~alice:* &* +@all -@admin -@dangerous +info +keys +slowlog|get';
const GET = `GET ${TARGET_KEY}`;
const GET_CALL = { path: `/v1/kv/default/${TARGET_KEY}` };
const VALUE = '"hidden-value"';
const PROTECTED = /protected mode.*security\.trustedNetwork/;
const DENIED = /NOPERM|NOT_PERMITTED|PERMISSION_DENIED/;

const authority = new TestAuthority();
let site: Site;
let node: RunningProcess;
let remote: Visitor;
let local: Visitor;

const toPath = (name: string): string => join(site.directory.path, name);
const quoin = (words: string): Promise<string> =>
  site.run(SERVER, process.execPath, QUOIN, ...words.split(' '));
const listMethods = (service: string): string[] =>
  Object.keys(serviceDefinition(service)).map((method) => `${service}/${method}`);

async function startTool(words: string): Promise<RunningProcess> {
  const running = await site.start(SERVER, process.execPath, QUOIN, ...words.split(' '));
  await running.line((line) => / ready: |^dashboard: /.test(line), DEADLINE_MS);
  return running;
}

function configure(id: string, sections: object): string {
  return site.writeFile(`${id}.yaml`, [JSON.stringify({ node: { id, dataDir: toPath(id) }, ...sections })]);
}

async function runOnBothStores(login: Login, ...commands: readonly string[]): Promise<void> {
  for (const address of [LOCAL_RESP, LOOPBACK_PORTS.resp])
    expect((await local.resp(address, login, ...commands)).join()).not.toContain('"message"');
}

function toCall(id: string): HttpCall {
  const { method, path } = ROUTES[id]!;
  const [, query = '', body] = KNOWN_ROUTES[id]!;
  const filled = path
    .replace(/:(bucket|name)/, 'default')
    .replace(/:(id|group)/, '1')
    .replace(':key', TARGET_KEY);
  return { method, path: query === '' ? filled : `${filled}?${query}`, body };
}

/** The proxy answers these itself, with nothing but addresses and counts. */
const isProxyRoute = (address: string, id: string): boolean =>
  address === OPEN_PORTS.proxy && /^get(Coordinator|Metrics|Health|Readiness)$/.test(id);

/** Sends every known request, and checks each response. */
async function tryAllRoutes(
  login: Login,
  check: (answer: Answer, response: string, name: string) => void,
): Promise<void> {
  const judge = (answer: Answer, response: string, name: string): void => {
    expect.soft(response, name).not.toMatch(/hidden[-@]/);
    check(answer, response, name);
  };
  for (const address of HTTP_PORTS)
    for (const [id, [answer]] of Object.entries(KNOWN_ROUTES)) {
      const response = await remote.http(address, login, toCall(id));
      const needsLogin = answer === 'open' && RESP_PORTS.includes(address);
      judge(
        isProxyRoute(address, id) ? 'open' : needsLogin ? 'filtered' : answer,
        response,
        `${id} at ${address}`,
      );
    }
  for (const [name, [answer, message = {}]] of Object.entries(KNOWN_METHODS))
    judge(answer, await remote.grpc(GRPC, login, name, { message, isEndless: answer === 'open' }), name);
}

/** Expects that only open routes answer, and that all else is rejected for this reason. */
async function expectLockedOut(login: Login, reason: RegExp): Promise<void> {
  await tryAllRoutes(login, (answer, response, name) => {
    expect.soft(response, name).toMatch(answer === 'open' ? /^(200|OK) / : /^(401|UNAUTHENTICATED) /);
    if (answer !== 'open') expect.soft(response, name).toMatch(reason);
  });
  const commands = createCommandTable()
    .entries.filter(({ name }) => !/^(auth|hello|quit|reset)$/.test(name))
    .filter(({ minArgs }) => minArgs < LIMITS.maxUnauthenticatedArguments)
    .map(({ name, minArgs }) => `${name}${` ${TARGET_KEY}`.repeat(minArgs)}`);
  for (const address of RESP_PORTS) {
    const [, ...replies] = await remote.resp(address, login, 'RESET', 'HELLO 3', ...commands);
    expect(replies.filter((reply) => !reply.includes('NOAUTH'))).toEqual([]);
    expect((await remote.resp(address, login, GET))[0]).toContain('NOAUTH');
  }
  expect((await remote.resp(OPEN_PORTS.sentinel, login, 'SENTINEL MASTERS'))[0]).toContain('NOAUTH');
}

beforeAll(async () => {
  site = await Site.open();
  const exposed = configure('n1', {
    // IPv4 clients arrive at the Redis port with mapped addresses.
    listen: { resp: '[::]:7001', http: '0.0.0.0:8001', grpc: '0.0.0.0:9001', sentinel: '0.0.0.0:26379' },
    advertise: SERVER,
    cluster: { secret: SECRET },
    slack: { listen: '0.0.0.0:3001', signingSecret: 'signing-secret' },
  });
  const { dashboard: _, ...listen } = LOOPBACK_PORTS;
  const users = [
    { name: 'default', rules: '+@all' },
    { name: 'alice', password: 'summer-house', rules: ALICE_RULES },
  ];
  const supervisor = configure('supervisor', { security: { users, tls: authority.files('supervisor') } });
  node = await startTool(`start --config ${exposed}`);
  await startTool(`start --config ${configure('inner', { listen })}`);
  await Promise.all([
    startTool(`proxy --listen 0.0.0.0:8000 --nodes ${listen.http}`),
    startTool(`faults --listen 0.0.0.0:7201 --to ${listen.resp}`),
    startTool(`dashboard --url ${LOCAL_RESP} --port 8080`),
    startTool(`supervisor --listen 0.0.0.0:9500 --dir ${toPath('supervised')} --config ${supervisor}`),
  ]);
  remote = await Visitor.start(site, APPLICATION_HOST, Object.values(OPEN_PORTS));
  local = await Visitor.start(site, SERVER, [
    LOCAL_RESP,
    '127.8.9.10:7001',
    '[::1]:7001',
    '127.0.0.1:8001',
    '127.0.0.1:9001',
    '127.0.0.1:9500',
    '127.0.0.1:7201',
    LOOPBACK_PORTS.resp,
    RESP,
  ]);
  await runOnBothStores(
    undefined,
    'CONFIG SET slowlog-log-slower-than 0',
    `SET ${TARGET_KEY} hidden-value`,
    'SET alice:own own-value',
    'SET bob:hidden@example.com hidden-value',
    'XADD queue:hidden-queue:ready * job 1',
    ...Array.from({ length: 100 }, () => 'GET bob:hidden@example.com'),
  );
}, DEADLINE_MS);

afterAll(async () => {
  await site.close();
  authority.remove();
});

test('the drill knows every port, route and method', async () => {
  const listeners = (await site.run(SERVER, 'ss', '-Hlntu')).split('\n').map((line) => line.split(/\s+/)[4]!);
  expect(listeners.map((address) => address.replace(/^(\*|0\.0\.0\.0|\[::\])/, SERVER)).sort()).toEqual(
    [...Object.values(OPEN_PORTS), ...Object.values(LOOPBACK_PORTS)].sort(),
  );
  expect(Object.keys(KNOWN_ROUTES).sort()).toEqual(Object.keys(ROUTES).sort());
  expect([...Object.keys(KNOWN_METHODS), PEER_METHOD].sort()).toEqual(
    SCHEMA_FILES.flatMap(({ services }) => services.flatMap(listMethods)).sort(),
  );
});

test("Slack's port rejects a command without a signature", async () => {
  const call = { method: 'POST', path: '/slack/events', body: { command: '/quoin', text: GET } };
  expect(await remote.http(OPEN_PORTS.slack, undefined, call)).toBe('401 ');
});

test('the supervisor serves its user without a password only on loopback, and no narrow user', async () => {
  const ca = readFileSync(authority.ca);
  for (const name of listMethods(SUPERVISOR)) {
    const call = (login: Login) => remote.grpc(OPEN_PORTS.supervisor, login, name, { ca });
    expect(await call(undefined)).toMatch(PROTECTED);
    expect(await call('default:anything')).toMatch(PROTECTED);
    expect(await call(ALICE)).toMatch(DENIED);
  }
  expect(await remote.grpc(OPEN_PORTS.supervisor, 'alice:wrong', `${SUPERVISOR}/List`, { ca })).toMatch(
    /^UNAUTHENTICATED/,
  );
  expect(await local.grpc('127.0.0.1:9500', undefined, `${SUPERVISOR}/List`, { ca })).toMatch(/^OK/);
});

describe('a store without users', () => {
  test.each([undefined, 'default:anything', 'nobody:anything'])(
    'refuses another machine with the login %s, and says what to do',
    async (login) => {
      await expectLockedOut(login, PROTECTED);
      const replies = await remote.resp(RESP, login, GET, 'AUTH anything', 'HELLO 3 AUTH default anything');
      for (const reply of replies) expect(reply).toMatch(PROTECTED);
    },
  );

  test('answers the probe of another machine without the details', async () => {
    const call = { path: '/readyz?verbose' };
    for (const login of [undefined, 'default:anything'])
      expect(await remote.http(HTTP, login, call)).toBe('200 {"ready":true,"node":"n1"}');
    expect(await local.http('127.0.0.1:8001', undefined, call)).toContain('warnings');
  });

  test('serves every loopback address, but not the network address of its own machine', async () => {
    for (const address of [LOCAL_RESP, '127.8.9.10:7001', '[::1]:7001', '127.0.0.1:7201'])
      expect(await local.resp(address, undefined, GET)).toEqual([VALUE]);
    expect(await local.http('127.0.0.1:8001', undefined, GET_CALL)).toBe('200 hidden-value');
    expect(await local.grpc('127.0.0.1:9001', undefined, 'quoin.v1.KV/Scan')).toContain('hidden@');
    expect((await local.resp(RESP, undefined, GET))[0]).toMatch(PROTECTED);
  });

  test('serves the tools on its machine, although it advertises its network address', async () => {
    expect(await quoin(`get ${TARGET_KEY}`)).toBe('hidden-value');
    expect(await quoin('cluster status')).toContain('are refused without a password');
    expect(await quoin(`backup ${toPath('backup')}`)).toContain('4 keys');
  });
});

describe('a store with users', () => {
  beforeAll(() =>
    runOnBothStores(
      undefined,
      'ACL SETUSER admin on >winter-garden ~* &* +@all',
      `ACL SETUSER alice on >summer-house ${ALICE_RULES}`,
      'ACL SETUSER reader on nopass ~* &* +@all',
    ),
  );

  test.each([undefined, 'reader:anything'])(
    'refuses another machine whose user has no password, with the login %s',
    (login) => expectLockedOut(login, PROTECTED),
  );

  test('refuses a wrong password, and the local login, from another machine', async () => {
    const { password } = JSON.parse(readFileSync(toPath('inner/local-login.json'), 'utf8')) as {
      password: string;
    };
    // Each failure after the fifth is delayed, so each port gets one request, and all are sent at once.
    const login = 'admin:wrong';
    const responses = await Promise.all([
      remote.http(OPEN_PORTS.proxy, `local-administrator:${password}`, GET_CALL),
      ...HTTP_PORTS.map((address) => remote.http(address, login, GET_CALL)),
      ...[...RESP_PORTS, OPEN_PORTS.sentinel].map(async (address) =>
        (await remote.resp(address, login, 'PING')).join(),
      ),
      remote.grpc(GRPC, login, 'quoin.v1.KV/Scan'),
    ]);
    for (const response of responses) expect(response).toMatch(/^401 |^UNAUTHENTICATED |NOAUTH/);
  });

  test('shows a narrow user neither the keys of others nor their names', async () => {
    await tryAllRoutes(ALICE, (answer, response, name) => {
      if (answer === 'denied') expect.soft(response, name).toMatch(DENIED);
      else expect.soft(response, name).toMatch(/^(20\d|OK) |it has no shards/);
    });
    const listings = [
      'KEYS *',
      'SCAN 0 COUNT 1000',
      'RANDOMKEY',
      'SLOWLOG GET 128',
      'INFO everything',
      'EVAL return(redis.call("keys","*")) 0',
    ];
    for (const address of RESP_PORTS) {
      const [own, other, ...replies] = await remote.resp(address, ALICE, 'GET alice:own', GET, ...listings);
      expect([own, other]).toEqual(['"own-value"', expect.stringMatching(DENIED)]);
      expect(replies.join()).not.toMatch(/hidden[-@]/);
    }
    expect((await remote.resp(OPEN_PORTS.sentinel, ALICE, GET))[0]).toContain('unknown command');
  });

  test('shows an administrator on another machine what was hidden, unchanged', async () => {
    for (const address of HTTP_PORTS)
      expect(await remote.http(address, ADMIN, GET_CALL)).toBe('200 hidden-value');
    for (const id of ['getMetrics', 'getSlowLog', 'listBigKeys', 'listKeys'])
      expect(await remote.http(HTTP, ADMIN, toCall(id)), id).toMatch(/hidden[-@]/);
  });

  test('ends the connections and watches of another machine when their user loses its password', async () => {
    await local.resp(LOCAL_RESP, undefined, 'ACL SETUSER app on >spring-field ~* &* +@all');
    const [far, near] = [remote.openResp(RESP), local.openResp(LOCAL_RESP)];
    for (const socket of [far, near]) expect(await socket.command('AUTH', 'app', 'spring-field')).toBe('OK');
    const headers = { accept: 'text/event-stream' };
    const watch = await remote.openHttp(HTTP, 'app:spring-field', { path: '/v1/watch/default', headers });
    expect(watch.statusCode).toBe(200);
    let events = '';
    watch.on('data', (chunk) => (events += chunk)).on('error', () => undefined);
    const ended = new Promise((resolve) => watch.once('close', resolve));
    await local.resp(LOCAL_RESP, undefined, 'ACL SETUSER app nopass', 'SET later hidden-value');
    await far.untilClosed();
    await ended;
    expect(events).not.toContain('later');
    expect(await near.command('GET', 'later')).toBe('hidden-value');
    near.close();
  });

  test('lets a node join only with the secret', async () => {
    const startJoining = (host: string, id: string, secret: string, security = {}) => {
      const cluster = { join: [GRPC], ...(secret !== '' && { secret }) };
      const configuration = configure(id, { listen: { grpc: `${host}:9001` }, cluster, security });
      return site.start(host, process.execPath, QUOIN, 'start', '--config', configuration);
    };
    const listMembers = async (): Promise<string[]> => {
      const response = await remote.openHttp(HTTP, ADMIN, { path: '/v1/cluster' });
      return ((await json(response)) as { nodes: { id: string }[] }).nodes.map(({ id }) => id).sort();
    };
    const polling = { timeout: DEADLINE_MS, interval: POLL_MS };
    // A node that is not a member chooses its own configuration, so it can pass the check at its start.
    await startJoining(OUTSIDERS[0], 'bare', '', { trustedNetwork: true });
    await startJoining(OUTSIDERS[1], 'wrong', `not-${SECRET}`);
    for (const host of OUTSIDERS)
      await expect
        .poll(() => node.output(), polling)
        .toMatch(new RegExp(`not proved cluster.secret.*${host}`));
    await startJoining(APPLICATION_HOST, 'member', SECRET);
    await expect.poll(listMembers, polling).toContain('member');
    expect(await listMembers()).toEqual(['member', 'n1']);
  });
});
