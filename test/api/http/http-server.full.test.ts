/** The HTTP server itself: requests, buckets, coordinators, the state of the node, and input that is not HTTP. */
import { once } from 'node:events';
import { connect } from 'node:net';
import * as fc from 'fast-check';
import { beforeEach, describe, expect, test } from 'vitest';
import { startHttpServer } from '../../../src/api/http/index.js';
import { isServing } from '../../../src/cli/up/probe.js';
import { ErrorReply } from '../../../src/keyspace/reply.js';
import { describeNode } from '../../support/fakes/fake-node.js';
import {
  base,
  call,
  exchange,
  expectProblem,
  KEY,
  node,
  openServerForEachTest,
  problem,
  server,
} from './http-fixture.js';

openServerForEachTest();

describe('requests sent before the first is answered', () => {
  test('are carried out one after the other, though one has a body and the next has none', async () => {
    const answers = await exchange(
      `PUT ${KEY} HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n1` +
        `DELETE ${KEY} HTTP/1.1\r\nHost: a\r\n\r\n` +
        `GET ${KEY} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n`,
    );
    expect(answers.match(/HTTP\/1\.1 \d+/g)).toEqual(['HTTP/1.1 204', 'HTTP/1.1 204', 'HTTP/1.1 404']);
  });
});

test('a request that arrives while the server closes is answered as usual', async () => {
  const { hostname, port } = new URL(base);
  const socket = connect({ host: hostname, port: Number(port) });
  let answers = '';
  socket.setEncoding('utf8').on('data', (text: string) => (answers += text));
  const ended = once(socket, 'close');
  socket.write(`PUT ${KEY} HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n1`);
  await call('GET', KEY);
  const closed = server.close();
  socket.write(`2GET ${KEY} HTTP/1.1\r\nHost: a\r\n\r\n`);
  await Promise.all([ended, closed]);
  expect(answers.match(/HTTP\/1\.1 \d+/g)).toEqual(['HTTP/1.1 204', 'HTTP/1.1 200']);
});

describe('a request', () => {
  test('carries its consistency and its session to the node', async () => {
    node.recording = true;
    await call('GET', `${KEY}?consistency=stale`);
    await call('GET', `${KEY}?consistency=follower`);
    await call('GET', KEY);
    await call('GET', '/get?key=greeting&consistency=stale');
    expect(node.requests.map((one) => one.consistency)).toEqual([
      'stale',
      'follower',
      'linearizable',
      'stale',
    ]);
    const headers = {
      'quoin-session': '00112233AABBCCDD',
      'quoin-sequence': '7',
      'quoin-acknowledged-below': '5',
    };
    await call('PUT', KEY, { body: 'v', headers });
    expect(node.requests.at(-1)?.session).toEqual({
      session: '00112233aabbccdd',
      sequence: 7,
      acknowledgedBelow: 5,
    });
    await call('PUT', KEY, { body: 'v' });
    expect(node.requests.at(-1)?.session).toBeUndefined();
  });

  test('with half a session is refused', async () => {
    const session = 'quoin-session';
    const sequence = 'quoin-sequence';
    for (const headers of [
      { [session]: '00112233aabbccdd' },
      { [sequence]: '1' },
      { [session]: '0011', [sequence]: '1' },
      { [session]: '0'.repeat(16), [sequence]: '1' },
      { [session]: '00112233aabbccdd', [sequence]: '0' },
      { [session]: '00112233aabbccdd', [sequence]: 'x' },
      { [session]: '00112233aabbccdd', [sequence]: '1', 'quoin-acknowledged-below': '2' },
    ])
      await expectProblem(await call('PUT', KEY, { body: 'v', headers }), 400, 'WRONG_ARGUMENTS');
  });

  test('with a parameter that is unknown, wrong or given twice is refused', async () => {
    expect(
      await expectProblem(await call('PUT', `${KEY}?tl=30s`, { body: 'v' }), 400, 'WRONG_ARGUMENTS'),
    ).toContain("unknown query parameter 'tl'");
    await expectProblem(await call('GET', `${KEY}?consistency=strong`), 400, 'WRONG_ARGUMENTS');
    const part = { body: 'z', headers: { 'content-range': 'bytes 0-0/3' } };
    await expectProblem(await call('PUT', KEY, part), 400, 'WRONG_ARGUMENTS');
    await expectProblem(
      await call('GET', `${KEY}?consistency=stale&consistency=stale`),
      400,
      'WRONG_ARGUMENTS',
    );
    await expectProblem(await call('GET', `${KEY}?r=1`), 400, 'WRONG_ARGUMENTS');
    await expectProblem(await call('PUT', `${KEY}?w=2`, { body: 'v' }), 400, 'WRONG_ARGUMENTS');
  });

  test('for an unknown bucket or path gets 404', async () => {
    await expectProblem(await call('GET', '/v1/kv/nowhere/a'), 404, 'UNKNOWN_BUCKET');
    await expectProblem(await call('GET', '/nothing/here'), 404, 'NOT_FOUND');
  });

  test('with a method that the path does not have names those that it has', async () => {
    const refused = [
      ['PATCH', KEY, 'DELETE, GET, HEAD, POST, PUT'],
      ['POST', '/v1/kv/default/', 'DELETE, GET, HEAD, PUT'],
      ['PUT', '/v1/buckets', 'GET, HEAD, POST'],
      ['DELETE', '/metrics', 'GET, HEAD'],
      ['POST', '/put', 'GET'],
    ] as const;
    for (const [method, path, allow] of refused) {
      const response = await call(method, path);
      expect([path, response.headers.get('allow')]).toEqual([path, allow]);
      await expectProblem(response, 405, 'METHOD_NOT_ALLOWED');
    }
    await expectProblem(await call('PATCH', '/nothing/here'), 404, 'NOT_FOUND');
  });

  test('without a Host header gets 400 in HTTP/1.1, and is served in HTTP/1.0', async () => {
    const answer = await exchange('GET /healthz HTTP/1.1\r\nConnection: close\r\n\r\n');
    expect(answer).toMatch(/^HTTP\/1\.1 400 /);
    expect(answer).toContain('application/problem+json');
    expect(answer).toContain('"code":"PROTOCOL_ERROR"');
    expect(answer).toContain('Host header');
    expect(answer).not.toContain('RESP');
    expect(await exchange('GET /healthz HTTP/1.0\r\n\r\n')).toMatch(/^HTTP\/1\.[01] 200 /);
  });

  test.each(['1.1', '1.0'])('of HTTP/%s with two Host headers gets 400', async (version) => {
    const answer = await exchange(
      `GET /healthz HTTP/${version}\r\nHost: a\r\nhost: b\r\nConnection: close\r\n\r\n`,
    );
    expect(answer).toMatch(/^HTTP\/1\.1 400 /);
    expect(answer).toContain('this one has 2');
  });

  test('to a node that is starting or has failed says so, and whether to retry', async () => {
    node.phase = { phase: 'starting', reason: 'reading the log' };
    const starting = await call('GET', KEY);
    expect(starting.headers.get('retry-after')).toBe('1');
    expect(await expectProblem(starting, 503, 'STARTING')).toBe('reading the log');
    node.phase = { phase: 'failed', reason: 'sync failed' };
    await expectProblem(await call('GET', KEY), 500, 'SYNC_FAILED');
  });

  test("that fails gets the node's error code, and whether the outcome is definite", async () => {
    const answers = [
      ['OUTCOME_UNKNOWN', 504, false],
      ['NO_LEADER', 503, true],
      ['OVERLOADED', 503, true],
    ] as const;
    for (const [code, status, definite] of answers) {
      node.data.submit = (request) => request.completion.complete(ErrorReply.of(code, 'so it is'));
      const body = await problem(await call('PUT', KEY, { body: 'v' }));
      expect(body).toMatchObject({ code, status, definite, detail: 'so it is' });
    }
  });

  test('whose reply makes no sense is an internal error', async () => {
    node.data.submit = (request) => request.completion.complete([1]);
    await expectProblem(await call('GET', KEY), 500, 'INTERNAL');
  });
});

describe('the endpoints of the simple store', () => {
  test('put and get a key of the default bucket', async () => {
    expect((await call('GET', '/put?key=some-key&value=some%20value+here')).status).toBe(200);
    const got = await call('GET', '/get?key=some-key');
    expect([got.status, await got.text()]).toEqual([200, 'some value here']);
    expect(await (await call('GET', '/v1/kv/default/some-key')).text()).toBe('some value here');
  });

  test('answer an absent key with an empty 200', async () => {
    const got = await call('GET', '/get?key=absent');
    expect([got.status, await got.text()]).toEqual([200, '']);
  });

  test('refuse a missing key or value, and a HEAD that would write', async () => {
    await expectProblem(await call('GET', '/get'), 400, 'WRONG_ARGUMENTS');
    await expectProblem(await call('GET', '/put?key=a'), 400, 'WRONG_ARGUMENTS');
    expect((await call('HEAD', '/put?key=a&value=b')).status).toBe(405);
    expect(await (await call('GET', '/get?key=a')).text()).toBe('');
  });
});

describe('buckets', () => {
  const json = (body: unknown): RequestInit => ({ body: JSON.stringify(body) });

  test('are created, listed, described, changed and dropped', async () => {
    const created = await call(
      'POST',
      '/v1/buckets',
      json({ name: 'sessions', engine: 'memory', ttl: '30m' }),
    );
    expect(created.status).toBe(201);
    expect(created.headers.get('location')).toBe('/v1/buckets/sessions');
    const expected = {
      name: 'sessions',
      replication: 'raft',
      engine: 'memory',
      ttl: '30m',
      ttlMs: 1_800_000,
    };
    expect(await created.json()).toMatchObject(expected);
    expect(await (await call('GET', '/v1/buckets')).json()).toMatchObject({
      buckets: [{ name: 'default' }, expected],
    });
    const changed = await call('PATCH', '/v1/buckets/sessions', json({ ttl: '1h' }));
    expect(await changed.json()).toMatchObject({ ttl: '1h' });
    expect(await (await call('GET', '/v1/buckets/sessions')).json()).toMatchObject({ ttlMs: 3_600_000 });
    expect((await call('DELETE', '/v1/buckets/sessions')).status).toBe(204);
    await expectProblem(await call('GET', '/v1/buckets/sessions'), 404, 'UNKNOWN_BUCKET');
  });

  test('of quorum replication and with bounds show all of their policy, and let it be changed', async () => {
    const wanted = {
      name: 'e',
      replication: 'quorum',
      engine: 'memory',
      n: 2,
      maxMemory: '1gb',
      eviction: 'lru',
    };
    const created = await call('POST', '/v1/buckets', json({ ...wanted, hintedHandoff: false }));
    expect([created.status, await created.json()]).toEqual([
      201,
      {
        id: 1,
        name: 'e',
        replication: 'quorum',
        linearizable: false,
        recognizesRepeats: true,
        keys: 'spread',
        engine: 'memory',
        n: 2,
        r: 2,
        w: 2,
        readRepair: true,
        hintedHandoff: false,
        antiEntropy: true,
        firstFound: false,
        durable: false,
        ttl: '0s',
        ttlMs: 0,
        maxIdle: '0s',
        maxIdleMs: 0,
        maxMemory: '1gb',
        maxMemoryBytes: 2 ** 30,
        eviction: 'lru',
      },
    ]);
    const patch = (body: unknown) => call('PATCH', '/v1/buckets/e', json(body));
    const changed = await patch({ r: 1, w: 1, readRepair: 'off', maxIdle: '90s' });
    expect(await changed.json()).toMatchObject({
      r: 1,
      w: 1,
      readRepair: false,
      maxIdle: '90s',
      maxMemory: '1gb',
    });
    await expectProblem(await patch({ r: 3 }), 400, 'WRONG_ARGUMENTS');
    await expectProblem(await patch({ eviction: 'none' }), 400, 'WRONG_ARGUMENTS');
  });

  test('reject invalid bodies, names in use and unknown names', async () => {
    await expectProblem(await call('POST', '/v1/buckets', json({ name: 'default' })), 409, 'BUCKET_EXISTS');
    await expectProblem(await call('POST', '/v1/buckets', json({ name: 'a b' })), 400, 'WRONG_ARGUMENTS');
    await expectProblem(await call('POST', '/v1/buckets', json([])), 400, 'WRONG_ARGUMENTS');
    await expectProblem(await call('POST', '/v1/buckets', { body: '{' }), 400, 'WRONG_ARGUMENTS');
    await expectProblem(await call('POST', '/v1/buckets'), 400, 'WRONG_ARGUMENTS');
    await expectProblem(
      await call('POST', '/v1/buckets', json({ name: 'q', engine: 'level' })),
      501,
      'NOT_SUPPORTED',
    );
    await expectProblem(
      await call('PATCH', '/v1/buckets/absent', json({ ttl: '1h' })),
      404,
      'UNKNOWN_BUCKET',
    );
    await expectProblem(await call('DELETE', '/v1/buckets/absent'), 404, 'UNKNOWN_BUCKET');
    const large = json({ name: 'a', ttl: '1'.repeat(70_000) });
    await expectProblem(await call('POST', '/v1/buckets', large), 413, 'REQUEST_TOO_LARGE');
  });

  test('are created by PUT unless they exist with the same policy', async () => {
    const put = (body: object) => call('PUT', '/v1/buckets/carts', json(body));
    expect((await put({ engine: 'memory', ttl: '30m' })).status).toBe(201);
    const same = await put({ name: 'carts', engine: 'memory', ttl: '1800s' });
    expect([same.status, await same.json()]).toMatchObject([200, { name: 'carts', ttl: '30m' }]);
    await expectProblem(await put({ engine: 'memory' }), 409, 'BUCKET_EXISTS');
    await expectProblem(await put({ name: 'other' }), 400, 'WRONG_ARGUMENTS');
    expect((await call('DELETE', '/v1/buckets/carts')).status).toBe(204);
  });

  test('refuse changes of what is fixed', async () => {
    const patch = (body: unknown) => call('PATCH', '/v1/buckets/default', json(body));
    await expectProblem(await patch({ engine: 'memory' }), 409, 'BUCKET_UNCHANGEABLE');
    await expectProblem(await patch({ n: 2 }), 409, 'BUCKET_UNCHANGEABLE');
    await expectProblem(await patch({ w: 2 }), 400, 'WRONG_ARGUMENTS');
    expect(await expectProblem(await patch({ tll: '1h' }), 400, 'WRONG_ARGUMENTS')).toContain(
      'did you mean ttl?',
    );
    await expectProblem(await patch({ ttl: 5 }), 400, 'WRONG_ARGUMENTS');
    await expectProblem(await patch({}), 400, 'WRONG_ARGUMENTS');
  });
});

describe('a coordinator', () => {
  interface Handed {
    readonly id: string;
  }

  async function handedOut(times: number): Promise<string[]> {
    const ids: string[] = [];
    for (let i = 0; i < times; i++) {
      const answer = await call('GET', '/v1/coordinator');
      expect(answer.headers.get('cache-control')).toBe('no-store');
      ids.push(((await answer.json()) as Handed).id);
    }
    return ids;
  }

  beforeEach(() => {
    node.nodes = ['n1', 'n2', 'c1'].map((id) => ({
      ...describeNode(id, `${id}:7001`, `${id}:8001`),
      roles: id === 'n1' ? ['storage'] : id === 'n2' ? ['storage', 'coordinator'] : ['coordinator'],
    }));
  });

  test('is handed out by any node, the next one each time', async () => {
    expect(await (await call('GET', '/v1/coordinator')).json()).toEqual({
      id: 'n2',
      resp: 'n2:7001',
      http: 'n2:8001',
      grpc: '127.0.0.1:0',
    });
    expect(await handedOut(4)).toEqual(['c1', 'n2', 'c1', 'n2']);
  });

  test('is handed out only while it can be reached', async () => {
    node.disconnected.add('n2');
    expect(await handedOut(2)).toEqual(['c1', 'c1']);
    node.disconnected.add('c1');
    await expectProblem(await call('GET', '/v1/coordinator'), 503, 'UNREACHABLE');
    node.disconnected.clear();
    expect(new Set(await handedOut(2))).toEqual(new Set(['n2', 'c1']));
  });

  test('may be the node that is asked, while it serves', async () => {
    node.nodes = [describeNode('n1')];
    expect(await handedOut(2)).toEqual(['n1', 'n1']);
    node.phase = { phase: 'stopping', reason: 'the node is stopping' };
    await expectProblem(await call('GET', '/v1/coordinator'), 503, 'UNREACHABLE');
    node.phase = { phase: 'starting', reason: 'reading the log' };
    await expectProblem(await call('GET', '/v1/coordinator'), 503, 'STARTING');
  });
});

describe('the state of the node', () => {
  test('is healthy and ready when every group has a leader', async () => {
    expect((await call('GET', '/healthz')).status).toBe(200);
    const ready = await call('GET', '/readyz');
    expect([ready.status, await ready.json()]).toEqual([200, { ready: true, node: 'n1' }]);
  });

  test('is not ready while a leader is missing, and says of which group', async () => {
    const leaderless = async (): Promise<unknown> =>
      ((await (await call('GET', '/readyz')).json()) as { readonly leaderless?: unknown }).leaderless;
    node.groups = [1, 2, 3, 4].map((id) => ({ id, members: ['n1', 'n2', 'n3'] }));
    // The fourth is new, and not needed yet.
    node.slotOwners = node.slotOwners.map((_, slot) => 1 + (slot % 3));
    node.leaders.clear();
    node.leaders.set(2, 'n2');
    expect(await expectProblem(await call('GET', '/readyz'), 503, 'NO_LEADER')).toBe(
      'no leader known of group 1, 3',
    );
    expect(await leaderless()).toEqual([1, 3]);
    node.leaders.set(1, 'n1').set(3, 'n3');
    expect(await leaderless()).toBeUndefined();
    node.phase = { phase: 'starting', reason: 'reading the log' };
    expect(await expectProblem(await call('GET', '/readyz'), 503, 'STARTING')).toBe('reading the log');
    node.leaders.clear();
    node.leaders.set(2, 'n2').set(4, 'n1');
    expect(await leaderless()).toEqual([1, 3]);
    node.leaders.set(1, 'n1').set(3, 'n3');
    expect(await leaderless()).toEqual([]);
    expect((await call('GET', '/healthz')).status).toBe(200);
  });

  test('is not ready while it lacks data, although it serves, and says of which groups', async () => {
    const text = 'waits for the latest writes';
    node.shortfalls = [
      { group: 1, replication: 'mencius', text },
      { group: 3, replication: 'mencius', text },
      { text: 'waits for its records of eventual buckets' },
    ];
    const answer = await call('GET', '/readyz');
    expect(answer.status).toBe(503);
    expect(await answer.json()).toMatchObject({
      code: 'STARTING',
      phase: 'serving',
      leaderless: [],
      covered: false,
      detail: `${text} of group 1, 3 (mencius); waits for its records of eventual buckets`,
    });
    expect(await (await call('GET', '/v1/cluster')).json()).toMatchObject({
      ready: false,
      obstacles: node.shortfalls,
    });
    node.shortfalls = [{ text: 'waits for its records of eventual buckets', isCovered: true }];
    expect(await (await call('GET', '/readyz')).json()).toMatchObject({ covered: true });
    // `quoin up` and `quoin cluster add` accept this.
    expect(await isServing({ http: server.address }, 5000)).toBe(true);
    node.leaders.clear();
    expect(await isServing({ http: server.address }, 5000)).toBe(false);
    for (const { id } of node.groups) node.leaders.set(id, 'n1');
    node.shortfalls = [];
    expect((await call('GET', '/readyz')).status).toBe(200);
  });

  test('is unhealthy after a disk failure', async () => {
    node.phase = { phase: 'failed', reason: 'sync failed' };
    await expectProblem(await call('GET', '/healthz'), 503, 'SYNC_FAILED');
  });

  test('shows the cluster map of an epoch, or says that this node does not have it', async () => {
    const { epoch } = node.store;
    expect(await (await call('GET', `/v1/cluster?epoch=${epoch}`)).json()).toMatchObject({
      epoch,
      nodes: [{ id: 'n1' }],
      groups: [{ id: 1, members: ['n1'], slots: [{ from: 0, to: 16383 }] }],
    });
    await expectProblem(await call('GET', `/v1/cluster?epoch=${epoch + 1}`), 404, 'NOT_FOUND');
    await expectProblem(await call('GET', '/v1/cluster?epoch=last'), 400, 'WRONG_ARGUMENTS');
  });

  test('shows the cluster, its groups and their slots', async () => {
    const cluster = (await (await call('GET', '/v1/cluster')).json()) as Record<string, unknown>;
    expect(cluster).toMatchObject({
      name: 'fake',
      self: 'n1',
      epoch: node.store.epoch,
      ready: true,
      nodes: [{ id: 'n1', self: true, connected: true }],
      groups: [
        {
          id: 1,
          leader: 'n1',
          members: ['n1'],
          slotCount: 16384,
          slots: [{ from: 0, to: 16383 }],
          lag: { n1: 0 },
        },
      ],
      buckets: [{ name: 'default' }],
    });
    expect(await (await call('GET', '/v1/nodes')).json()).toMatchObject({
      self: 'n1',
      nodes: [{ id: 'n1' }],
    });
  });

  test('is exported as Prometheus metrics', async () => {
    await call('PUT', KEY, { body: 'v' });
    await call('GET', KEY);
    const response = await call('GET', '/metrics');
    expect(response.headers.get('content-type')).toContain('text/plain');
    const text = await response.text();
    expect(text).toMatch(/^quoin_writes_total\{node="n1"\} 1$/m);
    expect(text).toMatch(/^quoin_reads_total\{node="n1"\} 1$/m);
    expect(text).toMatch(/^quoin_group_leads\{group="1",node="n1"\} 1$/m);
    expect(text).toMatch(/^quoin_ready\{node="n1"\} 1$/m);
    expect(text).toMatch(
      /^quoin_http_request_duration_seconds_count\{.*method="PUT".*route="\/v1\/kv\/:bucket\/:key".*\} 1$/m,
    );
    expect(text).toContain('process_resident_memory_bytes');
  });
});

describe('bytes that are no HTTP', () => {
  test.each([
    ['garbage', 'hello there\r\n\r\n'],
    ['RESP', '*1\r\n$4\r\nPING\r\n'],
    ['TLS', Buffer.from('160301020001000001fc0303', 'hex')],
    ['a header without a colon', 'GET / HTTP/1.1\r\nnonsense\r\n\r\n'],
    ['an unknown method', 'FROB / HTTP/1.1\r\nhost: x\r\n\r\n'],
    ['two lengths', 'PUT /put HTTP/1.1\r\nhost: x\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nab'],
    ['an unknown version', 'GET / HTTP/9.9\r\nhost: x\r\n\r\n'],
  ])('(%s) get a 400, and the server lives', async (_name, bytes) => {
    const answer = await exchange(bytes);
    expect(answer).toMatch(/^HTTP\/1\.1 400 /);
    expect(answer).toContain('application/problem+json');
    expect(answer).toContain('PROTOCOL_ERROR');
    expect((await call('GET', '/healthz')).status).toBe(200);
  });

  test('but endless headers get a 431', async () => {
    const answer = await exchange(`GET / HTTP/1.1\r\nx: ${'y'.repeat(600_000)}\r\n\r\n`);
    expect(answer).toMatch(/^HTTP\/1\.1 431 /);
  });

  test('and requests cut short leave nothing behind', async () => {
    await exchange(`PUT ${KEY} HTTP/1.1\r\nhost: x\r\ncontent-length: 100\r\n\r\nhalf`, true);
    await expectProblem(await call('GET', KEY), 404, 'NOT_FOUND');
  });

  test('of any kind never end the process', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 200 }), async (bytes) => {
        await exchange(Buffer.concat([Buffer.from(bytes), Buffer.from('\r\n\r\n')]), true);
      }),
      { numRuns: 30, seed: 5 },
    );
    expect((await call('GET', '/healthz')).status).toBe(200);
  });
});

describe('the listener', () => {
  test('says which address is in use', async () => {
    await expect(startHttpServer({ node, address: server.address })).rejects.toMatchObject({
      code: 'ADDRESS_IN_USE',
      message: expect.stringContaining(server.address),
    });
  });

  test('rejects a malformed address', async () => {
    await expect(startHttpServer({ node, address: 'nowhere' })).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
    });
  });
});
