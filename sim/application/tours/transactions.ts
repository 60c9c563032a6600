/** The tours of `docs/develop/transactions.md`. */
import { QuoinError } from '../../../src/base/errors.js';
import type { TransactionRangeOptions } from '../../../src/client/transactions/types.js';
import { collectValues, createSchema } from '../application.js';
import { catchCode, catchError, DAY_MS, type Tour, type TourScripts } from './tour.js';

const MAX_KEYS = 10_000;
/** The call rejects after three runs that conflict with themselves, and the first run is not tracked. */
const MAX_OUTER_WRITES = 4;
const MAX_RUNS = 100;

async function exceedLimits(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const rows = bucket.table(
    name,
    createSchema<{ id: number }>((row) => row),
    { key: ['id'], unique: { byId: ['id'] }, version: 1 },
  );
  await bucket.setMany([1, 2].map((key) => [`${name}.range:${key}`, ''] as const));
  let operations = 0;
  const large = bucket.transaction(async (tx) => {
    await tx.table(rows).insert({ id: 1 });
    await collectValues(tx.entries({ prefix: `${name}.range:` }));
    const set = tx.setOf(`${name}:set`);
    // These count so far: the catalog, the row and its entry; the range and its two keys; the key of the set.
    for (operations = 7; operations <= MAX_KEYS; operations++) set.add('member');
    tour.expect('the operations of a transaction', operations, MAX_KEYS);
  });
  tour.expect('too many operations', [await catchCode(large), operations], ['REQUEST_TOO_LARGE', MAX_KEYS]);
  const invalid = bucket.transaction((tx) => {
    tx.set(`${name}:first`, '');
    tx.json(createSchema<number>(() => undefined)).set(`${name}:invalid`, 1);
  });
  tour.expect('an invalid value', await catchCode(invalid), 'WRONG_ARGUMENTS');
  const late = bucket.transaction(async (tx) => {
    tx.setOf(`${name}:set`).add('member');
    await tx.setOf(`${name}:set`).size();
  });
  tour.expect('a read of a written collection', await catchCode(late), 'NOT_SUPPORTED');
  tour.expect('the keys after rejected transactions', await tour.listVersions(`${name}:`), []);
}

async function writeOutside(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const [outer, inner] = [`${name}:outer`, `${name}:inner`];
  let runs = 0;
  const conflicting = bucket.transaction(async (tx) => {
    await tx.get(outer);
    tx.set(inner, '');
    if (++runs <= MAX_OUTER_WRITES) await bucket.outside(() => bucket.set(outer, String(runs)));
  });
  const outcome = [await catchCode(conflicting), await bucket.getText(outer), await bucket.getText(inner)];
  tour.expect('a conflict with itself', outcome, ['CONDITION_FAILED', `${runs}`, undefined]);
  const nested = bucket.transaction(async () => {
    await bucket.outside(() => bucket.transaction((tx) => tx.set(inner, 'nested')));
    throw new QuoinError('WRONG_ARGUMENTS', 'the outer transaction rolls back');
  });
  await catchError(nested);
  tour.expect('the write of a nested transaction', await bucket.getText(inner), 'nested');
  const forgotten = await catchCode(bucket.transaction(() => bucket.setOf(`${name}:set`).add('member')));
  tour.expect('a forgotten tx', [forgotten, await bucket.has(`${name}:set`)], ['WRONG_ARGUMENTS', false]);
}

async function keepExpiries(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const keys = ['kept', 'counted', 'replaced', 'touched', 'new'].map((key) => `${name}:${key}`);
  const [kept = '', counted = '', replaced = '', touched = '', created = ''] = keys;
  await bucket.transaction((tx) => {
    for (const key of keys.slice(0, -1)) tx.set(key, '1', key === touched ? {} : { ttlMs: DAY_MS });
  });
  await bucket.transaction(async (tx) => {
    tx.set(kept, '2', { keepTtl: true });
    await tx.increment(counted, 2);
    tx.set(replaced, '4');
    tx.touch(touched, DAY_MS);
    await tx.increment(created, 5, { ttlMs: DAY_MS });
  });
  const entries = await Promise.all(keys.map((key) => bucket.getEntry(key)));
  const found = entries.map((entry) => `${String(entry?.value)} ${entry?.expiresAt ? 'expires' : 'stays'}`);
  tour.expect('the keys', found, ['2 expires', '3 expires', '4 stays', '1 expires', '5 expires']);
}

async function readKeys(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const toKey = (suffix: string): string => `${name}:${suffix}`;
  const [version] = await bucket.setMany(['a', 'c', 'e', 'g'].map((key) => [toKey(key), '1'] as const));
  await bucket.setOf(toKey('d')).add('member');
  await bucket.transaction(async (tx) => {
    const list = async (range: TransactionRangeOptions): Promise<string> => {
      let suffixes = '';
      for await (const { key } of tx.entries({ prefix: toKey(''), ...range })) suffixes += key.at(-1);
      return suffixes;
    };
    tour.expect('getEntry', await tx.getEntry(toKey('a')), {
      value: Buffer.from('1'),
      version,
      expiresAt: undefined,
    });
    tour.expect('has', await Promise.all(['a', 'b', 'd'].map((key) => tx.has(toKey(key)))), [
      true,
      false,
      true,
    ]);
    tour.expect('the sums', [await tx.increment(toKey('b')), await tx.increment(toKey('c'), 2)], [1, 3]);
    tx.delete(toKey('e'));
    tour.expect('getMany', (await tx.getMany(['c', 'e'].map(toKey))).map(String), ['3', 'undefined']);
    const ranges = [{}, { from: toKey('b'), to: toKey('g') }, { reverse: true, limit: 2 }];
    tour.expect('the ranges', await Promise.all(ranges.map(list)), ['abcg', 'bc', 'gc']);
    tx.delete(toKey('d'));
  });
  tour.expect('a deleted collection', await bucket.has(toKey('d')), false);
}

async function encodeValues(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const codec = { stringify: (value: bigint) => `0x${value.toString(16)}`, parse: BigInt };
  const schema = createSchema<bigint>((value) => value);
  await bucket.json<number[]>().transaction((tx) => {
    tx.set(`${name}:json`, [1]);
    tx.json(schema, { codec }).set(name, 255n);
  });
  tour.expect('the stored values', (await bucket.getMany([`${name}:json`, name])).map(String), [
    '[1]',
    '0xff',
  ]);
  tour.expect(
    'the decoded value',
    await bucket.transaction((tx) => tx.json(schema, { codec }).get(name)),
    255n,
  );
}

/** A real rival would cost each seed 300 calls, so the connection reports the conflicts. */
async function loseEachRun(tour: Tour): Promise<void> {
  tour.intercept = () => Promise.resolve(0);
  let runs = 0;
  const error = await catchError(tour.bucket.transaction((tx) => tx.set(tour.name, String(++runs))));
  tour.expect(
    'the runs and the error',
    [runs, error?.code, error?.duplicate],
    [MAX_RUNS, 'CONDITION_FAILED', undefined],
  );
}

export const TRANSACTION_TOURS: TourScripts = {
  'rejected transactions': exceedLimits,
  'outer writes': writeOutside,
  'transaction expiries': keepExpiries,
  'transaction reads': readKeys,
  'transaction values': encodeValues,
  'transaction runs': loseEachRun,
};
