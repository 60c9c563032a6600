/** Request targets, response caching, and `Expect: 100-continue`. */
import { connect } from 'node:net';
import { describe, expect, test } from 'vitest';
import { ROUTES } from '../../../src/api/http/routes/index.js';
import {
  call,
  exchange,
  expectProblem,
  KEY,
  node,
  openServerForEachTest,
  rawPath,
  server,
} from './http-fixture.js';

openServerForEachTest();

const stored = (key: string): string | undefined =>
  node.store.keyspace().get(Buffer.from(key))?.value.toString();

describe('the target of a request', () => {
  test.each([
    'http://quoin.example:8001/v1/kv/default/greeting',
    'HTTP://quoin.example/v1/kv/default/greeting',
    'https://user@[::1]:8001/v1/kv/default/greeting?ttl=1h',
    '/%761/k%76/default/greeting',
    '/v1/kv/def%61ult/gr%65eting',
  ])('%s is the key greeting', async (target) => {
    await rawPath('PUT', '/v1/kv/default/visits', Buffer.from('7'));
    expect((await rawPath('PUT', target, Buffer.from('hello'))).status).toBe(204);
    expect([stored('greeting'), stored('visits'), stored('')]).toEqual(['hello', '7', undefined]);
    const read = await rawPath('GET', target.replace('?ttl=1h', ''));
    expect([read.status, read.body.toString()]).toEqual([200, 'hello']);
    expect((await rawPath('DELETE', target.replace('?ttl=1h', ''))).status).toBe(204);
    expect(stored('greeting')).toBeUndefined();
  });

  test('may be a whole URL for every route', async () => {
    expect((await rawPath('GET', 'http://a/put?key=a&value=b')).status).toBe(200);
    expect((await rawPath('GET', 'http://a/get?key=a')).body.toString()).toBe('b');
    expect((await rawPath('GET', 'http://a/v1/kv/default?prefix=a')).body.toString()).toContain('"a"');
    expect((await rawPath('GET', 'http://a/healthz')).status).toBe(200);
    for (const root of ['http://a', 'http://a/', 'http://a?x=1', '/'])
      expect([root, (await rawPath('GET', root)).status]).toEqual([root, 404]);
  });

  test('keeps slashes of a key, whatever their number', async () => {
    for (const key of ['/', '//', '//a//', 'http://b/c', '?'])
      expect(
        (await rawPath('PUT', `/v1/kv/default/${key.replace('?', '%3F')}`, Buffer.from(key))).status,
      ).toBe(204);
    for (const key of ['/', '//', '//a//', 'http://b/c', '?']) expect(stored(key)).toBe(key);
  });

  test('that ends with a slash behind the bucket is the empty key', async () => {
    expect((await rawPath('PUT', '/v1/kv/default/', Buffer.from('x'))).status).toBe(204);
    expect(stored('')).toBe('x');
    expect((await rawPath('GET', '/v1/kv/default/?')).body.toString()).toBe('x');
  });

  test('with a # is refused: keys that differ behind it alone would be one', async () => {
    const answer = await rawPath('PUT', '/v1/kv/default/a#1', Buffer.from('x'));
    expect([answer.status, stored('a')]).toEqual([400, undefined]);
    expect(answer.body.toString()).toContain('%23');
  });

  test('may be * for OPTIONS, while CONNECT gets 405', async () => {
    expect(await exchange('OPTIONS * HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n')).toMatch(
      /^HTTP\/1\.1 204 /,
    );
    expect(await exchange('CONNECT a:443 HTTP/1.1\r\nHost: a\r\n\r\n')).toMatch(
      /^HTTP\/1\.1 405 .*METHOD_NOT_ALLOWED/s,
    );
    expect((await call('GET', '/healthz')).status).toBe(200);
  });
});

describe('a cache', () => {
  const SAMPLES: Readonly<Record<string, string>> = {
    bucket: 'default',
    name: 'default',
    key: 'absent',
    id: 'n1',
    group: '1',
  };
  const targets = Object.values(ROUTES).map(({ path }) =>
    path.replace(/:(\w+)/g, (_, name: string) => SAMPLES[name]!),
  );

  test('may store nothing of any route, errors included', async () => {
    for (const path of [
      ...new Set(targets),
      '/',
      '/nowhere',
      '/v1/kv/nowhere/a',
      '/get',
      '/v1/kv/default?x=1',
    ]) {
      for (const method of ['GET', 'HEAD', 'OPTIONS', 'POST', 'PATCH']) {
        const answer = await call(method, path);
        expect([method, path, answer.headers.get('cache-control')]).toEqual([method, path, 'no-store']);
        // A stream of changes has no end.
        await answer.body?.cancel();
      }
    }
    expect(await exchange('no http\r\n\r\n')).toMatch(/^HTTP\/1\.1 400 .*cache-control: no-store/s);
    node.phase = { phase: 'failed', reason: 'sync failed' };
    expect((await call('GET', '/healthz')).headers.get('cache-control')).toBe('no-store');
  });

  test('may keep a value with its version, and asks each time whether it is the newest', async () => {
    const written = await call('PUT', KEY, { body: 'hello' });
    expect(written.headers.get('cache-control')).toBe('no-store');
    const tag = written.headers.get('etag') ?? '';
    for (const [headers, status] of [
      [{}, 200],
      [{ 'if-none-match': tag }, 304],
    ] as const) {
      for (const method of ['GET', 'HEAD']) {
        const answer = await call(method, KEY, { headers });
        expect([answer.status, answer.headers.get('cache-control'), answer.headers.get('etag')]).toEqual([
          status,
          'no-cache',
          tag,
        ]);
        // The length of the value or no length: 0 would mean that the value is empty (RFC 9110, 8.6).
        expect([null, '5']).toContain(answer.headers.get('content-length'));
      }
    }
  });
});

/** Sends headers with `Expect: 100-continue`, and returns the input until the server closes or `until` arrives. */
function withheld(head: string, until?: string): Promise<string> {
  const [host = '', port] = server.address.split(':');
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port: Number(port) });
    let text = '';
    socket.on('data', (chunk) => {
      text += chunk.toString('latin1');
      if (until !== undefined && text.includes(until)) socket.write('hello');
    });
    socket.on('close', () => resolve(text));
    socket.on('error', reject);
    socket.write(`${head}\r\nHost: a\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n`);
  });
}

describe('a client that waits before it sends the body', () => {
  test('gets 100 Continue if the request is acceptable', async () => {
    const answer = await withheld(`PUT ${KEY} HTTP/1.1\r\nConnection: close`, 'HTTP/1.1 100');
    expect(answer.match(/HTTP\/1\.1 \d+/g)).toEqual(['HTTP/1.1 100', 'HTTP/1.1 204']);
    expect(stored('greeting')).toBe('hello');
  });

  test.each([
    ['an unknown bucket', '/v1/kv/nowhere/a', '', 404],
    ['an unknown path', '/nowhere', '', 404],
    ['a method that the path lacks', '/v1/cluster', '', 405],
    ['a wrong parameter', `${KEY}?ttl=soon`, '', 400],
    ['a version that is not there', KEY, '\r\nIf-Match: "77"', 412],
    ['a key that must exist and does not', KEY, '\r\nIf-Match: *', 412],
  ])('gets the final answer at once for %s', async (_name, path, header, status) => {
    const answer = await withheld(`PUT ${path} HTTP/1.1${header}`);
    expect(answer.match(/HTTP\/1\.1 \d+/g)).toEqual([`HTTP/1.1 ${status}`]);
    expect(answer).toContain('application/problem+json');
  });

  test('gets an error at once for a failed or unsupported condition, or an unknown bucket', async () => {
    await call('PUT', KEY, { body: 'old' });
    expect(await withheld(`PUT ${KEY} HTTP/1.1\r\nIf-None-Match: *`)).toMatch(/^HTTP\/1\.1 412 /);
    await node.admin.buckets.create({ name: 'votes', replication: 'quorum', engine: 'memory', ttlMs: 0 });
    const answer = await withheld('PUT /v1/kv/votes/a HTTP/1.1\r\nIf-None-Match: *');
    expect(answer).toMatch(/^HTTP\/1\.1 409 .*READ_MODIFY_WRITE/s);
    await expectProblem(await call('POST', '/v1/kv/nowhere', { body: '[]' }), 404, 'UNKNOWN_BUCKET');
    expect(await withheld('POST /v1/kv/nowhere HTTP/1.1')).toMatch(/^HTTP\/1\.1 404 /);
    expect(await withheld('PATCH /v1/buckets/nowhere HTTP/1.1')).toMatch(/^HTTP\/1\.1 404 /);
  });
});
