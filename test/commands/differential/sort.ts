/** Random SORT commands. The order of ties under ALPHA with BY, and that of an unsorted set, is each store's own: no command here has those. */
import type { Word } from '../../support/nodes/test-machine.js';
import { key, type Makers, one, type Pick } from './words.js';

const ELEMENTS = ['3', '1', '10', '-2', '2.5', '1e1', ' 4', ''];

/** Writes what the commands sort, and what their patterns name. */
export const SORTED_DATA: readonly (readonly [string, ...Word[]])[] = [
  ['rpush', 'list', ...ELEMENTS, '1'],
  ['rpush', 'words', 'pear', 'Apple', '1', 'fig'],
  ['sadd', 'set', ...ELEMENTS],
  ['zadd', 'zset', ...ELEMENTS.flatMap((element, n) => [(n * 5) % 8, element])],
  ['mset', ...ELEMENTS.slice(1).flatMap((element, n) => [`weight:${element}`, (n * 3) % 4])],
  ['mset', ...ELEMENTS.slice(1).flatMap((element, n) => [`name:${element}:`, 'qdzakmb'[n]!])],
  ['set', 'odd:1->', 'arrow'],
  ...ELEMENTS.slice(2).map((element, n) => ['hset', `user:${element}`, 'age', 40 - n * n] as const),
];

function sorting(pick: Pick): Word[] {
  const source = pick(8) === 0 ? key(pick) : one(pick, ['list', 'words', 'set', 'zset']);
  const isOrdered = source === 'list' || source === 'words' || source === 'zset';
  const order = one<Word[]>(pick, [
    [],
    ['ALPHA'],
    ['BY', one(pick, ['weight:*', 'user:*->age', 'user:*->none', 'user:*', 'name:*:'])],
    source === 'set' || source === 'zset' ? ['by', 'name:*:', 'alpha'] : [],
    isOrdered ? ['BY', 'nosort'] : [],
  ]);
  const pattern = (): Word =>
    one(pick, ['#', 'weight:*', 'user:*->age', 'name:*:', 'odd:*->', 'constant', 'weight:*->age']);
  const options: Word[][] = [
    ['DESC'],
    ['asc'],
    ['LIMIT', pick(12) - 2, pick(10) === 0 ? 'x' : pick(12) - 2],
    ['GET', pattern()],
    ['get', pattern()],
    pick(8) === 0 ? [one(pick, ['FOO', 'LIMIT'])] : [],
  ];
  return [source, ...order, ...options.filter(() => pick(3) === 0).flat()];
}

export const SORT_MAKERS: Makers = {
  sort: (pick) => [...sorting(pick), ...(pick(3) === 0 ? ['STORE', key(pick)] : [])],
  sort_ro: (pick) => [...sorting(pick), ...(pick(20) === 0 ? ['STORE', key(pick)] : [])],
};
