/** A write through a transform stores what it says, or is rejected. Ordinary schemas are not affected. */
import { createHash } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Bucket, StandardSchema } from '../../../src/client/index.js';
import { beforeEachWithBucket, collect, recordWarnings } from './setup.js';

let bucket: Bucket;
beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

const key = ['id'] as const;
const hash = (text: unknown): string => createHash('sha256').update(String(text)).digest('hex');
const cents = z.number().transform((euros) => Math.round(euros * 100));
const hashed = z.string().transform(hash);
const masked = z.string().transform((text) => `**** ${text.slice(-4)}`);
const list = z.string().transform((text) => text.split(','));
const toRow = (field: z.ZodType) => z.object({ id: z.int(), field, count: z.int().default(0) });
const openRaw = () => bucket.table('t', z.looseObject({ id: z.int() }), { key });
const readStore = async (): Promise<string> =>
  (await collect(bucket.entries())).map(({ value }) => value).join();

/** Returns each way to write a whole value that may have been read before. */
function listWrites(field: z.ZodType, given: unknown): (() => Promise<unknown>)[] {
  const [Row, row] = [toRow(field), { id: 1, field: given }];
  const table = bucket.table('t', Row, { key });
  return [
    () => table.insert(row),
    () => table.set(row),
    () => table.setMany([row]),
    () => table.setIfAbsent(row),
    () => bucket.transaction((tx) => tx.table(table).set(row)),
    () => bucket.json(Row).set('value', row),
    () => bucket.json(Row).transaction((tx) => tx.set('value', row)),
    () => bucket.hash('hash').json(Row).set('field', row),
    () => bucket.list('list').json(Row).push(row),
  ];
}

const manyLists = Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`k${at}`, 'a,b']));

describe('a schema that would convert its output again', () => {
  test.each<[string, z.ZodType, unknown, string]>([
    ['a price', cents, 5, 'field'],
    ['an asynchronous transform', z.number().transform(async (number) => number + 1), 1, 'field'],
    ['a prefix', z.string().transform((text) => `id-${text}`), 'a', 'field'],
    ['a late element', z.array(z.object({ cents })), [0, 0, 0, 5].map((cents) => ({ cents })), 'field.cents'],
    [
      'a late price beside a list',
      z.array(z.object({ list, cents })),
      [0, 0, 5].map((cents) => ({ list: 'a', cents })),
      'field.cents',
    ],
    ['a price beside a list', z.object({ list, cents }), { list: 'a', cents: 5 }, 'field.cents'],
    [
      'a price behind a large record',
      z.object({ lists: z.record(z.string(), list), cents }),
      { lists: manyLists, cents: 5 },
      'field.cents',
    ],
  ])('cannot write %s', async (_, field, given, name) => {
    for (const write of listWrites(field, given))
      await expect(write()).rejects.toMatchObject({
        code: 'WRONG_ARGUMENTS',
        message: expect.stringContaining(`convert the field ${name} again`),
        remedy: expect.stringContaining('new field'),
      });
    expect(await readStore()).toBe('');
  });

  test('is noticed after any number of rows that do not reveal it, also in a callback', async () => {
    const table = bucket.table('t', toRow(cents), { key });
    await table.setMany(Array.from({ length: 100 }, (_, id) => ({ id, field: 0 })));
    await expect(table.set({ id: 1, field: 5 })).rejects.toThrow('again');
    await expect(table.update(1, (row) => ({ ...row, field: 5 }))).rejects.toThrow('again');
  });

  test('still reads, updates fields, migrates and deletes, and its callback is not called', async () => {
    await openRaw().set({ id: 1, field: 5 });
    const table = bucket.table('t', toRow(z.number().transform((net) => net * 1.19)), { key, version: 2 });
    await table.prepare();
    await expect(table.update(1, () => expect.fail())).rejects.toMatchObject({
      remedy: expect.stringContaining('update(key, fields)'),
    });
    expect(await table.update(1, { field: 1000 })).toEqual({ id: 1, field: 1190, count: 0 });
    expect([await table.rewrite(), await table.delete(1)]).toEqual([0, true]);
  });

  test('may belong to a queue, whose jobs are not written back', async () => {
    const delay = z.number().transform((minutes) => minutes * 60_000);
    expect(await bucket.queue('q', z.object({ cents, delay })).add({ cents: 5, delay: 123 })).toBeDefined();
  });
});

describe('a secret', () => {
  class Login {
    readonly digest: string;
    constructor(password: string) {
      this.digest = hash(password);
    }
  }
  const Confirmed = z
    .object({ password: z.string(), again: z.string() })
    .refine(({ password, again }) => password === again);

  test.each<[string, z.ZodType, unknown]>([
    ['a hash', hashed, 'sesame'],
    ['an asynchronous hash', z.string().transform(async (text) => hash(text)), 'sesame'],
    ['a hash that its schema rejects', z.string().length(6).transform(hash), 'sesame'],
    ['a hash of a number', z.int().transform(hash), 4242],
    ['a hash of symbols', hashed, '!@#$%^&*1'],
    [
      'a hash of an address with a fixed domain',
      z.email().endsWith('@example.com').transform(hash),
      'sesame@example.com',
    ],
    ['a hash in bytes', z.string().transform((text) => Buffer.from(hash(text), 'hex')), 'sesame'],
    ['a hash in an array', z.array(z.object({ hashed })), [{ hashed: 'sesame' }]],
    ['a mask that its schema rejects', z.string().length(16).pipe(masked), '4242424242424242'],
    ['a flag', z.object({ pin: z.int() }).transform(() => ({ hasPin: true })), { pin: 4242 }],
    ['an instance that wraps it', z.string().transform((text) => new Login(text)), 'sesame'],
    ['an instance', z.object({ a: z.string() }).transform(({ a }) => new Login(a)), { a: 'sesame' }],
    [
      'the hash of a confirmed password',
      Confirmed.transform(({ password }) => ({ digest: hash(password) })),
      { password: 'sesame', again: 'sesame' },
    ],
  ])('behind %s is not stored, and not in the error', async (_, field, given) => {
    const add = () => bucket.queue('q', field).add(given);
    for (const write of [...listWrites(field, given), add])
      await expect(write()).rejects.toMatchObject({
        code: 'WRONG_ARGUMENTS',
        message: expect.stringMatching(/^(?!.*(sesame|4242)).*would be stored as it was given/),
      });
    expect(await readStore()).toBe('');
  });

  test.each<[string, z.ZodType, unknown, unknown]>([
    ['a mask', masked, '4111111111111234', '**** 1234'],
    [
      'masks beside a list',
      z.object({ list, cards: z.array(masked) }),
      { list: 'a', cards: ['4111 1234'] },
      { list: ['a'], cards: ['**** 1234'] },
    ],
    [
      'a filter beside a list',
      z.object({ list, kept: z.array(z.string()).transform((all) => all.filter((one) => one < '4')) }),
      { list: 'a', kept: ['4111', '1234'] },
      { list: ['a'], kept: ['1234'] },
    ],
    [
      'a renaming that strips it',
      z.object({ old: z.string() }).transform(({ old }) => ({ name: old })),
      { old: 'Ada', card: '4111' },
      { name: 'Ada' },
    ],
  ])('behind %s is replaced by what is read', async (_, field, given, read) => {
    for (const write of listWrites(field, given)) await write();
    await bucket.queue('q', field).add(given);
    expect((await bucket.table('t', toRow(field), { key }).get(1))?.field).toEqual(read);
    expect((await bucket.json(toRow(field)).get('value'))?.field).toEqual(read);
    expect([await readStore(), await bucket.list('list').at(0)].join()).not.toContain('4111');
  });

  test('behind a salted hash is refused with the remedy for transforms', async () => {
    const salted = z.string().transform((text) => hash(text + crypto.randomUUID()));
    for (const write of listWrites(salted, 'sesame'))
      await expect(write()).rejects.toMatchObject({
        message: expect.stringContaining('the field field at each read'),
        remedy: expect.stringContaining('Convert the value before you write it'),
      });
  });

  test('that is stored already holds up no update of fields and no migration, but a new one does', async () => {
    await openRaw().setMany([{ id: 1, field: 'sesame' }, { id: 2 }]);
    const Row = toRow(hashed.optional());
    const before = await readStore();
    const upgrade = (row: object) => ({ field: 'initial', ...row });
    await expect(bucket.table('t', Row, { key, upgrade, version: 2 }).prepare()).rejects.toThrow(
      /row \[2\].*as it was given/,
    );
    expect(await readStore()).toBe(before);
    const table = bucket.table('t', Row, { key, version: 2 });
    await table.prepare();
    expect(await table.update(1, { count: 1 })).toEqual({ id: 1, field: hash('sesame'), count: 1 });
    for (const field of ['another', 'sesame-1', 'sesame!'])
      await expect(table.update(1, { field })).rejects.toThrow('as it was given');
  });
});

describe('an ordinary schema', () => {
  class Amount {
    readonly #cents: number;
    readonly currency = 'EUR';
    constructor(cents: number) {
      this.#cents = cents;
    }
    get cents(): number {
      return this.#cents;
    }
  }
  const sizes = { small: 'S', medium: 'M' };

  test.each<[string, z.ZodType, unknown]>([
    ['trims and lowers', z.object({ mail: z.string().trim().toLowerCase() }), { mail: ' Ada@Example.com ' }],
    ['coerces a date', z.array(z.coerce.date()), [new Date(5), '2027-01-01', 5]],
    ['coerces numbers and flags', z.tuple([z.coerce.number(), z.coerce.boolean()]), ['007', 'anything']],
    ['parses a date', z.iso.date().transform((text) => new Date(text)), '2027-01-01'],
    [
      'parses a time',
      z.iso.datetime().transform((text) => Math.floor(Date.parse(text) / 1000)),
      '2027-01-01T10:00:00.5Z',
    ],
    ['parses a flag', z.stringbool(), 'yes'],
    ['parses a big integer', z.string().transform(BigInt), '12345678901234567890'],
    ['parses a duration', z.string().transform((text) => Number.parseInt(text, 10) * 60_000), '15min'],
    [
      'parses a duration in words',
      z.string().transform((text) => Number.parseInt(text, 10) * 60_000),
      '15 minutes',
    ],
    [
      'parses a duration of several units',
      z.string().transform((text) => Number.parseInt(text, 10) * 3_600_000),
      '1 hour 30 minutes',
    ],
    ['parses JSON', z.string().transform((text): unknown => JSON.parse(text)), '{"text":"one\\ntwo"}'],
    ['parses a URL', z.string().transform((text) => new URL(text)), 'https://example.com:443/é'],
    ['decodes bytes', z.base64().transform((text) => Buffer.from(text, 'base64')), 'c2VzYW1l'],
    [
      'formats a number',
      z.number().transform((number) => number.toLocaleString('en', { minimumFractionDigits: 2 })),
      1234.5,
    ],
    [
      'makes an object of a number',
      z.number().transform((euros) => ({ cents: Math.round(euros * 100) })),
      19.99,
    ],
    [
      'converts into another field',
      z.object({ minutes: z.int() }).transform(({ minutes }) => ({ ms: minutes * 60_000 })),
      { minutes: 1440 },
    ],
    [
      'removes a fixed prefix',
      z
        .string()
        .startsWith('user_')
        .transform((text) => text.slice(5)),
      'user_4711',
    ],
    [
      'renames a field of symbols',
      z.object({ a: z.string() }).transform(({ a }) => ({ b: a })),
      { a: '?!?!?!' },
    ],
    ['rounds', z.number().transform(Math.round), 1234.5678],
    ['makes a slug', z.string().slugify(), 'Hello, Wörld'],
    ['makes a set', list.transform((all) => new Set(all)), 'red,blue,red'],
    ['sorts', z.array(z.string()).transform((all) => all.toSorted()), ['red', 'green', 'blue']],
    ['removes duplicates', z.array(z.int()).transform((all) => [...new Set(all)]), [100, 100, 200]],
    ['maps names', z.enum(['small', 'medium']).transform((size) => sizes[size]), 'medium'],
    ['maps a name to null', z.union([z.literal('none').transform(() => null), z.string()]), 'none'],
    ['has a fallback', z.enum(['known']).catch('known'), 'unknown'],
    ['has a random default', z.object({ id: z.uuid().default(() => crypto.randomUUID()) }), {}],
    [
      'has optional fields',
      z.object({ a: z.string().optional(), b: z.int().nullish() }),
      { a: undefined, b: null },
    ],
    [
      'derives a field',
      z.object({ name: z.string() }).transform((one) => ({ ...one, id: hash(one.name) })),
      { name: 'Ada' },
    ],
    ['wraps a value', z.int().transform((value) => new Amount(value)), 1999],
    [
      'creates an instance',
      z.object({ value: z.int() }).transform(({ value }) => new Amount(value)),
      { value: 1999 },
    ],
    ['has a large record', z.record(z.string(), list), manyLists],
  ])('that %s writes in each way, and updates by callback', async (_, field, given) => {
    const warnings = recordWarnings();
    for (const write of listWrites(field, given)) await write();
    const table = bucket.table('t', toRow(field), { key });
    const before = await table.get(1);
    await table.update(1, (row) => ({ ...row, count: row.count + 1 }));
    expect([await table.get(1), warnings]).toEqual([{ ...before, count: 1 }, []]);
  });

  test('validates a large record as often as an array', async () => {
    const countRuns = async (field: z.ZodType, given: unknown): Promise<number> => {
      let runs = 0;
      const count = (input: unknown): unknown => {
        runs++;
        return input;
      };
      await bucket.json(z.preprocess(count, field)).set('value', given);
      return runs;
    };
    expect(await countRuns(z.record(z.string(), list), manyLists)).toBe(
      await countRuns(z.array(list), Object.values(manyLists)),
    );
  });

  test('of another library may change its input, and throw on its own output', async () => {
    type Post = { id: number; title: string; tags: unknown };
    const validate = (input: unknown) => {
      const post = input as Post;
      return {
        value: {
          ...Object.assign(post, { title: post.title.trim() }),
          tags: (post.tags as string).split(','),
        },
      };
    };
    const schema: StandardSchema<Post> = { '~standard': { version: 1, vendor: 'test', validate } };
    const posts = bucket.table('t', schema, { key });
    await posts.set({ id: 1, title: ' One ', tags: 'red,blue' });
    expect(await posts.update(1, (post) => ({ ...post, title: 'Two ' }))).toEqual({
      id: 1,
      title: 'Two',
      tags: ['red', 'blue'],
    });
  });
});
