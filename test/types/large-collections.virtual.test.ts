/** The work of commands over large collections, counted in calls of the engine, and the estimates of that work. */

import { describe, expect, test, vi } from 'vitest';
import { toElementsBucketId } from '../../src/base/key-mapping.js';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import type { BucketCommand } from '../../src/commands/definition.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import type { SetReply } from '../../src/keyspace/reply.js';
import { elementCount, loseElements, removeLeftOvers } from '../support/elements.js';
import { bucketOf, bytes, command, plain, TestMachine, type Word } from '../support/nodes/test-machine.js';

type Words = readonly [string, ...Word[]];

const SIZE = 2000;
const MEMBERS = Array.from({ length: SIZE }, (_, number) => `m${number}`);
const FILLS: Record<'l' | 's' | 'z', Words> = {
  l: ['rpush', 'l', ...MEMBERS],
  s: ['sadd', 's', ...MEMBERS],
  z: ['zadd', 'z', ...MEMBERS.flatMap((member, number) => [number, member])],
};

function createStore(...commands: readonly Words[]): TestMachine {
  const store = new TestMachine({ buckets: [{ ...bucketOf(0), slot: 5 }] });
  for (const words of commands) store.run(...words);
  return store;
}

function countWrites(store: TestMachine, words: Words): number {
  const engine = store.engines.engines.get(toElementsBucketId(0))!;
  const spies = [vi.spyOn(engine, 'put'), vi.spyOn(engine, 'remove')];
  store.run(...words);
  return spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0);
}

describe('a command that removes most of a collection', () => {
  const listTrims = (kept: number): readonly (readonly [keyof typeof FILLS, Words])[] => [
    ['l', ['ltrim', 'l', 0, kept - 1]],
    ['l', ['lpop', 'l', SIZE - kept]],
    ['l', ['rpop', 'l', SIZE - kept]],
    ['s', ['spop', 's', SIZE - kept]],
    ['z', ['zremrangebyrank', 'z', 0, -kept - 1]],
    ['z', ['zremrangebyscore', 'z', kept, 'inf']],
    ['z', ['zpopmax', 'z', SIZE - kept]],
  ];
  const TRIMS = listTrims(1);
  /** This many elements are too many to be inline. */
  const MANY = 100;

  test.each(listTrims(MANY))(
    'writes only what stays, keeps the expiry, and leaks nothing: %s %j',
    (key, words) => {
      const store = createStore(FILLS[key], ['expire', key, 100]);
      const recordCount = key === 'z' ? 2 * MANY : MANY;
      expect(countWrites(store, words)).toBe(recordCount + 1);
      expect([store.run('ttl', key), store.run('quoin.recount', key)]).toEqual([100, 0]);
      removeLeftOvers(store);
      expect(elementCount(store)).toBe(recordCount);
    },
  );

  test.each(TRIMS)('leaves a small rest inline: %s %j', (key, words) => {
    const store = createStore(FILLS[key], ['expire', key, 100]);
    expect(countWrites(store, words)).toBe(1);
    expect([store.run('ttl', key), store.run('quoin.recount', key)]).toEqual([100, 0]);
    removeLeftOvers(store);
    expect(elementCount(store)).toBe(0);
  });

  test.each(TRIMS)('removes each element at level 1: %s %j', (key, words) => {
    const store = createStore();
    store.level = 1;
    store.run(...FILLS[key]);
    expect(countWrites(store, words)).toBe((SIZE - 1) * (key === 'z' ? 2 : 1));
  });

  test.each([SIZE - MANY, SIZE - 10, SIZE, SIZE + 1])(
    'SPOP of %i returns exactly the members that go',
    (count) => {
      const store = createStore(FILLS.s);
      const [popped, kept] = [store.run('spop', 's', count), store.run('smembers', 's')] as SetReply[];
      expect(popped!.members).toHaveLength(Math.min(count, SIZE));
      expect([...popped!.members, ...kept!.members].map(plain).sort()).toEqual(MEMBERS.toSorted());
      removeLeftOvers(store);
      expect(elementCount(store)).toBe(count === SIZE - MANY ? MANY : 0);
    },
  );

  test('does not trust the ranks of a collection that has lost elements', () => {
    const store = createStore(FILLS.l);
    loseElements(store, (_key, value) => value.toString() === 'm0');
    expect(countWrites(store, ['ltrim', 'l', 0, 9])).toBe(SIZE - 10);
  });
});

test('COPY has its own limit at level 1 only', () => {
  const store = createStore();
  store.level = 1;
  store.write(command('rpush'), ['l', ...Array<Word>(65_537).fill('x')].map(bytes));
  expect(plain(store.run('copy', 'l', 'm'))).toMatch(/COPY copies up to/);
  store.level = HIGHEST_LEVEL;
  expect([store.run('copy', 'l', 'm'), store.run('llen', 'm')]).toEqual([1, 65_537]);
});

describe('an estimate', () => {
  const store = createStore(
    ...Object.values(FILLS),
    ['sadd', 'few', 'm1', 'm2'],
    ['rpush', 'long', ...Array<Word>(12_000).fill('x'), 'last'],
    ['geoadd', 'g', ...MEMBERS.flatMap((member, number) => [number / 100, 0, member])],
    ...MEMBERS.map((_, number): Words => ['xadd', 'x', `${number + 1}-0`, 'f', 'v']),
    ['xgroup', 'create', 'x', 'group', '500-0'],
    ['xreadgroup', 'group', 'group', 'ada', 'count', 700, 'streams', 'x', '>'],
  );
  const toCommand = ([name, ...words]: Words) => ({
    bucketId: 0,
    definition: command(name),
    args: words.map(bytes),
  });
  const estimate = (words: Words): number => {
    const { definition, args } = toCommand(words);
    return store.machine.beginEstimate().countCommand(0, definition, args);
  };

  test.each([
    ['get l', 0],
    ['lrange l 0 -1', SIZE],
    ['lrange l -10 -1', 10],
    ['lrange missing 0 -1', 0],
    ['ltrim l 0 0', 1],
    ['ltrim l 300 -1', 300],
    ['lpop l', 1],
    ['blmpop 0 2 missing l left count 5000', SIZE],
    ['lrem long 1 x', 1],
    ['lrem long -1 last', 1],
    ['lrem long 0 last', 12_001],
    ['linsert long before last y', 12_001],
    ['lpos long last maxlen 500', 500],
    ['sunionstore to s few', SIZE + 2],
    ['sinter s few', 4],
    ['srandmember few -9000', 9000],
    ['zdiff 2 z s', 2 * SIZE],
    ['zrangebyscore z 100 399', 300],
    ['zrangebyscore z -inf inf limit 1500 1000', 500],
    ['zremrangebyscore z 200 inf', 200],
    ['sort l alpha get # get # store to', 2 * SIZE],
    ['sort_ro l by nosort limit 0 200', 200],
    ['geosearch g fromlonlat 100 50 byradius 1 km', 4],
    ['geosearch g frommember m0 byradius 5000 km', SIZE],
    ['xrange x 1001 +', 1001],
    ['xread streams x 1501', 500],
    ['xreadgroup group group bob streams x >', 801],
    ['xgroup delconsumer x group ada', 700],
    ['xinfo stream x full count 0', SIZE + 700],
    ['dump z', SIZE],
  ])('of %s is %i', (line, expected) => {
    expect(estimate(line.split(' ') as [string, ...string[]])).toBe(expected);
  });

  test('of a transaction follows collections to the keys that it gives them', () => {
    const commands: Words[] = [
      ['rename', 's', 'a'],
      ['copy', 'a', 'b'],
      ['sunion', 'a', 'b'],
    ];
    expect(estimate(['quoin.exec', ...encodeTransaction(bytes('s'), [], commands.map(toCommand))])).toBe(
      3 * SIZE,
    );
  });
});

describe('the estimate of the bytes that a request holds', () => {
  const LONG_BYTES = 10_000;
  const long = Array.from({ length: 1000 }, (_, number) => `m${number}`.padEnd(LONG_BYTES));
  const store = createStore(
    ['rpush', 'l', ...long, ...MEMBERS],
    ['rpush', 'outlier', 'a', 'b', 'c', 'd', 'e', 'x'.repeat(2_000_000), ...MEMBERS],
    ['sadd', 's', ...long],
    ['sadd', 'one', long[0]!],
    ['zadd', 'z', ...long.flatMap((member, number) => [number, member])],
    ['zadd', 'mixed', ...[...MEMBERS, ...long.slice(0, 100)].flatMap((member, number) => [number, member])],
    ['rpush', 'ids', 1, 2, 3],
    ['mset', 'v1', 'x'.repeat(1_000_000), 'v3', 'x'.repeat(2_000_000)],
    ['hset', 'h2', 'f', 'x'.repeat(1_000_000)],
    ['setrange', 'string', 999_999, 'x'],
  );
  const toCommand = (line: string) => {
    const [name, ...words] = line.split(' ');
    return { bucketId: 0, definition: command(name!), args: words.map(bytes) };
  };
  const estimateMb = (request: BucketCommand, maxBytes = 100e6): number =>
    Math.round(store.machine.beginEstimate().computeCost(request, { maxBytes }).heldBytes / 1e6);

  test.each([
    ['copy outlier to', 2],
    ['sort outlier alpha', 2],
    ['sort outlier by nosort limit 0 5', 0],
    ['sort ids by v* alpha', 3],
    ['sort ids get v* get h*->f store to', 4],
    ['sort ids get v* limit 0 2', 1],
    ['ltrim outlier 0 9', 2],
    ['zrangestore to mixed 0 49 rev', 2],
    ['zrangestore to mixed 0 inf byscore limit 1950 100', 2],
    ['zpopmin mixed 1500', 4],
    ['zremrangebyrank mixed 0 1999', 4],
    ['ltrim l 0 299', 3],
    ['ltrim l 0 -2', 0],
    ['lrem l 0 m1', 0],
    ['copy l to', 10],
    ['copy string to', 1],
    ['sort s alpha limit 0 1', 40],
    ['srandmember one -700', 28],
    ['sinterstore to s one', 0],
    ['zunionstore to 2 z s', 80],
    ['bitop or to string string', 2],
    ['setrange string 3000000 x', 2],
    ['setbit string 7000000 1', 0],
    ['bitfield to get u8 90000000 set u8 16000000 1', 2],
  ])('of %s is %i MB', (line, expected) => {
    expect(estimateMb(toCommand(line))).toBe(expected);
  });

  test.each([
    ['lpop l 500', 5],
    ['rpop l 500', 0],
    ['lpop outlier 10', 2],
    ['blmpop 0 2 missing l left count 200', 2],
    ['spop s 200', 8],
    ['zpopmin mixed 100', 0],
    ['zpopmax mixed 100', 4],
    ['zremrangebyscore mixed 2000 inf', 4],
  ])('of %s is %i MB, and is not counted if all collections of the bucket fit', (line, expected) => {
    expect([estimateMb(toCommand(line), 20e6), estimateMb(toCommand(line), 1e9)]).toEqual([expected, 0]);
  });

  test('ends once it is past the limit', () => {
    expect(estimateMb(toCommand('sunionstore to s s'), 2e6)).toBe(2);
  });

  test.each([
    ['rename l a, copy a b, copy b c', 20],
    ['lpop outlier 4, lpop outlier 4', 2],
  ])('of the transaction %s is %i MB', (lines, expected) => {
    const args = encodeTransaction(bytes('l'), [], lines.split(', ').map(toCommand));
    expect(estimateMb({ bucketId: 0, definition: command('quoin.exec'), args }, 30e6)).toBe(expected);
  });

  test('of a transaction is that of all its writes and its largest read', () => {
    const commands = ['copy s a', 'copy s b', 'sunion s', 'sunion s'].map(toCommand);
    const args = encodeTransaction(bytes('s'), [], commands);
    expect(estimateMb({ bucketId: 0, definition: command('quoin.exec'), args }, 200e6)).toBe(120);
  });
});
