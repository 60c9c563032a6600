/** A loop over an index while its own store moves the rows. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import { type Bucket, range } from '../../../src/client/index.js';
import { beforeEachWithBucket, collect } from '../transactions/setup.js';

const Product = z.object({ id: z.int(), cents: z.int() });
type Row = z.output<typeof Product>;

/** A loop reads 100 rows at a time. */
const ROWS = Array.from({ length: 150 }, (_, id) => ({ id, cents: id }));

let bucket: Bucket;
beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

const declare = () => bucket.table('products', Product, { key: ['id'], indexes: { byPrice: ['cents'] } });

/** Returns the ids that the loop meets. It ends a loop that would go on. */
async function loop(options: object, visit: (row: Row) => Promise<unknown>): Promise<number[]> {
  const met: number[] = [];
  for await (const { value } of declare().index('byPrice').entries(options)) {
    if (met.push(value.id) > 2 * ROWS.length) break;
    await visit(value);
  }
  return met;
}

test.each<[string, boolean, (row: Row) => Promise<unknown>]>([
  ['update', false, ({ id, cents }) => declare().update(id, { cents: cents + 200 })],
  ['update, in reverse', true, ({ id, cents }) => declare().update(id, { cents: cents - 200 })],
  [
    'a transaction',
    false,
    ({ id, cents }) => bucket.transaction((tx) => tx.table(declare()).set({ id, cents: cents + 200 })),
  ],
  [
    'delete and insert',
    false,
    ({ id, cents }) =>
      declare()
        .delete(id)
        .then(() => declare().insert({ id, cents: cents + 200 })),
  ],
])('a loop meets each row once while another handle moves it ahead by %s', async (_, reverse, move) => {
  await declare().setMany(ROWS);
  const ids = ROWS.map(({ id }) => id);
  expect(await loop({ reverse, where: { cents: range({ gt: -400, lt: 400 }) } }, move)).toEqual(
    reverse ? ids.toReversed() : ids,
  );
});

test('a row that moves before the loop has yielded it comes once, whether or not it was read ahead', async () => {
  const products = declare();
  await products.setMany(ROWS);
  const met = await loop({}, async ({ id }) => {
    if (id === 0) await products.setMany([50, 120].map((moved) => ({ id: moved, cents: 1000 })));
  });
  expect(met.toSorted((one, other) => one - other)).toEqual(ROWS.map(({ id }) => id));
});

test('a row comes once if a transaction has moved it before the loop began, and commits during the loop', async () => {
  const products = declare();
  await products.setMany(ROWS);
  const [written, begun] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const moving = bucket.transaction(async (tx) => {
    await tx.table(products).update(0, { cents: 1000 });
    written.resolve();
    await begun.promise;
  });
  await written.promise;
  const met = await loop({}, () => {
    begun.resolve();
    return moving;
  });
  expect(met).toEqual(ROWS.map(({ id }) => id));
  expect((await collect(products.index('byPrice').entries())).at(-1)?.value.id).toBe(0);
});
