/** The tour of `docs/develop/transactions.md`. */
import { createSchema } from '../application.js';
import { catchCode, type Tour } from './tour.js';

const MAX_KEYS = 10_000;
/** The call rejects after three runs that conflict with themselves, and the first run may not be tracked. */
const MAX_OUTER_WRITES = 4;
const TTL_MS = 86_400_000;

async function exceedLimits(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const expect = tour.expect.bind(tour, 'rejected transactions');
  let keys = 0;
  const large = bucket.transaction((tx) => {
    tx.set(`${name}:first`, '');
    for (keys = 1; keys <= MAX_KEYS; keys++) tx.delete(`${name}:${keys}`);
    expect('the keys of a transaction', keys, MAX_KEYS);
  });
  expect('too many keys', [await catchCode(large), keys], ['REQUEST_TOO_LARGE', MAX_KEYS]);
  const invalid = bucket.transaction((tx) => {
    tx.set(`${name}:first`, '');
    tx.json(createSchema<number>(() => undefined)).set(`${name}:invalid`, 1);
  });
  expect('an invalid value', await catchCode(invalid), 'WRONG_ARGUMENTS');
  const late = bucket.transaction(async (tx) => {
    tx.setOf(`${name}:set`).add('member');
    await tx.setOf(`${name}:set`).size();
  });
  expect('a read of a written collection', await catchCode(late), 'NOT_SUPPORTED');
  expect('the keys after rejected transactions', await tour.listVersions(`${name}:`), []);
}

async function writeOutside(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const [outer, inner] = [`${name}:outer`, `${name}:inner`];
  let runs = 0;
  const conflicting = bucket.transaction(async (tx) => {
    await tx.get(outer);
    tx.set(inner, '');
    if (++runs <= MAX_OUTER_WRITES) await bucket.set(outer, String(runs));
  });
  const outcome = [await catchCode(conflicting), await bucket.getText(outer), await bucket.getText(inner)];
  tour.expect('outer writes', 'a conflict with itself', outcome, ['CONDITION_FAILED', `${runs}`, undefined]);
}

async function keepExpiries(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const keys = ['kept', 'counted', 'replaced', 'touched'].map((key) => `${name}:${key}`);
  const [kept = '', counted = '', replaced = '', touched = ''] = keys;
  await bucket.transaction((tx) => {
    for (const key of keys) tx.set(key, '1', key === touched ? {} : { ttlMs: TTL_MS });
  });
  await bucket.transaction(async (tx) => {
    tx.set(kept, '2', { keepTtl: true });
    await tx.increment(counted, 2);
    tx.set(replaced, '4');
    tx.touch(touched, TTL_MS);
  });
  const entries = await Promise.all(keys.map((key) => bucket.getEntry(key)));
  const found = entries.map((entry) => `${String(entry?.value)} ${entry?.expiresAt ? 'expires' : 'stays'}`);
  tour.expect('transaction expiries', 'the keys', found, ['2 expires', '3 expires', '4 stays', '1 expires']);
}

export async function tourTransactions(tour: Tour): Promise<void> {
  for (const part of [exceedLimits, writeOutside, keepExpiries]) await part(tour);
}
