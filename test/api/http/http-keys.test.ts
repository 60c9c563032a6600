/** Keys over HTTP: written, read, deleted, compared and set, and listed. */
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { startHttpServer } from '../../../src/api/http/index.js';
import { describeNode } from '../../support/fakes/fake-node.js';
import {
  base,
  call,
  exchange,
  expectProblem,
  KEY,
  node,
  openServerForEachTest,
  rawPath,
} from './http-fixture.js';

openServerForEachTest();

describe('a key', () => {
  test('is written, read, and deleted', async () => {
    const put = await call('PUT', KEY, { body: 'hello' });
    expect(put.status).toBe(204);
    const version = put.headers.get('etag');
    expect(version).toMatch(/^"\d+"$/);

    const got = await call('GET', KEY);
    expect(got.status).toBe(200);
    expect(await got.text()).toBe('hello');
    expect(got.headers.get('etag')).toBe(version);
    expect(got.headers.get('quoin-ttl')).toBeNull();
    expect(got.headers.get('content-type')).toBe('application/octet-stream');
    expect(got.headers.get('x-content-type-options')).toBe('nosniff');

    expect((await call('DELETE', KEY)).status).toBe(204);
    await expectProblem(await call('DELETE', KEY), 404, 'NOT_FOUND');
    await expectProblem(await call('GET', KEY), 404, 'NOT_FOUND');
  });

  test('answers HEAD with the headers of GET and no body', async () => {
    await call('PUT', `${KEY}?ttl=1h`, { body: 'hello' });
    const head = await call('HEAD', KEY);
    expect(head.status).toBe(200);
    expect(head.headers.get('content-length')).toBe('5');
    expect(head.headers.get('etag')).toMatch(/^"\d+"$/);
    expect(Number(head.headers.get('quoin-ttl'))).toBeGreaterThan(3000);
    expect(await head.text()).toBe('');
    expect((await call('HEAD', '/v1/kv/default/absent')).status).toBe(404);
  });

  test('may have an empty value', async () => {
    expect((await call('PUT', KEY)).status).toBe(204);
    const got = await call('GET', KEY);
    expect([got.status, await got.text()]).toEqual([200, '']);
  });

  test('holds any bytes under any key', async () => {
    await fc.assert(
      fc.property(
        fc.uint8Array({ minLength: 1, maxLength: 40 }),
        fc.uint8Array({ maxLength: 300 }),
        async (keyBytes, valueBytes) => {
          const path = `/v1/kv/default/${[...keyBytes].map((byte) => `%${byte.toString(16).padStart(2, '0')}`).join('')}`;
          expect((await rawPath('PUT', path, Buffer.from(valueBytes))).status).toBe(204);
          const got = await rawPath('GET', path);
          expect([got.status, got.body]).toEqual([200, Buffer.from(valueBytes)]);
          const stored = node.store.keyspace().get(Buffer.from(keyBytes));
          expect(stored?.value).toEqual(Buffer.from(valueBytes));
        },
      ),
      { numRuns: 40, seed: 11 },
    );
  });

  test('may hold slashes, percent signs and plus signs', async () => {
    await rawPath('PUT', '/v1/kv/default/a/b%2Fc+d%25', Buffer.from('x'));
    expect(node.store.keyspace().get(Buffer.from('a/b/c+d%'))?.value.toString()).toBe('x');
  });

  test('that is not percent-encoded correctly is refused', async () => {
    for (const path of ['/v1/kv/default/%zz', '/v1/kv/default/%4', '/v1/kv/default/a%']) {
      const answer = await rawPath('GET', path);
      expect([path, answer.status]).toEqual([path, 400]);
      expect(JSON.parse(answer.body.toString())).toMatchObject({ code: 'WRONG_ARGUMENTS' });
    }
  });

  test('over the limit is refused, as is a value over its limit, and the connection survives', async () => {
    await expectProblem(await call('GET', `/v1/kv/default/${'k'.repeat(1001)}`), 413, 'KEY_TOO_LARGE');
    expect((await call('PUT', `/v1/kv/default/${'k'.repeat(1000)}`, { body: 'v' })).status).toBe(204);
    const large = Buffer.alloc(100_001, 1);
    await expectProblem(await call('PUT', KEY, { body: large }), 413, 'VALUE_TOO_LARGE');
    const chunked = new ReadableStream({
      start(controller) {
        controller.enqueue(large);
        controller.close();
      },
    });
    const init = { method: 'PUT', body: chunked, duplex: 'half' } as RequestInit;
    await expectProblem(await fetch(base + KEY, init), 413, 'VALUE_TOO_LARGE');
    expect((await call('PUT', KEY, { body: large.subarray(1) })).status).toBe(204);

    const answers = await exchange(
      Buffer.concat([
        Buffer.from(`PUT ${KEY} HTTP/1.1\r\nhost: x\r\ncontent-length: ${large.length}\r\n\r\n`),
        large,
        Buffer.from('GET /healthz HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n'),
      ]),
    );
    expect(answers.match(/HTTP\/1\.1 \d+/g)).toEqual(['HTTP/1.1 413', 'HTTP/1.1 200']);
  });

  test('of the greatest length fits into a path', async () => {
    const roomy = await startHttpServer({ node, address: '127.0.0.1:0' });
    try {
      const path = `/v1/kv/default/${'%ff'.repeat(65536)}`;
      expect((await fetch(`http://${roomy.address}${path}`, { method: 'PUT', body: 'v' })).status).toBe(204);
      expect(await (await fetch(`http://${roomy.address}${path}`)).text()).toBe('v');
    } finally {
      await roomy.close();
    }
  });

  test('lives as long as its ttl says', async () => {
    let nowMs = Date.now();
    node.store.nowMs = () => nowMs;
    await call('PUT', `${KEY}?ttl=30s`, { body: 'v' });
    const ttl = Number((await call('GET', KEY)).headers.get('quoin-ttl'));
    expect(ttl).toBeGreaterThan(0);
    expect(ttl).toBeLessThanOrEqual(30);
    nowMs += 30_000;
    expect((await call('GET', KEY)).status).toBe(404);
    await expectProblem(await call('PUT', `${KEY}?ttl=30`, { body: 'v' }), 400, 'WRONG_ARGUMENTS');
  });

  test('gets the ttl of its bucket unless it has one of its own', async () => {
    const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now());
    onTestFinished(() => clock.mockRestore());
    await call('POST', '/v1/buckets', { body: JSON.stringify({ name: 'short', ttl: '10s' }) });
    await call('PUT', '/v1/kv/short/a', { body: 'v' });
    await call('PUT', '/v1/kv/short/b?ttl=0', { body: 'v' });
    expect((await call('GET', '/v1/kv/short/a')).headers.get('quoin-ttl')).toBe('10');
    expect((await call('GET', '/v1/kv/short/b')).headers.get('quoin-ttl')).toBeNull();
  });
});

describe('compare-and-set', () => {
  const put = (headers: Record<string, string>, body = 'v') => call('PUT', KEY, { body, headers });

  test('writes only over the version that was read', async () => {
    const first = (await put({})).headers.get('etag') ?? '';
    const second = await put({ 'if-match': first });
    expect(second.status).toBe(204);
    expect(second.headers.get('etag')).not.toBe(first);
    await expectProblem(await put({ 'if-match': first }, 'lost'), 412, 'CONDITION_FAILED');
    expect(await (await call('GET', KEY)).text()).toBe('v');
  });

  test('creates only what is absent', async () => {
    expect((await put({ 'if-none-match': '*' })).status).toBe(204);
    await expectProblem(await put({ 'if-none-match': '*' }), 412, 'CONDITION_FAILED');
  });

  test('replaces only a key that exists', async () => {
    await expectProblem(await put({ 'if-match': '*' }), 412, 'CONDITION_FAILED');
    await put({});
    expect((await put({ 'if-match': '*' })).status).toBe(204);
  });

  test('deletes only the version that was read', async () => {
    const version = (await put({})).headers.get('etag') ?? '';
    await expectProblem(
      await call('DELETE', KEY, { headers: { 'if-match': '"1234567"' } }),
      412,
      'CONDITION_FAILED',
    );
    expect((await call('DELETE', KEY, { headers: { 'if-match': version } })).status).toBe(204);
  });

  test('fails with 412 for an ETag that the node never issued', async () => {
    for (const tag of ['"0"', '"abc"', 'W/"1"', '""'])
      await expectProblem(await put({ 'if-match': tag }), 412, 'CONDITION_FAILED');
  });

  test('rejects malformed and unsupported conditions with 400', async () => {
    for (const headers of [
      { 'if-match': '1' },
      { 'if-match': '"1", "2"' },
      { 'if-none-match': '"1"' },
      { 'if-match': '*', 'if-none-match': '*' },
    ])
      await expectProblem(await put(headers), 400, 'WRONG_ARGUMENTS');
  });

  test('answers a conditional GET with 304 or 412, according to the ETag', async () => {
    const version = (await put({})).headers.get('etag') ?? '';
    const read = (headers: Record<string, string>) => call('GET', KEY, { headers });
    expect((await read({ 'if-none-match': version })).status).toBe(304);
    expect((await read({ 'if-none-match': `"1", ${version}` })).status).toBe(304);
    expect((await read({ 'if-none-match': '"999999"' })).status).toBe(200);
    expect((await read({ 'if-match': version })).status).toBe(200);
    expect((await read({ 'if-match': '"999999"' })).status).toBe(412);
  });
});

describe('the list of keys', () => {
  interface Page {
    readonly keys: (string | { readonly base64: string })[];
    readonly cursor: string | null;
  }
  const list = async (query: string) => (await (await call('GET', `/v1/kv/default${query}`)).json()) as Page;

  test('has every key with the prefix, page by page', async () => {
    for (let i = 0; i < 25; i++) await call('PUT', `/v1/kv/default/user:${i}`, { body: 'v' });
    await call('PUT', '/v1/kv/default/other', { body: 'v' });
    const found: unknown[] = [];
    let cursor = '0';
    let pages = 0;
    for (;;) {
      const page = await list(`?prefix=user:&limit=10&cursor=${cursor}`);
      expect(page.keys.length).toBeLessThanOrEqual(10);
      found.push(...page.keys);
      pages++;
      if (page.cursor === null) break;
      cursor = page.cursor;
    }
    expect(pages).toBeGreaterThan(2);
    expect(new Set(found)).toEqual(new Set(Array.from({ length: 25 }, (_, i) => `user:${i}`)));
    expect((await list('')).keys.length).toBe(26);
  });

  test('marks keys that are not text', async () => {
    await rawPath('PUT', '/v1/kv/default/%ff%00', Buffer.from('v'));
    expect((await list('?prefix=%ff')).keys).toEqual([{ base64: '/wA=' }]);
  });

  test('refuses bad limits and cursors', async () => {
    for (const query of ['?limit=0', '?limit=x', '?limit=10001', '?cursor=x', '?cursor=99999999999999999'])
      await expectProblem(await call('GET', `/v1/kv/default${query}`), 400, 'WRONG_ARGUMENTS');
  });
});

describe('the list of entries', () => {
  const list = async (query: string) =>
    (await (await call('GET', `/v1/entries/default${query}`)).json()) as {
      readonly entries: { readonly key: unknown; readonly value?: unknown; readonly version: string }[];
      readonly cursor: string | null;
    };

  test('has keys and values in order, page by page', async () => {
    const names = Array.from({ length: 25 }, (_, number) => `user:${number}`).sort();
    for (const name of names) await call('PUT', `/v1/kv/default/${name}`, { body: `of ${name}` });
    await call('PUT', '/v1/kv/default/other', { body: 'v' });
    for (const reverse of [false, true]) {
      const found: unknown[] = [];
      for (let cursor: string | null = ''; cursor !== null;) {
        const from: string = cursor === '' ? '' : `&cursor=${cursor}`;
        const page = await list(`?prefix=user:&limit=10&reverse=${reverse}${from}`);
        found.push(...page.entries.map(({ key }) => key));
        cursor = page.cursor;
      }
      expect(found).toEqual(reverse ? names.toReversed() : names);
    }
    const page = await list('?from=other&to=user:1');
    expect(page).toEqual({
      entries: [
        { key: 'other', value: 'v', version: expect.stringMatching(/^\d+$/) },
        { key: 'user:0', value: 'of user:0', version: expect.any(String) },
      ],
      cursor: null,
    });
    expect((await list('?keysOnly=true&limit=1')).entries).toEqual([
      { key: 'other', version: page.entries[0]?.version },
    ]);
  });

  test('marks keys and values that are not text', async () => {
    await rawPath('PUT', '/v1/kv/default/%ff%00', Buffer.from([254]));
    expect((await list('?from=%ff')).entries).toMatchObject([
      { key: { base64: '/wA=' }, value: { base64: '/g==' } },
    ]);
  });

  test('rejects invalid parameters and unknown buckets', async () => {
    for (const query of ['?limit=0', '?reverse=1', '?cursor=%2B', '?start=a'])
      await expectProblem(await call('GET', `/v1/entries/default${query}`), 400, 'WRONG_ARGUMENTS');
    await expectProblem(await call('GET', '/v1/entries/nowhere'), 404, 'UNKNOWN_BUCKET');
  });
});

describe('a key that another node leads', () => {
  const path = '/v1/kv/default/greeting?ttl=1h&redirect=true';

  test('is redirected to the leader with redirect=true', async () => {
    node.nodes = [describeNode('n1'), describeNode('n2', '127.0.0.1:1', 'n2.example:8001')];
    for (const { id } of node.groups) node.leaders.set(id, 'n2');
    const redirected = async (method: string, target: string): Promise<unknown[]> => {
      const answer = await call(method, target, { redirect: 'manual' });
      return [answer.status, answer.headers.get('location')];
    };
    // The leader never redirects, so a client cannot get into a redirect loop.
    expect(await redirected('PUT', path)).toEqual([
      307,
      'http://n2.example:8001/v1/kv/default/greeting?ttl=1h',
    ]);
    expect(await redirected('GET', '/get?redirect=true&key=a%20b')).toEqual([
      307,
      'http://n2.example:8001/get?key=a%20b',
    ]);
    expect(await redirected('GET', '/v1/kv/default/a&redirect=b?redirect=true')).toEqual([
      307,
      'http://n2.example:8001/v1/kv/default/a&redirect=b',
    ]);
    expect(await redirected('GET', '/put?key=a&value=b&redirect=false')).toEqual([200, null]);
    // The client would drop the password.
    const headers = { authorization: 'Basic YXBwOnNlY3JldA==' };
    expect((await call('GET', '/get?redirect=true&key=a', { redirect: 'manual', headers })).status).toBe(200);
    await expectProblem(await call('GET', '/get?key=a&redirect=perhaps'), 400, 'WRONG_ARGUMENTS');
  });

  test('is redirected to the leader for its own bucket', async () => {
    node.nodes = [describeNode('n1'), describeNode('n2', '127.0.0.1:1', 'n2.example:8001')];
    node.data.locate = (_slot, bucket) => ({ group: 1, leader: bucket?.name === 'default' ? 'n2' : 'n1' });
    expect((await call('GET', path.replace('ttl=1h&', ''), { redirect: 'manual' })).status).toBe(307);
  });

  test('is answered by the node that leads it', async () => {
    expect((await call('PUT', path, { body: 'x' })).status).toBe(204);
  });
});
