/** The tours of collections in a transaction (`docs/develop/transactions.md`). */
import type { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import type { Transaction } from '../../../src/client/transactions/types.js';
import type { Tour, TourScripts } from './tour.js';

const LETTERS = ['a', 'b', 'c', 'd'];

function writeCollections(tx: Transaction, name: string): void {
  const hash = tx.hash(`${name}:hash`);
  hash.setMany(LETTERS.map((letter) => [letter, '1'] as const));
  hash.set('e', '5');
  hash.setIfAbsent('a', '7');
  hash.increment('a', 2);
  hash.delete('b');
  hash.deleteMany(['c', 'd']);
  hash.json<number[]>().set('f', [6]);

  const list = tx.list(`${name}:list`);
  list.pushMany(['c', 'x', 'd']);
  list.push('e');
  list.unshiftMany(['a', 'b']);
  list.unshift('z');
  list.remove('x');
  list.set(3, 'C');
  list.trim(1, 5);
  list.json<string>().push('f');

  const set = tx.setOf(`${name}:set`);
  set.addMany(LETTERS);
  set.add('e');
  set.delete('a');
  set.deleteMany(['b', 'c']);

  const sorted = tx.sortedSet(`${name}:sorted`);
  sorted.addMany(LETTERS.map((letter, at) => [letter, at + 1] as const));
  sorted.add('e', 0);
  sorted.increment('a', 9);
  sorted.delete('b');
  sorted.deleteMany(['c']);

  const stream = tx.stream(`${name}:stream`);
  for (const [at, letter] of LETTERS.entries()) stream.add({ letter }, { id: `${at}-1` });
  stream.delete('3-1');
  stream.deleteMany(['2-1']);
  stream.json<string>().add({ letter: 'e' });
  stream.trim({ maxLength: 2 });
}

async function readCollections(source: Transaction | BucketHandle, name: string): Promise<unknown[]> {
  const letters: unknown[] = [];
  for await (const { fields } of source.stream(`${name}:stream`).entries()) letters.push(fields.letter);
  return [
    { ...(await source.hash(`${name}:hash`).toObject()) },
    await source.list(`${name}:list`).slice(),
    (await source.setOf(`${name}:set`).toArray()).sort(),
    (await source.sortedSet(`${name}:sorted`).slice()).map(({ member, score }) => `${member} ${score}`),
    letters,
  ];
}

async function useCollections(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const expected = [
    { a: '3', e: '5', f: '[6]' },
    ['a', 'b', 'C', 'd', '"f"'],
    ['d', 'e'],
    ['e 0', 'd 4', 'a 10'],
    ['b', '"e"'],
  ];
  await bucket.transaction((tx) => writeCollections(tx, name));
  tour.expect('the written collections', await readCollections(bucket, name), expected);
  tour.expect('the reads of tx', await bucket.transaction((tx) => readCollections(tx, name)), expected);
}

async function writeBesideRival(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  let runs = 0;
  await bucket.transaction(async (tx) => {
    tx.list(name).push('own');
    await tx.get(`${name}:unchanged`);
    if (++runs === 1) await tour.openBucket().list(name).push('rival');
  });
  tour.expect('the runs and the list', [runs, await bucket.list(name).slice()], [1, ['rival', 'own']]);
}

export const COLLECTION_TOURS: TourScripts = {
  'transaction collections': useCollections,
  'collection conflicts': writeBesideRival,
};
