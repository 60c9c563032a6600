/** Collections whose count and elements disagree, as restores of earlier versions left them. */

import { expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { KEY_HASH_END } from '../../src/base/slots.js';
import { ErrorReply, type Reply } from '../../src/keyspace/reply.js';
import { encodeReply } from '../../src/keyspace/reply-codec.js';
import { findMiscount } from '../../src/types/collections/recount.js';
import { decodeMetadata, encodeInline, encodeMetadata } from '../../src/types/collections/stored-value.js';
import {
  HASH_MAKERS,
  LIST_MAKERS,
  SET_MAKERS,
  SORTED_SET_MAKERS,
} from '../commands/differential/collections.js';
import { GEO_MAKERS } from '../commands/differential/geo.js';
import { SORT_MAKERS } from '../commands/differential/sort.js';
import { STREAM_MAKERS } from '../commands/differential/streams.js';
import { WAITING_MAKERS } from '../commands/differential/waiting.js';
import { generator, KEYS, type Makers, one, oneKey, twoKeys } from '../commands/differential/words.js';
import { effort } from '../support/effort.js';
import { disableInlineCollections, loseElements } from '../support/elements.js';
import { bytes, command, plain, TestMachine, type Word } from '../support/nodes/test-machine.js';
import { readEverything, writeRandomly } from '../support/random-history.js';

function runAtLevel(store: TestMachine, level: number, name: string, ...words: Word[]): Reply {
  store.builder.addControl(0, command(name), words.map(bytes));
  return store.apply(store.builder.take(store.nowMs, level))[0]!;
}

function setCount(store: TestMachine, key: Word, count: number): void {
  const stored = store.engines.engines.get(0)!;
  stored.scan(0, KEY_HASH_END, (token, found, { value, version, expiresAtMs }) => {
    const head = found.equals(bytes(key)) ? decodeMetadata(value) : undefined;
    if (head === undefined) return true;
    const changed =
      head.id === undefined
        ? encodeInline(head.type, count, head.records)
        : encodeMetadata({ ...head, count });
    stored.put(token, found, changed, version, expiresAtMs);
    return false;
  });
}

function isConsistent(store: TestMachine, key: Buffer): boolean {
  const execute: ReturnType<typeof command>['execute'] = ({ keyspace }) =>
    findMiscount(keyspace, key) === undefined ? 1 : 0;
  return store.read({ ...command('exists'), execute }, [key]) === 1;
}

const ANY_TYPE: Makers = {
  dump: oneKey,
  copy: twoKeys,
  rename: twoKeys,
  object: (pick) => ['ENCODING', ...oneKey(pick)],
};
const FILLS: Record<string, readonly [Makers, (key: Word, member: string) => [string, ...Word[]][]]> = {
  hashes: [HASH_MAKERS, (key, member) => [['hset', key, member, 1]]],
  lists: [{ ...LIST_MAKERS, ...SORT_MAKERS, ...WAITING_MAKERS }, (key, member) => [['rpush', key, member]]],
  sets: [{ ...SET_MAKERS, ...SORT_MAKERS }, (key, member) => [['sadd', key, member]]],
  'sorted sets': [
    { ...SORTED_SET_MAKERS, ...GEO_MAKERS, ...SORT_MAKERS, ...WAITING_MAKERS },
    (key, member) => [['zadd', key, member.length, member]],
  ],
  streams: [
    { ...STREAM_MAKERS, xtrim: (pick) => [one(pick, ['a', 'b']), 'MAXLEN', one(pick, ['=', '~']), pick(4)] },
    (key, member) => [
      ['xadd', key, '1-*', 'field', member],
      ['xgroup', 'CREATE', key, 'g', 0],
      ['xreadgroup', 'GROUP', 'g', member.length === 1 ? 'ada' : 'bob', 'STREAMS', key, '>'],
    ],
  ],
};

test.each(
  Object.keys(FILLS).flatMap(
    (type) =>
      [
        [type, 'inline'],
        [type, 'as records'],
      ] as const,
  ),
)('every command on damaged %s, stored %s, gets an answer, and QUOIN.RECOUNT corrects them', (type, form) => {
  // Only elements with records of their own can be lost.
  if (form !== 'inline') disableInlineCollections();
  const [ofType, fill] = FILLS[type]!;
  const makers = Object.entries({ ...ofType, ...ANY_TYPE });
  const keys = [...KEYS.slice(0, 3), ...KEYS.slice(5, 7)];
  const pick = generator(type.length);
  for (let round = 0; round < effort(25, 8); round++) {
    const store = new TestMachine();
    for (const key of keys)
      for (const member of ['a', 'b', 'c', '1', '-3', 'counter'])
        for (const words of fill(key, member)) store.run(...words);
    const lostInTen = one(pick, [0, 2, 5, 10]);
    loseElements(store, () => pick(10) < lostInTen);
    for (const key of keys) if (pick(3) === 0) setCount(store, key, 1 + pick(8));
    const runCommands = (check: (reply: Reply) => boolean): void => {
      for (let left = 100; left > 0; left--) {
        const [name, make] = one(pick, makers);
        const words = make(pick);
        const reply = store.run(name, ...words);
        if (!check(reply))
          expect.fail(`${name} ${words.join(' ')} in round ${round}: ${String(plain(reply))}`);
      }
    };
    runCommands((reply) => ![plain(reply)].flat(4).includes(undefined) && encodeReply(reply).length > 0);
    for (const key of store.run('keys', '*') as Buffer[]) {
      const wasConsistent = isConsistent(store, key);
      const reply = runAtLevel(store, HIGHEST_LEVEL, 'quoin.recount', key);
      expect([wasConsistent || reply === 1, isConsistent(store, key)]).toEqual([true, true]);
    }
    runCommands((reply) => !(reply instanceof ErrorReply && reply.code === 'VALUE_DAMAGED'));
  }
});

test('QUOIN.RECOUNT changes nothing in a sound bucket', () => {
  const random = new SeededRandom('sound');
  const store = new TestMachine();
  const run = store.run.bind(store);
  for (let round = 0; round < effort(10, 3); round++) {
    for (let left = 50; left > 0; left--) {
      writeRandomly(random, run);
      store.nowMs += random.integer(100);
    }
    const before = readEverything(run);
    for (const key of run('keys', '*') as Buffer[])
      expect(runAtLevel(store, HIGHEST_LEVEL, 'quoin.recount', key)).toBe(0);
    expect(readEverything(run)).toEqual(before);
  }
});

test('a list without elements gives none, wakes no client, and goes when it is recounted', () => {
  disableInlineCollections();
  const store = new TestMachine();
  store.run('rpush', '{a}list', 'tea', 'milk');
  loseElements(store, () => true);
  expect(store.run('lpop', '{a}list')).toBe(null);
  const [demand] = command('blpop').getBlockingRequest!([bytes('{a}list'), bytes(0)])!.demands;
  expect(
    store.read({ ...command('exists'), execute: ({ keyspace }) => demand!.countAvailable(keyspace) }, [
      bytes('{a}list'),
    ]),
  ).toBe(0);
  // Level 1 keeps what the last release does, so that its replicas stay equal.
  expect(plain(runAtLevel(store, 1, 'rpoplpush', '{a}list', '{a}other'))).toBe('');
  expect(runAtLevel(store, 2, 'rpoplpush', '{a}list', '{a}other')).toBe(null);
  expect([runAtLevel(store, 2, 'quoin.recount', '{a}list'), store.run('exists', '{a}list')]).toEqual([1, 0]);
});

test('a wrong count of an inline collection is found and corrected', () => {
  const store = new TestMachine();
  runAtLevel(store, 2, 'zadd', 'scores', 1, 'a', 2, 'b');
  expect(isConsistent(store, bytes('scores'))).toBe(true);
  setCount(store, 'scores', 5);
  expect(isConsistent(store, bytes('scores'))).toBe(false);
  expect([runAtLevel(store, 2, 'quoin.recount', 'scores'), store.run('zcard', 'scores')]).toEqual([1, 2]);
});

test('a count that fell below zero in an earlier version can be read and corrected', () => {
  const store = new TestMachine({ level: 1 });
  store.run('sadd', 'set', 'a', 'b');
  setCount(store, 'set', -1);
  expect(store.run('scard', 'set')).toBe(0);
  expect([runAtLevel(store, 2, 'quoin.recount', 'set'), store.run('scard', 'set')]).toEqual([1, 2]);
});
