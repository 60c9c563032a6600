/** The routes through which the dashboard shows and changes data: details of keys, pages of elements, the console, and the slow log. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { ServedNode } from '../../../src/api/serve.js';
import type { CallerRights, ElementPageJson, SlowCommands } from '../../../src/api/status/key-details.js';
import { startSingleNode } from '../../support/processes/single-node.js';
import { expectProblem } from './http-fixture.js';

type Command = readonly (string | number | { readonly base64: string })[];

let served: ServedNode;
let headers: Record<string, string>;

beforeAll(async () => {
  served = await startSingleNode();
});

beforeEach(async () => {
  headers = {};
  await run(['FLUSHDB']);
});

afterAll(() => served.stop());

const get = (path: string): Promise<Response> => fetch(`http://${served.addresses.http}${path}`, { headers });
const post = (path: string, body: unknown): Promise<Response> =>
  fetch(`http://${served.addresses.http}${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
const readPage = async (query: string): Promise<ElementPageJson> =>
  (await (await get(`/v1/elements/default?${query}`)).json()) as ElementPageJson;

async function run(...commands: readonly Command[]): Promise<string[]> {
  const response = await post('/v1/console/default', commands);
  expect(response.status).toBe(200);
  return ((await response.json()) as { replies: { text: string }[] }).replies.map(({ text }) => text);
}

async function logInWith(...rules: readonly string[]): Promise<void> {
  expect(await run(['ACL', 'SETUSER', 'app', 'reset', 'on', 'nopass', ...rules])).toEqual(['OK']);
  headers = { authorization: `Basic ${btoa('app:any')}` };
}

const range = (count: number): number[] => Array.from({ length: count }, (_, index) => index);

describe('the console', () => {
  test('formats replies as redis-cli does, and escapes what is not text', async () => {
    const replies = await run(
      ['HSET', 'h', 'f', '\u001b[2J\u009b'],
      ['HSCAN', 'h', 0],
      ['ECHO', { base64: '/wA=' }],
      ['GET', 'absent'],
      ['GET', 'h'],
      ['MULTI'],
      ['INCR', 'n'],
      ['EXEC'],
    );
    expect(replies).toEqual([
      '(integer) 1',
      '1) "0"\n2) 1) "f"\n   2) "\\u001b[2J\\u009b"',
      '"\\xff\\x00"',
      '(nil)',
      expect.stringMatching(/^\(error\) WRONGTYPE /),
      ...['OK', 'QUEUED', '1) (integer) 1'],
    ]);
    expect((await run(['INFO', 'server']))[0]).toContain('# Server\nredis_version:');
  });

  test('truncates long strings and long arrays', async () => {
    await run(['SETRANGE', 'long', 2_000_000, 'x'], ['RPUSH', 'list', ...range(3000)]);
    const [long = '', list = ''] = await run(['GET', 'long'], ['LRANGE', 'list', 0, -1]);
    expect(long).toMatch(/… \(2000001 bytes\)$/);
    expect(list).toMatch(/\n1000\) "999"\n… \(2000 more\)$/);
    expect(long.length + list.length).toBeLessThan(100_000);
  });

  test("has the user's rights, also in transactions and scripts, and records denials", async () => {
    await logInWith('+@read', '+multi', '+exec', '+eval', '~app:*');
    expect(
      await run(['ACL', 'WHOAMI'], ['SET', 'app:1', 1], ['GET', 'other'], ['CONFIG', 'GET', '*']),
    ).toEqual(range(4).map(() => expect.stringContaining('NOPERM')));
    expect((await run(['MULTI'], ['DEL', 'app:1'], ['EXEC']))[2]).toContain('EXECABORT');
    expect((await run(['EVAL', "return redis.call('SET', KEYS[1], 1)", 1, 'app:1']))[0]).toContain('(error)');
    expect((await run(['QUOIN.CALL', 'default', 'HSET', 'app:1', 'f', 1]))[0]).toContain('NOPERM');
    expect(await run(['GET', 'app:1'])).toEqual(['(nil)']);
    headers = {};
    expect((await run(['ACL', 'LOG']))[0]).toContain('"other"');
  });

  test('does not leave the buckets of the user', async () => {
    await logInWith('+@all', '~*', 'bucket:sessions');
    expect((await run(['GET', 'k']))[0]).toContain("'default' bucket");
  });

  test('runs nothing of a request with a command that needs its own connection', async () => {
    for (const command of [
      ['aUth', 'a', 'b'],
      ['HELLO', 3],
      ['RESET'],
      ['SUBSCRIBE', 'c'],
      ['CLIENT', 'reply', 'off'],
      ['SHUTDOWN'],
      ['SELECT', 1],
    ]) {
      const response = await post('/v1/console/default', [['SET', 'k', 1], command]);
      expect(await response.json()).toMatchObject({ code: 'NOT_SUPPORTED' });
    }
    for (const body of [[['SET', 'k', 1], ['MULTI']], [[]], ['GET'], [[null]]])
      await expectProblem(await post('/v1/console/default', body), 400, 'WRONG_ARGUMENTS');
    expect(await run(['GET', 'k'])).toEqual(['(nil)']);
  });

  test('leaves no connection behind, also when it is killed', async () => {
    await run(['PING']);
    const [clients = ''] = await run(['CLIENT', 'LIST']);
    expect(clients.match(/name=console/g)).toHaveLength(1);
    const killed = await post('/v1/console/default', [
      ['CLIENT', 'KILL', 'USER', 'default', 'SKIPME', 'no'],
      ['PING'],
    ]);
    expect(await killed.json()).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });
});

test('pages of other sites can use neither the console nor the editor', async () => {
  for (const foreign of [{ 'sec-fetch-site': 'cross-site' }, { origin: 'http://127.0.0.1:3000' }]) {
    headers = foreign;
    for (const path of ['/v1/console/default', '/v1/elements/default?version=0'])
      await expectProblem(await post(path, [['SADD', 'k', 1]]), 403, 'CROSS_ORIGIN');
  }
  headers = {};
  expect(await run(['EXISTS', 'k'])).toEqual(['(integer) 0']);
});

test('users learn their rights, whose digest changes with their rules', async () => {
  const read = async (key: string): Promise<CallerRights> =>
    (await (
      await get(`/v1/rights?bucket=default&key=${key}&command=get&command=set`)
    ).json()) as CallerRights;
  await logInWith('+@read', '~app:*', 'bucket:default');
  const before = await read('app:1');
  expect(before).toMatchObject({
    user: 'app',
    hasUsers: true,
    readableBuckets: ['default'],
    denied: ['set'],
  });
  expect(await read('secret')).toEqual({ ...before, denied: ['get', 'set'] });
  await expectProblem(await get('/v1/rights?command=get'), 400, 'WRONG_ARGUMENTS');
  await expectProblem(await get('/v1/rights?bucket=default&key=k&command=fly'), 400, 'WRONG_ARGUMENTS');
  headers = {};
  await logInWith('+@all', '%W~*');
  const after = await read('app:1');
  expect([after.readableBuckets, after.digest === before.digest]).toEqual([[], false]);
});

test('keys are described as far as the user may read them', async () => {
  await run(['SET', 'app:s', 'hello', 'EX', 100], ['ZADD', 'app:z', 1, 'a', 2, 'b'], ['SET', 'secret', 1]);
  await logInWith('+@read', '-zcard', '~app:*');
  expect(await (await post('/v1/describe/default', ['app:s', 'app:z', 'app:none', 'secret'])).json()).toEqual(
    {
      keys: [
        { type: 'string', size: 5, ttlMs: expect.any(Number) },
        { type: 'zset', ttlMs: null },
        { type: 'none' },
        {},
      ],
    },
  );
  await expectProblem(await post('/v1/describe/default', range(1001).map(String)), 413, 'REQUEST_TOO_LARGE');
});

describe('the elements of a collection', () => {
  test.each([
    ['hash', (n: number) => ['HSET', 'k', n, 'v']],
    ['list', (n: number) => ['RPUSH', 'k', n]],
    ['set', (n: number) => ['SADD', 'k', n]],
    ['zset', (n: number) => ['ZADD', 'k', n, n]],
    ['stream', () => ['XADD', 'k', '*', 'f', 'v']],
  ])('come page by page in a %s, each once', async (type, add) => {
    // The smaller collection is inline, unless it is a sorted set or a stream.
    for (const [count, reverse] of [
      [25, false],
      [25, true],
      [200, false],
      [200, true],
    ] as const) {
      await run(['DEL', 'k']);
      for (let first = 0; first < count; first += 25) await run(...range(25).map((n) => add(first + n)));
      const names: unknown[] = [];
      for (let cursor: string | null = ''; cursor !== null;) {
        const page = await readPage(
          `key=k&type=${type}&limit=10&reverse=${reverse}${cursor && `&cursor=${cursor}`}`,
        );
        expect(page.elements.length).toBeLessThanOrEqual(10);
        names.push(...page.elements.map(({ name }) => name));
        cursor = page.cursor;
      }
      expect([names.length, new Set(names).size]).toEqual([count, count]);
    }
  });

  test('are truncated between characters, and fewer come when they are large', async () => {
    for (const _ of range(12)) await run(['RPUSH', 'k', '€'.repeat(300_000)]);
    const { elements, cursor } = await readPage('key=k&type=list');
    expect(elements[0]).toEqual({ name: '0', value: { start: '€'.repeat(341), sizeBytes: 900_000 } });
    expect([elements.length, cursor]).toEqual([10, '10']);
  });

  test('change only while the collection is as the page showed it', async () => {
    await run(['RPUSH', 'k', 'a', 'b']);
    const stale = await readPage('key=k&type=list');
    await run(['LSET', 'k', 0, 'c']);
    const change = (version: string, ...commands: Command[]) =>
      post(`/v1/elements/default?version=${version}`, commands);
    await expectProblem(await change(stale.version, ['LSET', 'k', 0, 'x']), 412, 'CONDITION_FAILED');
    const { version } = await readPage('key=k&type=list');
    await expectProblem(
      await change(version, ['LMOVE', 'k', 'other', 'LEFT', 'LEFT']),
      400,
      'WRONG_ARGUMENTS',
    );
    expect((await change(version, ['LSET', 'k', 1, 'x'], ['LREM', 'k', 1, 'x'])).status).toBe(204);
    expect(await run(['LRANGE', 'k', 0, -1])).toEqual(['1) "c"']);
  });

  test('keep the TTL of a field with the right to HSET, which allows no other use of HSETEX', async () => {
    await run(['HSETEX', 'app:h', 'EX', 100, 'FIELDS', 1, 'f', 'old']);
    await logInWith('+@read', '+hset', '~app:*');
    const change = async (key: string, ...options: string[]): Promise<number> => {
      const { version } = await readPage('key=app:h&type=hash');
      const command = ['HSETEX', key, ...options, 'FIELDS', 1, 'f', 'new'];
      return (await post(`/v1/elements/default?version=${version}`, [command])).status;
    };
    expect(await change('app:h', 'FXX', 'EX', '1')).toBe(403);
    expect(await change('secret', 'FXX', 'KEEPTTL')).toBe(403);
    expect(await change('app:h', 'FXX', 'KEEPTTL')).toBe(204);
    expect(await run(['HGET', 'app:h', 'f'], ['HTTL', 'app:h', 'FIELDS', 1, 'f'])).toEqual([
      '"new"',
      expect.stringMatching(/\(integer\) \d+$/),
    ]);
  });

  test('need the right to each command', async () => {
    await logInWith('+@read', '~app:*');
    await expectProblem(await get('/v1/elements/default?key=secret&type=hash'), 403, 'NOT_PERMITTED');
    await expectProblem(
      await post('/v1/elements/default?version=0', [['SADD', 'app:1', 1]]),
      403,
      'NOT_PERMITTED',
    );
  });
});

test('counting keys does not start the logs of built-in buckets that were never used', async () => {
  const { buckets } = (await (await get('/v1/cluster/usage')).json()) as { buckets: object[] };
  expect(buckets).toContainEqual({ name: 'mencius', keys: 0, dataBytes: 0 });
  expect(served.node.status.map()?.logs).toBeUndefined();
});

test('the slow log has a script as it was sent', async () => {
  await run(['CONFIG', 'SET', 'slowlog-log-slower-than', 0]);
  await run(['EVAL', 'return 1', 1, 'k']);
  expect((await run(['SLOWLOG', 'GET', 1]))[0]).toMatch(/1\) "eval"\s+2\) "return 1"\s+3\) "1"\s+4\) "k"/);
});

test('the slow log and the usage of buckets need their rights', async () => {
  await run(['CONFIG', 'SET', 'slowlog-log-slower-than', 0]);
  await run(['SET', 'k', 'two words']);
  const { commands, missingNodes } = (await (await get('/v1/cluster/slowlog')).json()) as SlowCommands;
  expect([commands[0], missingNodes]).toEqual([
    expect.objectContaining({ node: 'n1', command: 'set k "two words"' }),
    [],
  ]);
  const readUsage = async () =>
    ((await (await get('/v1/cluster/usage')).json()) as { buckets: object[] }).buckets[0];
  // A node reuses the sizes that it has gathered for a moment.
  await expect.poll(readUsage).toEqual({
    name: 'default',
    keys: 1,
    dataBytes: expect.toSatisfy((bytes: number) => bytes >= 10),
  });
  await logInWith('+get', '~*');
  await expectProblem(await get('/v1/cluster/slowlog'), 403, 'NOT_PERMITTED');
  expect(await readUsage()).toEqual({ name: 'default' });
});

test('the slow log hides the arguments that its reader may not read', async () => {
  await run(['CONFIG', 'SET', 'slowlog-log-slower-than', 0]);
  await run(['SET', 'k', 'secret']);
  await logInWith('+slowlog', '+get', '~other:*');
  const readLog = async (): Promise<string> => (await get('/v1/cluster/slowlog')).text();
  await expect.poll(readLog).toContain('set (redacted)');
  expect(await readLog()).not.toContain('secret');
});
