/** The client against a real HTTP server over a fake node, and against nodes that misbehave. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { z } from 'zod';
import { type HttpServer, startHttpServer } from '../../src/api/http/index.js';
import type { ErrorCode, QuoinError } from '../../src/base/errors.js';
import { type Client, type ConnectOptions, connect } from '../../src/client/index.js';
import { ErrorReply } from '../../src/keyspace/reply.js';
import { FakeNode } from '../support/fakes/fake-node.js';
import { useLoopTime } from '../support/fakes/loop-time.js';

/** The call times out before any of its attempts does. */
const CALL_TIMEOUT = { timeoutMs: 500, attemptTimeoutMs: 120_000 };
/** Nothing listens there, and the system gives this port to no other test. */
const NOWHERE = 'http://127.0.0.1:1';

let node: FakeNode;
let door: HttpServer;
const clients: Client[] = [];
const servers: Server[] = [];

beforeEach(async () => {
  node = new FakeNode();
  node.recording = true;
  door = await startHttpServer({ node, address: '127.0.0.1:0' });
});

afterEach(async () => {
  for (const client of clients.splice(0)) client.close();
  for (const server of servers.splice(0)) {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
  await door.close();
});

function client(nodes: readonly string[], options: Partial<ConnectOptions> = {}): Client {
  const made = connect({ nodes, timeoutMs: 120_000, ...options });
  clients.push(made);
  return made;
}

const doorUrl = (): string => `http://${door.address}`;

/** Starts a fake HTTP node with the given handler. */
async function fakeHttp(
  handler: (request: IncomingMessage, response: ServerResponse) => void,
): Promise<string> {
  const server = createServer((request, response) => {
    request.resume();
    // A server that cannot describe a cluster: the client stays with HTTP.
    request.on('end', () =>
      request.url === '/v1/cluster' ? problem(response, 404, 'NOT_FOUND') : handler(request, response),
    );
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function problem(response: ServerResponse, status: number, code: string): void {
  response.writeHead(status, { 'content-type': 'application/problem+json; charset=utf-8' });
  response.end(JSON.stringify({ code, detail: `because of ${code}` }));
}

const rejection = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    () => {
      throw new Error('it succeeded');
    },
    (error: unknown) => error,
  );

async function collect<T>(keys: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const key of keys) found.push(key);
  return found;
}

describe('a client', () => {
  test.each(['', '..', 'a/b', 'x'.repeat(65)])('rejects the bucket name %j', (name) => {
    expect(() => client([doorUrl()]).bucket(name)).toThrow(
      expect.objectContaining({ code: 'WRONG_ARGUMENTS' }),
    );
  });

  test.each<readonly [string, ConnectOptions]>([
    ['no node', { nodes: [] }],
    ['a node that is not an address', { nodes: ['127.0.0.1:port'] }],
    ['no time at all', { nodes: ['http://h:1'], timeoutMs: 0 }],
    ['a time that is no number', { nodes: ['http://h:1'], attemptTimeoutMs: Number.NaN }],
    ['no call at one time', { nodes: ['http://h:1'], maxInflight: 0 }],
  ])('connect throws WRONG_ARGUMENTS for %s', (_what, options) => {
    expect(() => connect(options)).toThrow(expect.objectContaining({ code: 'WRONG_ARGUMENTS' }));
  });

  test('fails over to another node when one refuses connections', async () => {
    const bucket = client([NOWHERE, doorUrl()]).bucket();
    for (let round = 0; round < 4; round++) {
      await bucket.set('key', String(round));
      expect(await bucket.getText('key')).toBe(String(round));
    }
  });

  test('fails over to another node when one does not respond', async () => {
    let asked = 0;
    const silent = await fakeHttp(() => {
      asked++;
    });
    const bucket = client([silent, doorUrl()], { attemptTimeoutMs: 50 }).bucket();
    // On a busy machine an attempt can time out before it has reached the silent node.
    while (asked === 0) {
      await bucket.set('key', 'value');
      expect(await bucket.getText('key')).toBe('value');
    }
  });

  test.each<ErrorCode>([
    'STARTING',
    'SHUTTING_DOWN',
    'NO_LEADER',
    'NO_DISK_SPACE',
    'SYNC_FAILED',
    'DISK_FULL',
    'LOST_DISK',
    'LOG_TOO_NEW',
    'WRONG_VERSION',
  ])('retries on another node when one responds with %s', async (code) => {
    const troubled = await fakeHttp((_request, response) => problem(response, 503, code));
    const bucket = client([troubled, doorUrl()]).bucket();
    await bucket.set('key', 'value');
    expect(await bucket.getText('key')).toBe('value');
  });

  test.each<ErrorCode>(['KEY_TOO_LARGE', 'WRONG_TYPE', 'UNKNOWN_BUCKET', 'NOT_SUPPORTED', 'INTERNAL'])(
    'does not retry after %s',
    async (code) => {
      let asked = 0;
      const refusing = await fakeHttp((_request, response) => {
        asked++;
        problem(response, 400, code);
      });
      const error = await rejection(client([refusing]).bucket().set('key', 'value'));
      expect(error).toMatchObject({
        code,
        key: 'key',
        message: expect.stringContaining(`because of ${code}`),
      });
      expect(asked).toBe(1);
    },
  );

  test('retries on an overloaded node until it accepts the write', async () => {
    let asked = 0;
    const busy = await fakeHttp((_request, response) => {
      if (++asked < 4) problem(response, 503, 'OVERLOADED');
      else response.writeHead(204, { etag: '"7"' }).end();
    });
    expect(await client([busy]).bucket().set('key', 'value')).toBe(7);
    expect(asked).toBe(4);
  });

  test('fails with UNREACHABLE and the address if no node listens before the timeout', async () => {
    useLoopTime();
    const error = await rejection(client([NOWHERE], { timeoutMs: 150 }).bucket().set('key', 'value'));
    expect(error).toMatchObject({ code: 'UNREACHABLE', definite: true });
    expect(String(error)).toContain(NOWHERE);
  });

  test('fails with PROTOCOL_ERROR when the server is not a Quoin node', async () => {
    const stranger = await fakeHttp((_request, response) => response.writeHead(404).end('<html>'));
    const error = await rejection(client([stranger]).bucket().get('key'));
    expect(error).toMatchObject({ code: 'PROTOCOL_ERROR' });
    expect(String(error)).toContain(stranger);
  });

  test.each(['{"keys":7,"cursor":null}', '{"keys":[7],"cursor":null}', '{"keys":[],"cursor":7}', 'keys'])(
    'rejects the scan response %j with PROTOCOL_ERROR',
    async (body) => {
      const odd = await fakeHttp((_request, response) => response.end(body));
      const error = await rejection(collect(client([odd]).bucket().scan()));
      expect(error).toMatchObject({ code: 'PROTOCOL_ERROR' });
    },
  );

  test('keeps at most maxInflight requests in flight', async () => {
    const waiting: ServerResponse[] = [];
    let most = 0;
    const slow = await fakeHttp((_request, response) => {
      waiting.push(response);
      most = Math.max(most, waiting.length);
      // The third waiting request releases all three.
      if (waiting.length === 3)
        setImmediate(() => {
          for (const one of waiting.splice(0)) one.writeHead(204, { etag: '"1"' }).end();
        });
    });
    const bucket = client([slow], { maxInflight: 3 }).bucket();
    const versions = await Promise.all(
      Array.from({ length: 12 }, (_, index) => bucket.set(`key:${index}`, '')),
    );
    expect(versions).toEqual(versions.map(() => 1));
    expect(most).toBe(3);
  });

  test('fails a read that gets no response with a definite TIMEOUT', async () => {
    useLoopTime();
    const silent = await fakeHttp(() => undefined);
    const error = await rejection(client([silent], CALL_TIMEOUT).bucket().get('key'));
    expect(error).toMatchObject({ code: 'TIMEOUT', definite: true });
  });

  test('fails a write that gets no response with OUTCOME_UNKNOWN', async () => {
    useLoopTime();
    const silent = await fakeHttp(() => undefined);
    const error = await rejection(client([silent], CALL_TIMEOUT).bucket().set('key', 'value'));
    expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN', definite: false });
  });

  test('reports an unknown outcome for a write although the last node rejected it definitely', async () => {
    useLoopTime();
    let asked = 0;
    const url = await fakeHttp((request, response) => {
      if (++asked === 1) request.socket.destroy();
      else problem(response, 503, 'NO_LEADER');
    });
    const error = await rejection(client([url], CALL_TIMEOUT).bucket().set('key', 'value'));
    expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN', definite: false });
    expect(String(error)).toContain('because of NO_LEADER');
  });

  test('rejects in-flight, queued and later calls when it is closed', async () => {
    const silent = await fakeHttp(() => undefined);
    const made = client([silent], { maxInflight: 2 });
    const bucket = made.bucket();
    const reading = rejection(bucket.get('key'));
    const writing = rejection(bucket.set('key', 'value'));
    const queued = rejection(bucket.set('queued', 'value'));
    await new Promise<void>((resolve) => {
      let arrived = 0;
      servers[0]?.on('request', ({ url }) => {
        if (url !== '/v1/cluster' && ++arrived === 2) resolve();
      });
    });
    made.close();
    expect(await reading).toMatchObject({ code: 'CLOSED' });
    expect(await writing).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(await queued).toMatchObject({ code: 'CLOSED' });
    expect(await rejection(bucket.get('key'))).toMatchObject({ code: 'CLOSED' });
  });
});

describe('a write whose reply is lost', () => {
  /** Passes requests on to the server and cuts the connection instead of returning the first `lost` answers. */
  async function lossy(lost: number): Promise<{ readonly url: string; readonly passed: string[] }> {
    const passed: string[] = [];
    const url = await fakeHttp((request, response) => {
      if (request.method === 'GET') {
        void fetch(`${doorUrl()}${request.url}`).then(async (answer) => {
          response.writeHead(answer.status, { 'content-type': answer.headers.get('content-type') ?? '' });
          response.end(await answer.text());
        });
        return;
      }
      passed.push(`${String(request.headers['quoin-session'])}/${String(request.headers['quoin-sequence'])}`);
      const headers: Record<string, string> = {};
      for (const name of ['quoin-session', 'quoin-sequence', 'quoin-acknowledged-below', 'if-none-match']) {
        const value = request.headers[name];
        if (typeof value === 'string') headers[name] = value;
      }
      void fetch(`${doorUrl()}${request.url}`, { method: request.method ?? 'GET', headers }).then(
        async (answer) => {
          const body = Buffer.from(await answer.arrayBuffer());
          if (passed.length <= lost) request.socket.destroy();
          else response.writeHead(answer.status, { etag: answer.headers.get('etag') ?? '' }).end(body);
        },
      );
    });
    return { url, passed };
  }

  test('is retried with the same session and sequence number', async () => {
    const { url, passed } = await lossy(2);
    await client([url]).bucket().set('key', 'value');
    expect(passed).toHaveLength(3);
    expect(new Set(passed).size).toBe(1);
    const stamps = node.requests.map(({ session }) => session);
    expect(stamps).toEqual([stamps[0], stamps[0], stamps[0]]);
    expect(stamps[0]).toMatchObject({ sequence: 1, acknowledgedBelow: 1 });
  });

  test('is not retried without a session, and fails with OUTCOME_UNKNOWN', async () => {
    const { url, passed } = await lossy(1);
    const error = await rejection(client([url], { session: false }).bucket().set('key', 'value'));
    expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN', definite: false });
    expect(passed).toEqual(['undefined/undefined']);
  });

  test('is retried without a session if the connection was refused', async () => {
    const { url, passed } = await lossy(0);
    const bucket = client([NOWHERE, url], { session: false }).bucket();
    await bucket.set('one', '');
    await bucket.set('two', '');
    expect(passed).toHaveLength(2);
  });

  test('is acknowledged by the next write, which has the next sequence number', async () => {
    const { url } = await lossy(1);
    const bucket = client([url]).bucket();
    await bucket.set('one', '');
    await bucket.set('two', '');
    expect(node.requests.at(-1)?.session).toMatchObject({ sequence: 2, acknowledgedBelow: 2 });
  });

  test.each(['set', 'delete'] as const)(
    "is retried with the same version if it is a client's first %s in an eventual bucket",
    async (method) => {
      node.store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
      const versions: number[] = [];
      const losing = await fakeHttp(({ headers, socket }) => {
        versions.push(Number(headers['quoin-version']));
        socket.destroy();
      });
      const bucket = client([losing, doorUrl()], { attemptTimeoutMs: 120_000 }).bucket('eventual');
      await (method === 'set' ? bucket.set('key', 'value') : bucket.delete('key'));
      expect(node.requests.map(({ session }) => session?.version)).toEqual(versions);
    },
  );

  test.each([
    [200, 'added'],
    [403, 'OUTCOME_UNKNOWN'],
  ])(
    'keeps its sequence number behind a load balancer when the retried commit gets %i',
    async (status, outcome) => {
      const sequences: unknown[] = [];
      const balancer = await fakeHttp(({ method, headers }, response) => {
        if (method === 'GET') response.end('{"keys":"together","ttlMs":0,"linearizable":true}');
        else if (sequences.push(headers['quoin-sequence']) === 2) response.writeHead(502).end('<html>');
        else if (sequences.length === 3 && status === 403) problem(response, status, 'NOT_PERMITTED');
        else response.end('{"results":[{}]}');
      });
      const queue = client([balancer], { attemptTimeoutMs: 120_000 }).bucket().queue('q', z.int());
      await queue.add(0);
      const adding = queue.add(1).then(
        () => 'added',
        ({ code }: QuoinError) => code,
      );
      expect(await adding).toBe(outcome);
      expect(sequences).toEqual(['1', '2', '2']);
    },
  );

  test.each(['set', 'delete'] as const)(
    'is not retried if it is a %s in an eventual bucket and no node reports the time',
    async (method) => {
      node.store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
      const { url, passed } = await lossy(1);
      const bucket = client([url]).bucket('eventual');
      const error = await rejection(method === 'set' ? bucket.set('key', 'value') : bucket.delete('key'));
      expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN', definite: false });
      expect(String(error)).toMatch(/may have happened; it is not sent again: .*'eventual'/);
      expect(passed).toHaveLength(1);
      expect(node.requests).toHaveLength(1);
    },
  );

  test('does not overwrite a newer value from another client if it has no version', async () => {
    node.store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
    const other = client([doorUrl()]).bucket('eventual');
    const losing = await fakeHttp((request, _response) => {
      void other
        .set('key', 'mine')
        .then(() => other.set('key', 'newer'))
        .then(() => request.socket.destroy());
    });
    const error = await rejection(
      client([losing, (await lossy(0)).url])
        .bucket('eventual')
        .set('key', 'mine'),
    );
    expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(await other.getText('key')).toBe('newer');
  });

  test.each<ErrorCode>(['SYNC_FAILED', 'DISK_FULL', 'OUTCOME_UNKNOWN', 'INTERNAL'])(
    'or that gets %s is not retried in an eventual bucket without a version',
    async (code) => {
      node.store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
      const troubled = await fakeHttp((_request, response) => problem(response, 500, code));
      const error = await rejection(
        client([troubled, (await lossy(0)).url])
          .bucket('eventual')
          .set('key', 'value'),
      );
      expect(error).toMatchObject({
        definite: false,
        message: expect.stringContaining(`because of ${code}`),
      });
      expect(node.requests).toEqual([]);
    },
  );

  test.each<ErrorCode>(['STARTING', 'QUORUM_UNREACHABLE', 'CLOCK_DRIFT', 'NOT_COORDINATOR', 'OVERLOADED'])(
    'differs from one rejected with %s, which is retried in an eventual bucket',
    async (code) => {
      node.store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
      const troubled = await fakeHttp((_request, response) => problem(response, 503, code));
      const bucket = client([troubled, doorUrl()]).bucket('eventual');
      await bucket.set('key', 'value');
      expect(await bucket.getText('key')).toBe('value');
    },
  );

  test('is retried for createBucket', async () => {
    let requests = 0;
    const flaky = await fakeHttp((request, response) => {
      if (request.method === 'PUT' && ++requests === 1) request.socket.destroy();
      else response.end('{}');
    });
    expect(await client([flaky]).createBucket({ name: 'orders' })).toMatchObject({ name: 'orders' });
    expect(requests).toBe(2);
  });

  test('is not retried if its bucket was dropped or has an unknown replication', async () => {
    let writes = 0;
    const odd = await fakeHttp((request, response) => {
      if (request.method === 'PUT') {
        writes++;
        request.socket.destroy();
      } else if (request.url === '/v1/buckets/gone') problem(response, 404, 'UNKNOWN_BUCKET');
      else response.end(JSON.stringify({ replication: 'of another time' }));
    });
    for (const name of ['gone', 'odd'])
      expect(await rejection(client([odd]).bucket(name).set('key', 'value'))).toMatchObject({
        code: 'OUTCOME_UNKNOWN',
      });
    expect(writes).toBe(2);
  });

  test('is not retried while no node reports the replication of its bucket', async () => {
    useLoopTime();
    let writes = 0;
    let asked = 0;
    const forgetful = await fakeHttp((request, response) => {
      if (request.method === 'PUT') {
        writes++;
        request.socket.destroy();
      } else if (++asked % 2 === 0) problem(response, 503, 'STARTING');
      else request.socket.destroy();
    });
    const error = await rejection(client([forgetful], CALL_TIMEOUT).bucket().set('key', 'value'));
    expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(writes).toBe(1);
    expect(asked).toBeGreaterThan(1);
  });

  test('differs from a read, which is retried without a session', async () => {
    node.store.execute = () => ErrorReply.of('NOT_LEADER', 'leadership is moving');
    const answering = await fakeHttp((request, response) => {
      expect(request.headers['quoin-session']).toBeUndefined();
      response.writeHead(200, { etag: '"3"' }).end('there');
    });
    const bucket = client([doorUrl(), answering]).bucket();
    expect(await bucket.getText('key')).toBe('there');
  });
});
