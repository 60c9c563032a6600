/** `update` with fields, pages, `getMany`, ranges of `clear`, and the issues of a schema. */
import { inspect } from 'node:util';
import { describe, expect, expectTypeOf, test } from 'vitest';
import { z } from 'zod';
import type { Bucket, QuoinError } from '../../../src/client/index.js';
import { beforeEachWithBucket, collect } from './setup.js';

const cents = z.number().transform((euros) => Math.round(euros * 100));
const Note = z.object({ user: z.string(), id: z.int(), rank: z.int().default(0) });

let bucket: Bucket;
beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

async function openNotes(count = 4) {
  const notes = bucket.table('notes', Note, {
    key: ['user', 'id'],
    indexes: { byRank: ['rank'] },
    version: 1,
  });
  for (const user of ['ada', 'bob'])
    await notes.setMany(Array.from({ length: count }, (_, id) => ({ user, id, rank: id })));
  return notes;
}

const readStored = async (name: string): Promise<unknown[]> =>
  (await collect(bucket.entries({ prefix: `table:${name}:row:` }))).map(({ value }): unknown =>
    JSON.parse(String(value)),
  );

describe('update with fields', () => {
  const Bill = z.object({ id: z.int(), amounts: z.array(cents), tip: cents, text: z.string().optional() });
  /** Such a schema cannot write a whole row. */
  async function openBills(row: z.input<typeof Bill>) {
    await bucket.table('bills', z.looseObject({ id: z.int() }), { key: ['id'] }).set(row);
    return bucket.table('bills', Bill, { key: ['id'] });
  }

  test('treats the fields as schema input even if unchanged, and transforms no other field again', async () => {
    const bills = await openBills({ id: 1, amounts: [1, 2, 5], tip: 3, text: 'kept' });
    const updated = await bills.update(1, { amounts: [50, 100, 200], text: undefined });
    expect(updated).toEqual({ id: 1, amounts: [5000, 10_000, 20_000], tip: 300, text: 'kept' });
    expect(await readStored('bills')).toEqual([{ id: 1, amounts: [50, 100, 200], tip: 3, text: 'kept' }]);
    expect(await bills.update(2, { tip: 1 })).toBeUndefined();
  });

  test('keeps unknown fields at any depth and the expiry, and replaces a nested object whole', async () => {
    const place = z.object({ city: z.string(), zip: z.string().optional() });
    const loose = bucket.table('people', z.looseObject({ id: z.int() }), { key: ['id'] });
    const home = { city: 'Bonn', zip: '1', floor: 2 };
    await loose.set({ id: 1, home, work: home, added: true }, { ttlMs: 3_600_000 });
    await bucket
      .table('people', z.object({ id: z.int(), home: place, work: place }), { key: ['id'] })
      .update(1, { work: { city: 'Ulm' } });
    expect(await loose.get(1)).toEqual({ id: 1, home, work: { city: 'Ulm' }, added: true });
    const [row] = await collect(bucket.entries({ prefix: 'table:people:row:' }));
    expect((await bucket.getEntry(row!.key))?.expiresAt).toBeInstanceOf(Date);
  });

  test('merges the fields into the upgraded row, and drops the former variant of a union', async () => {
    await bucket
      .table('users', z.looseObject({ id: z.int() }), { key: ['id'] })
      .set({ id: 1, mode: 'active', phone: '1' });
    const schema = z.discriminatedUnion('state', [
      z.object({ id: z.int(), state: z.literal('active'), phone: z.string() }),
      z.object({ id: z.int(), state: z.literal('erased') }),
    ]);
    const upgrade = ({ mode, ...rest }: Record<string, unknown>) => ({ state: mode, ...rest });
    await bucket.table('users', schema, { key: ['id'], upgrade }).update(1, { state: 'erased' });
    expect(await readStored('users')).toEqual([{ id: 1, state: 'erased' }]);
  });

  test('maintains indexes, works in a transaction, and loses no concurrent update', async () => {
    const notes = await openNotes();
    await bucket.transaction((tx) => tx.table(notes).update(['ada', 0], { rank: 9 }));
    await Promise.all([
      notes.update(['bob', 0], { rank: 7 }),
      notes.update(['bob', 0], (note) => ({ ...note, rank: note.rank + 1 })),
    ]);
    expect((await notes.index('byRank').page({ from: [5] })).rows).toMatchObject([{ rank: 8 }, { rank: 9 }]);
  });

  test('captures the fields when it is called', async () => {
    const bills = await openBills({ id: 1, amounts: [], tip: 0 });
    const amounts = [1];
    const updating = bills.update(1, { amounts });
    amounts.push(2);
    expect((await updating)?.amounts).toEqual([100]);
  });

  test.each([[{ id: 9 }], [{ rank: 'high' }], [null], [[1]], ['rank']])('rejects %j', async (fields) => {
    const notes = await openNotes();
    await expect(notes.update(['ada', 1], fields as never)).rejects.toMatchObject({
      code: 'WRONG_ARGUMENTS',
    });
    expect(await notes.get(['ada', 1])).toEqual({ user: 'ada', id: 1, rank: 1 });
  });
});

describe('page', () => {
  test.each([undefined, 'byRank'] as const)(
    'pages through a range by the index %s, and the last page has no next',
    async (name) => {
      const notes = await openNotes(100);
      const rows = name === undefined ? notes : notes.index(name);
      const first = await rows.page({ after: null });
      const second = await rows.page({ after: first.next });
      expect([first.rows.length, second.rows.length, second.next]).toEqual([100, 100, undefined]);
      expect([...first.rows, ...second.rows]).toEqual(
        (await collect(rows.entries())).map(({ value }) => value),
      );
    },
  );

  test('sees the writes of its transaction', async () => {
    const notes = await openNotes();
    const page = await bucket.transaction(async (tx) => {
      await tx.table(notes).delete(['bob', 3]);
      return await tx.table(notes).page({ prefix: ['bob'], reverse: true, limit: 2 });
    });
    expect(page.rows.map(({ id }) => id)).toEqual([2, 1]);
    expect((await notes.page({ prefix: ['bob'], reverse: true, after: page.next })).rows).toMatchObject([
      { id: 0 },
    ]);
  });

  test('rejects only if the invalid row is on the page, and skips it with onInvalid', async () => {
    await openNotes();
    const strict = Note.refine(({ id }) => id !== 2);
    const notes = bucket.table('notes', strict, { key: ['user', 'id'] });
    const { next } = await notes.page({ limit: 2 });
    await expect(notes.page({ after: next })).rejects.toMatchObject({ code: 'WRONG_TYPE' });
    const lenient = bucket.table('notes', strict, { key: ['user', 'id'], onInvalid: () => undefined });
    expect(await lenient.page({ after: next, limit: 1 })).toEqual({ rows: [], next: expect.any(String) });
  });
});

test('getMany returns rows in the order of their keys, also in a transaction', async () => {
  const notes = await openNotes();
  const keys = [
    ['bob', 1],
    ['eve', 1],
    ['ada', 2],
  ] as const;
  const rows = await notes.getMany(keys);
  expectTypeOf(rows).toEqualTypeOf<(z.output<typeof Note> | undefined)[]>();
  expect(rows).toMatchObject([{ user: 'bob' }, undefined, { id: 2 }]);
  expect(await bucket.transaction((tx) => tx.table(notes).getMany(keys))).toEqual(rows);
});

describe('clear', () => {
  test('deletes the rows of its range with their entries, and no others', async () => {
    const notes = await openNotes();
    expect(await notes.clear({ prefix: ['ada'], from: [1] })).toBe(3);
    expect(await notes.clear({ reverse: true, limit: 1 })).toBe(1);
    expect((await notes.page()).rows.map(({ user, id }) => user + id)).toEqual([
      'ada0',
      'bob0',
      'bob1',
      'bob2',
    ]);
    expect(await collect(bucket.entries({ prefix: 'table:notes:index:' }))).toHaveLength(4);
    expect(await bucket.lock('cleaning', (held) => notes.clear(held))).toBe(4);
  });

  test.each([
    [{ user: 'ada' }],
    [{ prefix: undefined }],
    [{ prefix: [undefined] }],
    [{ prefix: 'ada' }],
    [{ from: undefined }],
    [{ to: null }],
    [{ limit: undefined }],
    [['ada']],
    ['ada'],
    [7],
    [null],
  ])('rejects %o, and deletes nothing', async (options) => {
    const notes = await openNotes();
    await expect(notes.clear(options as never)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
    expect(await notes.count()).toBe(8);
  });
});

test('drop removes a table whose declared key has changed', async () => {
  await openNotes();
  expect(await bucket.table('notes', Note, { key: ['id'] }).drop()).toBe(true);
  expect(await collect(bucket.entries({ prefix: 'table:' }))).toEqual([]);
});

test('a schema validation error has its issues, but hides them from logs', async () => {
  const notes = await openNotes(1);
  const bad = { user: 'ada', id: 1, rank: 'high' as never };
  const reader = bucket.table('notes', Note.extend({ rank: z.string() }), { key: ['user', 'id'] });
  const calls = [
    () => notes.set(bad),
    () => notes.setMany([bad]),
    () => notes.update(['ada', 0], { rank: bad.rank }),
    () => reader.get(['ada', 0]),
    () => bucket.json(Note).set('note', bad),
    () => bucket.queue('notes', Note).add(bad),
  ];
  for (const call of calls) {
    const error = (await call().catch((thrown: unknown) => thrown)) as QuoinError;
    expect(error.issues).toMatchObject([{ message: expect.any(String), path: ['rank'] }]);
    expect(inspect(error) + JSON.stringify(error)).not.toContain('issues');
  }
});
