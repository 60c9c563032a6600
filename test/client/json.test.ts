/** What a JSON handle accepts, it reads back. */
import { randomUUID } from 'node:crypto';
import { deserialize, serialize } from 'node:v8';
import { beforeAll, beforeEach, expect, test } from 'vitest';
import { z } from 'zod';
import type { Bucket, StandardSchema, TextCodec } from '../../src/client/index.js';
import { type OpenWay, openWay } from '../support/bucket-ways.js';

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
  ['a big integer', z.bigint(), 5n],
  ['infinity', z.unknown(), [Number.POSITIVE_INFINITY]],
  ['undefined in a list', z.array(z.string().nullish()), [undefined]],
  ['bytes', z.instanceof(Uint8Array), new Uint8Array([1])],
])('%s is refused as JSON, and comes back with a codec', async (_, schema, value) => {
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
      z.object({ id: z.string().default(randomUUID), price: z.number().transform((euros) => euros * 100) }),
    ),
  );
  await users.set('key', [{ price: 2, ...{ password: 'secret' } }]);
  const [read] = (await users.get('key'))!;
  expect([read?.price, await bucket.json().get('key')]).toEqual([200, [{ id: read?.id, price: 2 }]]);
});

test('a schema may rename fields, and without a schema toJSON applies', async () => {
  const renamed = bucket.json(z.object({ old: z.string() }).transform(async ({ old }) => ({ name: old })));
  await renamed.set('key', { old: 'Ada' });
  expect(await renamed.get('key')).toEqual({ name: 'Ada' });
  await bucket.json().set('key', new Date(0));
  expect(await bucket.json().get('key')).toBe('1970-01-01T00:00:00.000Z');
});

test('entries and watches skip collections, but no value that resembles one or a derived key', async () => {
  const json = bucket.json();
  const lookalike = { type: 'hash', size: 1 };
  using changes = json.watch();
  await changes.begun;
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
