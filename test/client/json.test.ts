/** What a JSON handle accepts, it reads back. */
import { randomUUID } from 'node:crypto';
import { inspect } from 'node:util';
import { deserialize, serialize } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { z } from 'zod';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import {
  type Bucket,
  InvalidValueError,
  type StandardSchema,
  type TextCodec,
} from '../../src/client/index.js';
import { type OpenWay, openWay } from '../support/bucket-ways.js';
import { MachineStore } from '../support/nodes/machine-store.js';

const codec: TextCodec = {
  stringify: (value) => serialize(value).toString('base64'),
  parse: (text) => deserialize(Buffer.from(text, 'base64')),
};

let open: OpenWay;
let bucket: Bucket;

beforeAll(async () => {
  open = await openWay('an embedded node');
  bucket = open.bucket();
  return () => open.close();
});
beforeEach(() => open.nodes[0]!.store.keyspace().clear());

test.each<readonly [string, StandardSchema | undefined, unknown]>([
  ['a date', z.object({ at: z.date() }), { at: new Date(5) }],
  ['a date that would become text', z.any(), { at: new Date(5) }],
  ['a set', z.set(z.string()), new Set(['a'])],
  ['a map without a schema', undefined, { tags: new Map([['a', 1]]) }],
  ['an error', undefined, { error: new Error('lost') }],
  ['a typed array', undefined, new Float32Array([1])],
  ['a big integer', z.bigint(), 5n],
  ['infinity', z.unknown(), [Number.POSITIVE_INFINITY]],
  ['undefined in a list', z.array(z.string().nullish()), [undefined]],
  ['bytes', z.instanceof(Uint8Array), new Uint8Array([1])],
])('%s is rejected as plain JSON, and round-trips with a codec', async (_, schema, value) => {
  const refused = { code: 'WRONG_ARGUMENTS', key: 'key', remedy: expect.stringContaining('codec') };
  await expect(bucket.json(schema!).set('key', value)).rejects.toMatchObject(refused);
  await expect(bucket.list('key').json(schema!).push(value)).rejects.toMatchObject(refused);
  const rich = bucket.json(schema!, { codec });
  expect(await rich.has('key')).toBe(false);
  await rich.transaction((tx) => tx.set('key', value));
  expect([await rich.get('key'), await rich.delete('key')]).toEqual([value, true]);
  const list = bucket.list('key').json(schema!, { codec });
  await list.push(value);
  expect(await list.pop()).toEqual(value);
});

test('defaults are stored, stripped fields are not, and a transform is applied once', async () => {
  const users = bucket.json(
    z.array(
      z.object({ id: z.string().default(randomUUID), tags: z.string().transform((text) => text.split(',')) }),
    ),
  );
  await users.set('key', [{ tags: 'a,b', ...{ password: 'secret' } }]);
  const [read] = (await users.get('key'))!;
  expect([read?.tags, await bucket.json().get('key')]).toEqual([['a', 'b'], [{ id: read?.id, tags: 'a,b' }]]);
});

test('a schema may rename fields', async () => {
  const renamed = bucket.json(z.object({ old: z.string() }).transform(async ({ old }) => ({ name: old })));
  await renamed.set('key', { old: 'Ada' });
  expect(await renamed.get('key')).toEqual({ name: 'Ada' });
});

test('entries and watch skip collections, but not values or keys that only look internal', async () => {
  const json = bucket.json();
  const lookalike = { type: 'hash', size: 1 };
  using changes = json.watch();
  await changes.ready();
  await bucket.hash('a').set('field', '1');
  await bucket.set('b', JSON.stringify(lookalike));
  await json.set('c:computing', lookalike);
  await json.delete('c:computing');
  await json.set('{lock}smith', 1);
  const keys: string[] = [];
  for await (const { key } of json.entries()) keys.push(key);
  expect(keys).toEqual(['b', '{lock}smith']);
  const seen = await Promise.all([1, 2, 3, 4].map(async () => (await changes.next()).value));
  expect(seen.map(({ type, key }) => `${type} ${key}`)).toEqual([
    'put b',
    'put c:computing',
    'delete c:computing',
    'put {lock}smith',
  ]);
});

class Money {
  readonly #cents = 5;
  get cents(): number {
    return this.#cents;
  }
}

test.each<readonly [string, unknown]>([
  ['an instance with only private fields', new Money()],
  ['such an instance without methods', runInNewContext('new (class { #cents = 5 })')],
  [
    'compiled private fields',
    runInNewContext('const a = new WeakMap(); new (class { constructor() { a.set(this, 5) } b() {} })'),
  ],
  ['an error with a code', Object.assign(new Error('lost'), { code: 'E' })],
  ['a map with a field', Object.assign(new Map([[1, 2]]), { name: 'a' })],
  ['inherited fields', Object.create({ a: 1 })],
  ['headers', new Headers({ a: '1' })],
  ['a query', new URLSearchParams('a=1')],
  ['a weak map', new WeakMap()],
  ['an iterator', [1].values()],
  ['an invalid date', new Date(Number.NaN)],
  ['a function in an array', [() => 1]],
])('a write is rejected if JSON would lose %s', async (_, value) => {
  for (const json of [bucket.json(), bucket.json(z.unknown())])
    await expect(json.set('key', { value })).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
  expect(await bucket.has('key')).toBe(false);
});

test('a write is rejected if its codec would lose private fields', async () => {
  await expect(bucket.json(undefined, { codec }).set('key', new Money())).rejects.toThrow('would change');
});

test.each<readonly [string, unknown, unknown]>([
  ['a date', new Date(0), '1970-01-01T00:00:00.000Z'],
  ['a buffer', Buffer.from('a'), { type: 'Buffer', data: [97] }],
  ['an instance', Object.assign(new Money(), { a: 1 }), { a: 1 }],
  ['toJSON', { toJSON: () => 'text' }, 'text'],
  ['a method', { method() {} }, {}],
  ['undefined in an array', [undefined], [null]],
  ['a hole in an array', Object.assign([], { 1: 1 }), [null, 1]],
])('without a schema, each write rejects %s, and the remedy stores its JSON', async (_, part, stored) => {
  const refused = { code: 'WRONG_ARGUMENTS', remedy: expect.stringContaining('JSON.parse(JSON.stringify(') };
  for (const value of [part, { nested: [{ part }] }])
    for (const write of [
      () => bucket.json().set('key', value),
      () => bucket.json(undefined, { upgrade: (old) => old }).getOrSet('key', () => value),
      () => bucket.json().transaction((tx) => tx.set('key', value)),
      () => bucket.hash('key').json().set('field', value),
      () => bucket.list('key').json().push(value),
    ])
      await expect(write()).rejects.toMatchObject(refused);
  expect(await bucket.has('key')).toBe(false);
  await bucket.json().set('key', JSON.parse(JSON.stringify(part)));
  expect(await bucket.json().get('key')).toEqual(stored);
});

test.each<readonly [string, unknown, unknown]>([
  ['a field that is undefined', { a: undefined, b: null }, { b: null }],
  ['no prototype', Object.assign(Object.create(null) as object, { a: 1 }), { a: 1 }],
  ['another realm', runInNewContext('({ a: {}, b: [1] })'), { a: {}, b: [1] }],
  ['a field named toJSON', { toJSON: 1 }, { toJSON: 1 }],
])('without a schema, an object with %s is stored', async (_, value, stored) => {
  await bucket.json().set('key', value);
  expect(await bucket.json().get('key')).toStrictEqual(stored);
});

test('a schema takes an instance as its input', async () => {
  const json = bucket.json(z.object({ cents: z.int(), at: z.coerce.date() }));
  await json.set('key', Object.assign(new Money(), { at: new Date(5) }));
  expect(await json.get('key')).toEqual({ cents: 5, at: new Date(5) });
});

describe('a stored value that fails its schema', () => {
  const OLD = '"old"';
  const STORED = Object.entries({ a: OLD, b: '1', c: OLD, d: '2' });
  const Count = z.number();
  const invalid = { code: 'WRONG_TYPE', raw: OLD };
  const store = new MachineStore();
  let way: OpenWay;
  let data: Bucket;
  let buckets = 0;
  let reported: InvalidValueError[];
  const onInvalid = (error: InvalidValueError): unknown => reported.push(error);

  /** Returns the values of a loop, followed by its error. */
  async function drain(loop: AsyncIterable<unknown>, limit = Number.POSITIVE_INFINITY): Promise<unknown[]> {
    const seen: unknown[] = [];
    try {
      for await (const value of loop) if (seen.push(value) === limit) break;
    } catch (error) {
      seen.push(error);
    }
    return seen;
  }

  beforeAll(async () => {
    store.machine.level = HIGHEST_LEVEL;
    way = await openWay('an embedded node', {}, store);
    return () => way.close();
  });
  beforeEach(async () => {
    reported = [];
    store.createTogether(`data${++buckets}`);
    data = way.bucket(`data${buckets}`);
    await bucket.setMany(STORED);
    await data.hash('hash').setMany(STORED);
    for (const [index, [, n]] of STORED.entries()) {
      await data.list('list').push(n);
      await data.stream('stream').add({ n }, { id: `${index + 1}` });
    }
  });

  test('stays out of a logged error, unless that has its only copy', async () => {
    const list = data.list('list').json(Count);
    expect(await list.at(0).catch(inspect)).not.toContain(OLD);
    expect(await list.shift().catch(inspect)).toContain(OLD);
  });

  test('is attached to the non-definite error of a pop, even if the schema throws', async () => {
    const list = data.list('list').json(Count, { onInvalid });
    await expect(list.at(0)).rejects.toMatchObject({ ...invalid, index: 0, definite: true });
    await expect(list.slice()).rejects.toBeInstanceOf(InvalidValueError);
    await expect(list.shift()).rejects.toMatchObject({ ...invalid, definite: false });
    expect(await list.shift()).toBe(1);
    await expect(list.json(z.string().transform(BigInt)).shift()).rejects.toMatchObject({
      ...invalid,
      cause: expect.any(SyntaxError),
    });
    await expect(data.json(Count).get('list')).rejects.not.toBeInstanceOf(InvalidValueError);
    expect(reported).toEqual([]);
  });

  test.each<readonly [string, (options: { onInvalid?: typeof onInvalid }) => AsyncIterable<unknown>, object]>(
    [
      ['a bucket', (options) => bucket.json(Count, options).entries({ limit: 2 }), { key: 'a' }],
      ['a list', (options) => data.list('list').json(Count, options).values({ pageSize: 1 }), { index: 0 }],
      [
        'a hash',
        (options) => data.hash('hash').json(Count, options),
        { field: expect.stringMatching(/a|c/) },
      ],
      [
        'a stream',
        (options) => data.stream('stream').json(Count, options).entries({ limit: 2 }),
        { id: '1-0', field: 'n' },
      ],
    ],
  )('does not hide the valid values of %s', async (_, loop, location) => {
    const valid = await drain(loop({ onInvalid }));
    expect([valid.length, reported]).toMatchObject([2, [{ ...invalid, ...location }, invalid]]);
    expect(await drain(loop({}))).toMatchObject([...valid, { ...invalid, ...location, others: [invalid] }]);
  });

  test('is reported on a break from a loop, but does not mask an abort', async () => {
    const list = data.list('list').json(Count);
    expect(await drain(list, 1)).toMatchObject([1, invalid]);
    const stopping = new AbortController();
    const loop = list.values({ signal: stopping.signal })[Symbol.asyncIterator]();
    await loop.next();
    stopping.abort(new Error('stopped'));
    await expect(loop.next()).rejects.toThrow('stopped');
  });

  test('is undefined in getMany only with onInvalid, and never in a transaction', async () => {
    const hash = data.hash('hash');
    for (const json of [bucket.json(Count, { onInvalid }), hash.json(Count, { onInvalid })])
      expect(await json.getMany(['a', 'b'])).toEqual([undefined, 1]);
    for (const json of [bucket.json(Count), hash.json(Count)])
      await expect(json.getMany(['a', 'b'])).rejects.toMatchObject(invalid);
    await expect(
      bucket.json(Count, { onInvalid }).transaction((tx) => tx.getMany(['a'])),
    ).rejects.toMatchObject(invalid);
    expect(reported).toHaveLength(2);
  });

  test('stays pending in a consumer group, and does not block later entries', async () => {
    const strict = data.stream('stream').json(Count).group('workers');
    const lenient = data.stream('stream').json(Count, { onInvalid }).group('workers');
    await strict.create();
    await expect(strict.read('one', { limit: 2 })).rejects.toMatchObject({
      ...invalid,
      id: '1-0',
      definite: false,
      entries: [{ fields: { n: 1 } }],
    });
    expect(await lenient.read('one')).toEqual([{ id: '4-0', fields: { n: 2 } }]);
    expect([await lenient.read('one'), await lenient.pendingCount()]).toEqual([[], 4]);
    await expect(strict.claim('two', { minIdleMs: 0 })).rejects.toMatchObject({ id: '1-0' });
    for (const group of [strict, lenient])
      expect(await group.claim('two', { minIdleMs: 0 })).toMatchObject([{ id: '2-0' }]);
    expect(reported.map(({ id }) => id)).toEqual(['3-0', '1-0']);
  });

  test('fails follow with a position to resume from, or is skipped with onInvalid', async () => {
    const stream = data.stream('stream').json(Count);
    expect(await drain(stream.follow({ after: '1-0' }))).toMatchObject([
      { id: '2-0' },
      { ...invalid, position: '3-0' },
    ]);
    expect(await drain(stream.json(Count, { onInvalid }).follow(), 2)).toMatchObject([
      { id: '2-0' },
      { id: '4-0' },
    ]);
  });

  test('is converted by an upgrade whose promise is of another realm, as under Jest', async () => {
    const upgrade = (stored: unknown): unknown =>
      runInNewContext('Promise.resolve(value)', { value: stored === 'old' ? 0 : stored });
    expect(await bucket.json(Count, { upgrade }).getMany(['a', 'b'])).toEqual([0, 1]);
  });

  test('is converted by upgrade, which must not change current values', async () => {
    const counts = bucket.json(Count, {
      upgrade: async (stored: unknown) => (stored === 'old' ? 0 : stored),
    });
    expect([await counts.getMany(['a', 'b']), await counts.transaction((tx) => tx.get('a'))]).toEqual([
      [0, 1],
      0,
    ]);
    await expect(
      bucket.json(Count, { upgrade: (stored) => Number(stored) * 100 }).set('a', 1),
    ).rejects.toMatchObject({ remedy: expect.stringContaining('upgrade') });
  });
});
