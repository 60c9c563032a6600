/** The tours of what a table stores, and of its keys (`docs/develop/tables.md`). */
import { LIMITS } from '../../../src/base/limits.js';
import { collectValues, createSchema } from '../application.js';
import { catchCode, DAY_MS, HOUR_MS, type Tour, type TourScripts } from './tour.js';

interface Cell {
  readonly kind: string;
  readonly value: string | number | boolean | Date;
}

interface Product {
  readonly id: number;
  readonly code?: string;
  readonly price?: number;
  readonly extra?: unknown;
}

/** Each list ascends. UTF-16 would put the last two texts in the other order. */
const ORDERED_VALUES = {
  text: ['', ' ', '#', 'B', 'a', 'a b', 'ab', 'é', '\uffff', '😀'],
  number: [-1e21, -2.5, -1, 0, 0.5, 2, 10, 1e21],
  boolean: [false, true],
  date: ['0000', '1969', '2027', '9999'].map((year) => new Date(`${year}-06-01T00:00:00Z`)),
};
const CELL = createSchema<Cell>(({ kind, value }) => ({
  kind,
  value: kind === 'date' ? new Date(value as string) : value,
}));
/** It has a default, and lowers the case. */
const PRODUCT = createSchema<Product>((row) => ({ ...row, code: row.code?.toLowerCase() ?? 'none' }));

function declareProducts({ bucket, name }: Tour, schema = PRODUCT) {
  return bucket.table(name, schema, { key: ['id'], indexes: { byCode: ['code'] }, version: 1 });
}

async function orderKeys(tour: Tour): Promise<void> {
  const cells = tour.bucket.table(tour.name, CELL, {
    key: ['kind', 'value'],
    indexes: { byValue: ['value'] },
    version: 1,
  });
  const rows = Object.entries(ORDERED_VALUES).flatMap(([kind, values]) =>
    values.map((value: Cell['value']) => ({ kind, value })),
  );
  await cells.setMany(tour.instance.random.shuffle([...rows]));
  for (const reader of [cells, cells.index('byValue')]) {
    const found = await collectValues(reader.entries());
    for (const [kind, values] of Object.entries(ORDERED_VALUES))
      tour.expect(
        `the order of each ${kind}`,
        found.flatMap((row) => (row.kind === kind ? row.value : [])),
        values,
      );
  }
  const late = { kind: 'date', value: new Date(Date.UTC(10_000, 0)) };
  tour.expect('a date after 9999', await catchCode(cells.set(late)), 'WRONG_ARGUMENTS');
  const long = { kind: 'text', value: 'x'.repeat(LIMITS.maxKeyBytes / 2) };
  tour.expect('an entry beyond one key', await catchCode(cells.set(long)), 'KEY_TOO_LARGE');
  tour.expect('the rows after rejected keys', await cells.count(), rows.length);
}

async function storeRows(tour: Tour): Promise<void> {
  const products = declareProducts(tour);
  tour.expect('an inserted row', await products.insert({ id: 1 }), { id: 1, code: 'none' });
  await products.set({ id: 1, code: 'Ab', price: 3 });
  const count = (code: string) => products.index('byCode').count({ prefix: [code] });
  tour.expect('the lookups', await Promise.all(['Ab', 'ab', 'none'].map(count)), [1, 1, 0]);
  await products.update(1, ({ price, ...row }) => ({ ...row, extra: price }));
  tour.expect('a removed field', await products.get(1), { id: 1, code: 'ab', extra: 3 });
  for (const extra of [1n, new Date(0)])
    tour.expect(
      'a value that JSON lacks',
      await catchCode(products.set({ id: 2, extra })),
      'WRONG_ARGUMENTS',
    );
}

async function convertRows(tour: Tour): Promise<void> {
  const toCents = createSchema<Product>((row) => ({ ...row, price: row.price! * 100 }));
  const products = declareProducts(tour, toCents);
  const plain = createSchema<Product>((row) => row);
  await declareProducts(tour, plain).set({ id: 1, price: 2 });
  for (const write of [() => products.set({ id: 1, price: 3 }), () => products.update(1, (row) => row)])
    tour.expect('a write that may be converted twice', await catchCode(write()), 'WRONG_ARGUMENTS');
  await products.update(1, { code: 'a', price: 3 });
  const [stored] = await collectValues(tour.bucket.entries({ prefix: `table:${tour.name}:row:` }));
  tour.expect('the stored input', JSON.parse(String(stored)), { id: 1, price: 3, code: 'a' });
  tour.expect('the output', (await products.get(1))?.price, 300);
}

async function expireRows(tour: Tour): Promise<void> {
  const { bucket, clock, name } = tour;
  const products = declareProducts(tour);
  const readExpiry = async (part: string): Promise<number | undefined> => {
    for await (const { key } of bucket.entries({ prefix: `table:${name}:${part}:` }))
      return (await bucket.getEntry(key))?.expiresAt?.getTime();
    throw new Error(`the ${part} is missing`);
  };
  await products.set({ id: 1, code: 'a' }, { ttlMs: DAY_MS });
  const writtenAtMs = ((await readExpiry('row')) ?? 0) - DAY_MS;
  clock.advance(writtenAtMs + 0.9 * HOUR_MS - clock.wallMs());
  await products.set({ id: 1, code: 'b' }, { keepTtl: true });
  const [row = Number.NaN, entry = Number.NaN] = [await readExpiry('row'), await readExpiry('index')];
  tour.expect(`the entry expires at ${entry}, not before its row at ${row}`, entry >= row, true);
  const unnamed = await catchCode(products.set({ id: 1, code: 'b' }));
  tour.expect('a write that names no expiry', unnamed, 'WRONG_ARGUMENTS');
  await products.set({ id: 1, code: 'b' }, { ttlMs: Number.POSITIVE_INFINITY });
  tour.expect('a replaced row', [await readExpiry('row'), await readExpiry('index')], [undefined, undefined]);
}

export const ROW_TOURS: TourScripts = {
  'key order': orderKeys,
  'stored rows': storeRows,
  'converted rows': convertRows,
  'row expiries': expireRows,
};
