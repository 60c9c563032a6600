/** `update` keeps the fields that the schema ignores in the elements of an array, whatever the schema does to that array. */
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import type { Bucket } from '../../../src/client/index.js';
import { effort } from '../../support/effort.js';
import { beforeEachWithBucket } from './setup.js';

let bucket: Bucket;
beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});
beforeEach(() => void vi.spyOn(process, 'emitWarning').mockImplementation(() => {}));
afterEach(() => void vi.restoreAllMocks());

const RUNS = { seed: 1, numRuns: effort(50, 20) };
const key = ['id'] as const;
const Row = z.object({ id: z.number() });
const Noted = z.object({ lines: z.array(z.object({ note: z.int().optional() })) });
const openRaw = () => bucket.table('t', Row.loose(), { key });
const listNotes = async () => Noted.parse(await openRaw().get(1)).lines.map(({ note }) => note);

const Line = z.object({
  product: z.object({ sku: z.string().trim().toLowerCase() }),
  count: z.coerce.number(),
  isGift: z.boolean().default(false),
  state: z.enum(['open', 'done', 'other']).catch('other'),
  comment: z
    .string()
    .nullish()
    .transform((text) => text ?? ''),
  tags: z.array(z.string()).overwrite((tags) => tags.toSorted()),
  isUrgent: z.boolean().optional(),
});
type Line = z.output<typeof Line>;
const sortBy =
  (rank: (line: Line) => unknown) =>
  <One extends Line>(lines: One[]): One[] =>
    lines.toSorted((one, other) => String(rank(one)).localeCompare(String(rank(other))));

type Arrange = <One extends Line>(lines: One[]) => One[];
const ORDERS: Record<string, Arrange> = {
  keeps: (lines) => lines,
  'sorts by a nested text': sortBy((line) => line.product.sku),
  'sorts by a default': sortBy((line) => line.isGift),
  'sorts by a caught value': sortBy((line) => line.state),
};
/** These can leave nothing by which to tell twins apart. */
const UNCERTAIN: Record<string, Arrange> = {
  'sorts by an optional field': sortBy((line) => line.isUrgent),
  'filters by a value': (lines) => lines.filter((line) => line.state !== 'done'),
  'filters by a default': (lines) => lines.filter((line) => !line.isGift),
  'filters by an optional field': (lines) => lines.filter((line) => !line.isUrgent),
  cuts: (lines) => lines.slice(-3),
};
const CHANGES: Record<string, (lines: Line[]) => unknown> = {
  first: (lines) => lines.slice(0, 1).map((line) => line.count++),
  all: (lines) => lines.map((line) => line.count++),
  remove: (lines) => lines.shift(),
  reverse: (lines) => lines.reverse(),
};

const storedLine = fc.record(
  {
    sku: fc.constantFrom('a', 'A', ' a'),
    count: fc.constantFrom(1, '1', 2),
    state: fc.constantFrom('open', 'done', 'other', 'newer'),
    tags: fc.constantFrom(['a', 'b'], ['b', 'a'], ['c', 'b']),
    isGift: fc.boolean(),
    comment: fc.constantFrom(null, '', 'text'),
    isUrgent: fc.boolean(),
  },
  { requiredKeys: ['sku', 'count', 'state', 'tags'], noNullPrototype: true },
);

/** Each note is the position at which its element is stored. Resolves to whether the update is rejected. */
async function checkUpdate(lines: object[], arrange: Arrange, change: (lines: Line[]) => unknown) {
  const stored = { id: 1, lines: lines.map((line, note) => ({ ...line, note })) };
  await openRaw().set(stored);
  const expected = arrange(z.array(Line.extend({ note: z.int() })).parse(stored.lines));
  const before = structuredClone(expected);
  change(expected);
  const table = bucket.table('t', Row.extend({ lines: z.array(Line).overwrite(arrange) }), { key });
  try {
    await table.update(1, (row) => {
      change(row.lines);
      return row;
    });
  } catch (error) {
    expect(error).toMatchObject({ remedy: expect.stringContaining('z.looseObject') });
    expect(await openRaw().get(1)).toEqual(stored);
    return true;
  }
  const isUnchanged = JSON.stringify(before) === JSON.stringify(expected);
  expect(await listNotes()).toEqual((isUnchanged ? stored.lines : expected).map(({ note }) => note));
  return false;
}

test.each(Object.entries({ ...ORDERS, ...UNCERTAIN }))(
  'each element with a value of its own keeps its fields if the schema %s',
  async (_, arrange) => {
    const property = fc.asyncProperty(
      fc.array(storedLine, { minLength: 5, maxLength: 7 }),
      fc.constantFrom(...Object.values(CHANGES)),
      async (lines, change) => {
        const own = lines.map(({ sku, ...line }, at) => ({
          ...line,
          product: { sku: `${sku}${(at * 5) % 7}` },
        }));
        expect(await checkUpdate(own, arrange, change)).toBe(false);
      },
    );
    await fc.assert(property, RUNS);
  },
);

test.each(Object.entries(ORDERS))(
  'elements that look alike keep their fields if the schema %s',
  async (_, arrange) => {
    const property = fc.asyncProperty(
      fc.array(storedLine, { maxLength: 6 }),
      fc.constantFrom(...Object.values(CHANGES)),
      async (lines, change) => {
        const alike = lines.map(({ sku, ...line }) => ({ ...line, product: { sku } }));
        expect(await checkUpdate(alike, arrange, change)).toBe(false);
      },
    );
    await fc.assert(property, RUNS);
  },
);

// Only their position can tell the elements apart that a cut keeps and drops.
test.each(Object.entries(UNCERTAIN).filter(([name]) => name !== 'cuts'))(
  'elements that look alike keep their fields or are rejected if the schema %s',
  async (_, arrange) => {
    const property = fc.asyncProperty(
      fc.array(storedLine, { maxLength: 6 }),
      fc.constantFrom(...Object.values(CHANGES)),
      async (lines, change) => {
        const alike = lines.map(({ sku, ...line }) => ({ ...line, product: { sku } }));
        await checkUpdate(alike, arrange, change);
      },
    );
    await fc.assert(property, RUNS);
  },
);

const createLine = (sku: string, fields = {}) => ({
  product: { sku },
  count: 1,
  state: 'open',
  tags: [],
  ...fields,
});

test.each(Object.entries({ ...ORDERS, ...UNCERTAIN }))(
  '1,000 elements keep their fields if the schema %s',
  async (_, arrange) => {
    const lines = Array.from({ length: 1000 }, (_line, at) =>
      createLine(`${1000 - at}`, at % 3 === 0 && { state: 'done', isGift: true, isUrgent: true }),
    );
    expect(await checkUpdate(lines, arrange, CHANGES.first!)).toBe(false);
  },
);

const Plain = z.object({ count: z.int(), isDeleted: z.boolean().optional() });
const Live = (element: z.ZodType<z.output<typeof Plain>>) =>
  Row.extend({ lines: z.array(element).overwrite((all) => all.filter((line) => !line.isDeleted)) });
function countFirst<Counted extends { lines: ({ count: number } | null)[] }>(row: Counted): Counted {
  row.lines[0]!.count++;
  return row;
}

test('an update is rejected if a dropped element could be the one that was read, until the remedy is applied', async () => {
  const stored = {
    id: 1,
    lines: [
      { count: 1, isDeleted: true, note: 0 },
      { count: 1, note: 1 },
    ],
  };
  await openRaw().set(stored);
  await expect(bucket.table('t', Live(Plain), { key }).update(1, countFirst)).rejects.toMatchObject({
    code: 'WRONG_ARGUMENTS',
    remedy: expect.stringContaining('z.looseObject'),
  });
  expect(await openRaw().get(1)).toEqual(stored);
  await bucket.table('t', Live(Plain.loose()), { key }).update(1, countFirst);
  expect(await listNotes()).toEqual([1]);
});

test('a dropped twin does not matter if the element has no ignored fields', async () => {
  await openRaw().set({ id: 1, lines: [{ count: 1, isDeleted: true }, { count: 1 }] });
  const row = await bucket.table('t', Live(Plain), { key }).update(1, countFirst);
  expect(row?.lines).toEqual([{ count: 2 }]);
});

test('elements keep their fields beside a null that the schema drops', async () => {
  await openRaw().set({ id: 1, lines: [null, { count: 1, note: 1 }, { count: 1, note: 2 }] });
  const lines = z.array(Plain.nullable()).overwrite((all) => all.filter((line) => line !== null));
  await bucket.table('t', Row.extend({ lines }), { key }).update(1, countFirst);
  expect(await listNotes()).toEqual([1, 2]);
});

test.each([{}, { last: { count: 5 } }])(
  'an element that a derived field holds too keeps its fields (stored: %o)',
  async (derived) => {
    await openRaw().set({
      id: 1,
      lines: [
        { count: 1, note: 0 },
        { count: 5, note: 1 },
      ],
      ...derived,
    });
    const Derived = Row.extend({ lines: z.array(Plain) }).transform((row) => ({
      ...row,
      last: row.lines.at(-1),
    }));
    await bucket.table('t', Derived, { key }).update(1, countFirst);
    expect(await listNotes()).toEqual([0, 1]);
  },
);

test('elements keep their fields if the schema converts all that tells them apart, and does not move them', async () => {
  const lines = ['555-1', '555-2'].map((phone, note) => ({ phone, count: 1, note }));
  await openRaw().set({ id: 1, lines });
  const Phone = Plain.extend({ phone: z.string().overwrite((text) => text.replace('-', '')) });
  await bucket.table('t', Row.extend({ lines: z.array(Phone) }), { key }).update(1, countFirst);
  expect(await listNotes()).toEqual([0, 1]);
});

test('the elements of a tuple keep their fields, also if one ignores what is a default of the other', async () => {
  await openRaw().set({
    id: 1,
    lines: [
      { count: 1, size: 0, note: 0 },
      { count: 1, note: 1 },
    ],
  });
  const lines = z.tuple([Plain, Plain.extend({ size: z.int().default(0) })]);
  await bucket.table('t', Row.extend({ lines }), { key }).update(1, countFirst);
  expect(await listNotes()).toEqual([0, 1]);
});

test('an element can move to an array that rejects its ignored fields, and the others keep theirs', async () => {
  await openRaw().set({
    id: 1,
    lines: [
      { count: 1, note: 0 },
      { count: 2, note: 1 },
    ],
    done: [],
  });
  const Lists = Row.extend({ lines: z.array(Plain), done: z.array(Plain.strict()) });
  await bucket.table('t', Lists, { key }).update(1, (row) => ({ ...row, done: row.lines.splice(0, 1) }));
  expect(await openRaw().get(1)).toEqual({ id: 1, lines: [{ count: 2, note: 1 }], done: [{ count: 1 }] });
});

const Counts = Row.extend({ lines: z.array(Plain) });
const storeCounts = (...counts: number[]) =>
  openRaw().set({ id: 1, lines: counts.map((count, note) => ({ count, note })) });

test('an update is rejected if a changed copy could be the copy of its neighbour, and a change in place is not', async () => {
  await storeCounts(1, 2, 3);
  const table = bucket.table('t', Counts, { key });
  await expect(
    table.update(1, (row) => ({ ...row, lines: row.lines.map(({ count }) => ({ count: count + 1 })) })),
  ).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS', remedy: expect.stringContaining('in place') });
  await table.update(1, (row) => {
    for (const line of row.lines) line.count++;
    return row;
  });
  expect(await listNotes()).toEqual([0, 1, 2]);
});

test('a copy keeps its own fields if its twin is changed', async () => {
  await storeCounts(1, 1);
  await bucket.table('t', Counts, { key }).update(1, (row) => countFirst(structuredClone(row)));
  expect(await listNotes()).toEqual([undefined, 1]);
});

test('unchanged copies keep their fields when a changed one is sorted past them', async () => {
  const lines = ['a', 'b', 'c'].map((name, note) => ({ name, count: note, note }));
  await openRaw().set({ id: 1, lines });
  const Named = Row.extend({ lines: z.array(Plain.extend({ name: z.string() })) });
  await bucket.table('t', Named, { key }).update(1, (row) => ({
    ...row,
    lines: row.lines
      .map((line) => ({ ...line, count: line.name === 'a' ? 9 : line.count }))
      .sort((one, other) => one.count - other.count),
  }));
  expect(await listNotes()).toEqual([1, 2, undefined]);
});

test('unchanged objects keep their fields inside the changed copy of an element', async () => {
  const lines = [{ count: 1, note: 0 }];
  await openRaw().set({ id: 1, orders: [{ name: 'a', lines }], pages: [lines] });
  const Nested = Row.extend({
    orders: z.array(z.object({ name: z.string(), lines: z.array(Plain) })),
    pages: z.array(z.array(Plain)),
  });
  await bucket.table('t', Nested, { key }).update(1, (row) => ({
    ...row,
    orders: row.orders.map((order) => ({ ...order, name: 'b' })),
    pages: row.pages.map((page) => [...page, { count: 2 }]),
  }));
  expect(await openRaw().get(1)).toEqual({
    id: 1,
    orders: [{ name: 'b', lines }],
    pages: [[...lines, { count: 2 }]],
  });
});

test('an element that is changed in place keeps its fields beside one whose new variant would read them', async () => {
  const line = { kind: 'plain', count: 1 };
  await openRaw().set({ id: 1, lines: [0, 1].map((note) => ({ ...line, note })) });
  const Variant = z.discriminatedUnion('kind', [
    Plain.extend({ kind: z.literal('plain') }),
    Plain.extend({ kind: z.literal('noted'), note: z.int().optional() }),
  ]);
  await bucket.table('t', Row.extend({ lines: z.array(Variant) }), { key }).update(1, (row) => {
    row.lines[1]!.kind = 'noted';
    return countFirst(row);
  });
  expect(await listNotes()).toEqual([0, undefined]);
});

test('an element that is changed in place keeps its fields beside one whose new array rejects them', async () => {
  await storeCounts(1, 2);
  await openRaw().update(1, { done: [] });
  const Lists = Counts.extend({ done: z.array(Plain.strict()) });
  await bucket
    .table('t', Lists, { key })
    .update(1, (row) => countFirst({ ...row, done: row.lines.splice(0, 1) }));
  expect(await openRaw().get(1)).toEqual({ id: 1, lines: [{ count: 3, note: 1 }], done: [{ count: 1 }] });
});

test('a new element may have a cycle in a field that the schema ignores', async () => {
  await storeCounts(1);
  await bucket.table('t', Counts, { key }).update(1, (row) => {
    const line = { count: 2, next: {} };
    line.next = line;
    return { ...row, lines: [...row.lines, line] };
  });
  expect(await openRaw().get(1)).toEqual({ id: 1, lines: [{ count: 1, note: 0 }, { count: 2 }] });
});

test.each([
  ['removed', (lines: object[]) => lines.shift(), [1, 2]],
  ['inserted', (lines: object[]) => lines.unshift({ count: 9 }), [undefined, 0, 1, 2]],
  [
    'inserted, and a twin is appended',
    (lines: object[]) => lines.unshift({ count: 9 }) + lines.push({ count: 2 }),
    [undefined, 0, 1, 2, undefined],
  ],
  [
    'inserted, and the last one changes',
    (lines: object[]) => lines.splice(-1, 1, { count: 5 }).length + lines.unshift({ count: 9 }),
    [undefined, 0, 1, undefined],
  ],
])('copies keep their fields when an element before them is %s', async (_, change, notes) => {
  await storeCounts(1, 2, 2);
  await bucket.table('t', Counts, { key }).update(1, (row) => {
    const copy = structuredClone(row);
    change(copy.lines);
    return copy;
  });
  expect(await listNotes()).toEqual(notes);
});

test('a moved element keeps its fields although a new object that holds it too would read them', async () => {
  await storeCounts(1);
  const Logged = Row.extend({
    open: z.array(Plain),
    lines: z.array(Plain),
    log: z.array(z.object({ was: z.unknown() })),
  });
  await openRaw().update(1, { open: [{ count: 2, note: 1 }], log: [] });
  await bucket.table('t', Logged, { key }).update(1, (row) => {
    const line = row.open.pop()!;
    return { ...row, lines: [...row.lines, line], log: [{ was: line }] };
  });
  expect(await openRaw().get(1)).toMatchObject({ log: [{ was: expect.not.objectContaining({ note: 1 }) }] });
  expect(await listNotes()).toEqual([0, 1]);
});

test('a new array may have holes, and a new object may lead to the same ones in countless ways', async () => {
  await storeCounts(1);
  const Seated = Counts.extend({ seats: z.array(Plain.nullable().default(null)).optional() });
  await bucket.table('t', Seated, { key }).update(1, (row) => {
    const friends: object[] = [];
    for (let count = 0; count < 30; count++) friends.push({ count, friends: [...friends] });
    const guest = { count: 1, friends };
    row.seats = [];
    row.seats[1] = guest;
    return countFirst(row);
  });
  expect(await openRaw().get(1)).toEqual({
    id: 1,
    lines: [{ count: 2, note: 0 }],
    seats: [null, { count: 1 }],
  });
});
