/** The wire format, rights and limits of Upstash's REST API. `test/process/data/upstash.test.ts` runs its packages. */
import { once } from 'node:events';
import { request } from 'node:http';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import type { ServedNode } from '../../../src/api/serve.js';
import { LIMITS } from '../../../src/base/limits.js';
import { ErrorReply } from '../../../src/keyspace/reply.js';
import { parseShebang } from '../../../src/store/scripts/shebang.js';
import { startSingleNode } from '../../support/processes/single-node.js';

const AS_APP = { authorization: 'Bearer app.any' };
let served: ServedNode;
let base: string;

beforeAll(async () => {
  served = await startSingleNode();
  base = `http://${served.addresses.http}/v1/upstash/default`;
});
beforeEach(async () => void (await run('FLUSHDB')));
afterAll(() => served.stop());

async function post(path: string, body: unknown, headers = {}): Promise<[number, unknown]> {
  const response = await fetch(base + path, { method: 'POST', headers, body: JSON.stringify(body) });
  return [response.status, await response.json()];
}

const run = async (...argv: unknown[]): Promise<unknown> =>
  ((await post('', argv))[1] as { result: unknown }).result;
const setRules = (...rules: string[]) => run('ACL', 'SETUSER', 'app', 'reset', 'on', 'nopass', ...rules);
const failure = (pattern: RegExp) => ({ error: expect.stringMatching(pattern) });
const split = (...lines: string[]): string[][] => lines.map((line) => line.split(' '));

test('base64 covers every string but a plain OK', async () => {
  const script = 'return {{ok="OK"},"\\255",{err="ERR x"},{double=1.5},{big_number="12"},{map={a=false}},7}';
  const commands = [...split('SET a OK', 'GET a', 'LPOP a'), ['EVAL', script, 0]];
  expect((await post('/pipeline', commands, { 'upstash-encoding': 'base64' }))[1]).toEqual([
    { result: 'OK' },
    { result: btoa('OK') },
    failure(/^WRONGTYPE/),
    { result: [...['OK', '\xff', 'ERR x', '1.5', '12'].map((text) => btoa(text)), [btoa('a'), null], 7] },
  ]);
});

test('results keep 64-bit integers, and the text of INFO', async () => {
  const response = await fetch(base, { method: 'POST', body: '["INCRBY","n","9223372036854775807"]' });
  expect(await response.text()).toBe('{"result":9223372036854775807}');
  expect(await run('INFO', 'server')).toContain('redis_version:');
});

test('numbers keep their digits, and strings their text', async () => {
  const numbers = [
    '1790000000000000001',
    '1790000000000000002',
    '-9007199254740993',
    '0.12345678901234567890',
    '1E400',
  ];
  const texts = ['\\', '",1790000000000000001,'];
  const body = `[["RPUSH","l",${texts.map((text) => JSON.stringify(text)).join()},true, ${numbers.join(' ,\n')}],["RPUSH","l",60.0,1e3]]`;
  await fetch(`${base}/pipeline`, { method: 'POST', body });
  expect(await run('LRANGE', 'l', 0, -1)).toEqual([...texts, 'true', ...numbers, '60', '1000']);
  expect((await fetch(base, { method: 'POST', body: '["ECHO",01790000000000000001]' })).status).toBe(400);
});

test('an invalid argument fails only its own command of a pipeline', async () => {
  const commands = [
    ['INCR', 'a'],
    ['HSET', 'h', 'b', null],
    [],
    ['GET', 'h'],
    ['SET', 'a', {}],
    ['INCR', 'a'],
  ];
  expect(await post('/pipeline', commands)).toEqual([
    200,
    [
      { result: 1 },
      failure(/^ERR \[1\]\[3\]: must be/),
      failure(/empty/),
      { result: null },
      failure(/must be/),
      { result: 2 },
    ],
  ]);
  expect(await post('/pipeline', [[null]])).toEqual([200, [failure(/must be/)]]);
});

test.each([
  ['', [], 400, /empty/],
  ['', { set: 'a' }, 400, /JSON list/],
  ['', ['SET', 'a', null], 400, /\[2\]: must be a string/],
  ['', ['JSON.GET', 'a'], 400, /unknown command/],
  ['', ['EVALSHA', '0'.repeat(40), 0], 400, /^NOSCRIPT/],
  ['?_token=x', ['SET', 'a', 1], 400, /_token/],
  ['-absent', ['SET', 'a', 1], 404, /no bucket/],
  ['/set/a/1', [], 404, /no POST/],
  ['/pipeline', ['SET', 'a', 1], 400, /must be a list/],
  ['/pipeline', split('SET a 1', 'SELECT 1'), 501, /connection of its own/],
  ['/multi-exec', split('SET a 1', 'Exec', 'MULTI'), 501, /'Exec' is not supported/],
  ['/multi-exec', [...split('SET a 1'), ['SET', 'b', null]], 400, /must be a string/],
  ['/multi-exec', split('SET a 1', 'GET'), 400, /wrong number of arguments/],
])('%s %j fails with an error, and writes nothing', async (path, body, status, pattern) => {
  expect(await post(path, body)).toMatchObject([status, failure(pattern)]);
  expect(await run('DBSIZE')).toBe(0);
});

test("commands have the user's rights, and pages of other origins have none", async () => {
  await setRules('+set', '+eval', '~app:*');
  const commands = [...split('SET app:a 1', 'SET b 1'), ['EVAL', 'redis.call("SET","b",1)', 0]];
  expect((await post('/pipeline', commands, AS_APP))[1]).toEqual([
    { result: 'OK' },
    failure(/^NOPERM/),
    failure(/key/),
  ]);
  await setRules('+@all', '~*', 'bucket:other');
  const write = ['SET', 'b', 1];
  expect(await post('', write, AS_APP)).toEqual([400, failure(/^NOPERM/)]);
  expect(await post('', write, { authorization: 'Bearer eve.x' })).toMatchObject([401, failure(/password/)]);
  expect(await post('', write, { 'sec-fetch-site': 'cross-site' })).toMatchObject([403, failure(/web page/)]);
  expect(await run('KEYS', '*')).toEqual(['app:a']);
});

test('a transaction whose MULTI is rejected writes nothing', async () => {
  await setRules('+@all', '-multi', '~*');
  expect(await post('/multi-exec', split('SET a 1'), AS_APP)).toEqual([400, failure(/^NOPERM.*multi/)]);
  expect(await run('DBSIZE')).toBe(0);
});

test('a user that is removed while its body arrives writes nothing', async () => {
  await setRules('+@all', '~*');
  const sending = request(base, { method: 'POST', headers: { ...AS_APP, expect: '100-continue' } });
  await once(sending, 'continue');
  await run('ACL', 'DELUSER', 'app');
  const [response] = await once(sending.end('["SET","a",1]'), 'response');
  sending.destroy();
  expect([response.statusCode, await run('DBSIZE')]).toEqual([401, 0]);
});

test('a blocked command ends when its client leaves', async () => {
  const sending = request(base, { method: 'POST' }).on('error', () => undefined);
  sending.end('["BLPOP","jobs",0]');
  await expect.poll(() => run('CLIENT', 'LIST')).toMatch(/name=upstash.*cmd=blpop/);
  sending.destroy();
  await expect
    .poll(() => run('CLIENT', 'LIST'), { timeout: LIMITS.maxConsoleBlockMs - 2000 })
    .not.toContain('blpop');
});

test('long batches complete, and one with too many arguments is rejected', async () => {
  const counts = Array.from({ length: 1200 }, (_, index) => ({ result: index + 1 }));
  for (const path of ['/pipeline', '/multi-exec']) {
    expect(
      await post(
        path,
        counts.map(() => ['INCR', path]),
      ),
    ).toEqual([200, counts]);
    expect(await post(path, [])).toEqual([200, []]);
  }
  expect(await run('SET', 'a', '",'.repeat(LIMITS.maxArguments))).toBe('OK');
  const tooMany = new Array(LIMITS.maxArguments + 1).fill(1);
  expect(await post('', tooMany)).toMatchObject([413, failure(/at most/)]);
});

test('replies beyond the limit of a connection are replaced by errors', async () => {
  const sizeBytes = 100_000;
  await run('SET', 'a', 'x'.repeat(sizeBytes));
  const { maxConnectionHeldBytes } = LIMITS;
  Object.assign(LIMITS, { maxConnectionHeldBytes: 2.5 * sizeBytes });
  // KEYS is awaited, so the connection itself holds only one value at a time.
  const commands = split('GET a', 'KEYS b', 'GET a', 'KEYS b', 'GET a', 'INCR n');
  const [, replies] = await post('/pipeline', commands).finally(() =>
    Object.assign(LIMITS, { maxConnectionHeldBytes }),
  );
  expect((replies as unknown[]).slice(4)).toEqual([failure(/replies of this pipeline/), { result: 1 }]);
});

test.each(['flags=allow-key-locking', 'script_name=limit'])(
  'a shebang may have %s from level 4',
  (option) => {
    const source = Buffer.from(`#!lua ${option} flags=no-writes\nreturn 1`);
    expect(parseShebang(source, 3)).toBeInstanceOf(ErrorReply);
    expect(parseShebang(source, 4)).toEqual(new Set(['no-writes']));
  },
);

test('a pipeline whose connection is killed after a write has an unknown outcome', async () => {
  onTestFinished(changeLimits({ maxConsoleBlockMs: 600_000 }));
  const pipeline = post('/pipeline', split('INCR n', 'BLPOP list 0'));
  await expect.poll(() => run('GET', 'n')).toBe('1');
  await run('CLIENT', 'KILL', 'TYPE', 'normal');
  expect((await pipeline)[1]).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});
