/** Small collections are inline at level 2. A machine at level 1, where all elements are records, is the model for them. */

import { expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import type { CommandDefinition } from '../../src/commands/definition.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { isInline } from '../../src/types/collections/stored-value.js';
import { effort } from '../support/effort.js';
import { elementCount, removeLeftOvers } from '../support/elements.js';
import {
  bucketOf,
  bytes,
  command,
  copySlot,
  plain,
  TestMachine,
  type Word,
} from '../support/nodes/test-machine.js';

type Words = readonly [string, ...Word[]];

const SLOT = 5;
const TOGETHER = { ...bucketOf(0), slot: SLOT };

function createMachine(level = HIGHEST_LEVEL): TestMachine {
  return new TestMachine({ buckets: [TOGETHER], level });
}

function readStored(store: TestMachine, key: string): Buffer | undefined {
  const execute: CommandDefinition['execute'] = ({ keyspace }) => keyspace.find(bytes(key))?.value ?? null;
  return (store.read({ ...command('exists'), execute }, [bytes(key)]) as Buffer | null) ?? undefined;
}

function findForm(store: TestMachine, key: string): 'inline' | 'records' | 'absent' {
  const stored = readStored(store, key);
  if (stored === undefined) return 'absent';
  return isInline(stored) ? 'inline' : 'records';
}

function numbered(count: number): string[] {
  return Array.from({ length: count }, (_, number) => `m${number}`);
}

interface Sample {
  readonly member: string;
  readonly members: readonly string[];
  readonly value: string;
  readonly number: number;
}

/** For each type: random writes to the key `k`, and the reads that show all of it. */
const TYPES: Record<string, readonly [(sample: Sample) => Words[], Words[]]> = {
  hash: [
    ({ member, members, value, number }) => [
      ['hset', 'k', ...members.flatMap((field) => [field, value])],
      ['hset', 'k', member, value.repeat(8)],
      ['hsetnx', 'k', member, value],
      ['hincrby', 'k', 'counter', number],
      ['hdel', 'k', ...members],
      ['hgetdel', 'k', 'FIELDS', 1, member],
    ],
    [
      ['hlen', 'k'],
      ['hmget', 'k', 'counter', ...numbered(60)],
    ],
  ],
  list: [
    ({ member, members, value, number }) => [
      ['rpush', 'k', ...members],
      ['lpush', 'k', value, ...members],
      ['linsert', 'k', 'AFTER', member, value],
      ['lset', 'k', number, value],
      ['lrem', 'k', 0, member],
      ['rpoplpush', 'k', 'k'],
      ['lpop', 'k', number],
      ['ltrim', 'k', 1, 20 + number],
    ],
    [
      ['llen', 'k'],
      ['lrange', 'k', 0, -1],
      ['lindex', 'k', -3],
    ],
  ],
  set: [
    ({ member, members, value }) => [
      ['sadd', 'k', ...members],
      ['sadd', 'k', value],
      ['srem', 'k', ...members],
      ['smove', 'k', 'other', member],
      ['sdiffstore', 'k', 'k', 'other'],
    ],
    [
      ['scard', 'k'],
      ['smembers', 'k'],
      ['smembers', 'other'],
    ],
  ],
  zset: [
    ({ member, members, value, number }) => [
      ['zadd', 'k', ...members.flatMap((each, index) => [index - number, each])],
      ['zincrby', 'k', number, member],
      ['zadd', 'k', number, value],
      ['zrem', 'k', ...members],
      ['zpopmax', 'k', number],
      ['zremrangebyscore', 'k', 0, number],
      ['zrangestore', 'k', 'k', 0, number],
    ],
    [
      ['zrange', 'k', 0, -1, 'WITHSCORES'],
      ['zrevrank', 'k', 'm1'],
      ['zcount', 'k', '(0', 5],
    ],
  ],
};

test.each(Object.keys(TYPES))('a %s that changes its form behaves like one of records', (type) => {
  const [makeWrites, reads] = TYPES[type]!;
  const random = new SeededRandom(`inline ${type}`);
  const [store, model] = [createMachine(), createMachine(1)];
  const compare = ([name, ...words]: Words): void => {
    // The model stays at level 1, unless a command needs more. Such commands create no collection.
    model.level = command(name).level ?? 1;
    expect(store.run(name, ...words), `${name} ${words.join(' ')}`).toEqual(model.run(name, ...words));
  };
  const changes = new Set<string>();
  for (let step = 0; step < effort(400); step++) {
    const pickMember = (): string => `m${random.integer(60)}`;
    const sample = {
      member: pickMember(),
      members: Array.from({ length: 1 + random.integer(12) }, pickMember),
      value: 'v'.repeat(random.pick([0, 1, 20, 127, 128])),
      number: random.integer(8),
    };
    const before = findForm(store, 'k');
    if (random.integer(30) === 0) {
      for (const words of [['del', 'k'], makeWrites(sample)[0]!] as const) compare(words);
    } else compare(random.pick(makeWrites(sample)));
    if (random.integer(10) === 0)
      for (const words of [
        ['copy', 'k', 'copy'],
        ['rename', 'copy', 'k'],
      ] as const)
        compare(words);
    changes.add(`${before} to ${findForm(store, 'k')}`);
    for (const words of reads) compare(words);
    expect(store.run('quoin.recount', 'k')).toBe(0);
  }
  expect([...changes]).toEqual(expect.arrayContaining(['inline to records', 'records to inline']));
  const replica = new TestMachine({ buckets: [TOGETHER] });
  for (const payload of store.log.slice(1)) replica.apply(payload);
  expect(replica.digests()).toEqual(store.digests());
  store.run('del', 'k', 'other', 'copy');
  removeLeftOvers(store);
  expect(elementCount(store)).toBe(0);
});

test('the stored form of an inline collection is that of the documented format', () => {
  const store = createMachine();
  store.run('rpush', 'k', 'tea');
  expect(readStored(store, 'k')!.subarray(16).toString('hex')).toBe(
    '4201' + '09010010000000000000' + '03746561',
  );
});

test('a hash is inline up to 1536 bytes, and stays in records when it shrinks again', () => {
  const store = createMachine();
  // The field takes 7 bytes, and the length of the value 2.
  const forms = [1527, 1527, 1528, 1].map((length) => {
    store.run('hset', 'k', 'f', 'v'.repeat(length));
    return [findForm(store, 'k'), elementCount(store), store.run('hstrlen', 'k', 'f')];
  });
  expect(forms).toEqual([
    ['inline', 0, 1527],
    ['inline', 0, 1527],
    ['records', 1, 1528],
    ['records', 1, 1],
  ]);
});

test('the level of the entry decides the form of a new collection, and both levels change both forms', () => {
  const store = createMachine(1);
  store.run('rpush', 'old', 'a');
  store.level = 2;
  store.run('rpush', 'new', 'a');
  store.run('xadd', 'stream', '1-1', 'f', 'v');
  for (const level of [2, 1]) {
    store.level = level;
    for (const key of ['old', 'new']) store.run('rpush', key, level);
  }
  expect(['old', 'new', 'stream'].map((key) => findForm(store, key))).toEqual([
    'records',
    'inline',
    'records',
  ]);
  for (const key of ['old', 'new']) expect(plain(store.run('lrange', key, 0, -1))).toEqual(['a', '2', '1']);
});

test('a field with an expiry turns its hash into records, and expires', () => {
  const store = createMachine();
  store.run('hset', 'k', 'a', 1, 'b', 2);
  store.run('hpexpire', 'k', 1000, 'FIELDS', 1, 'a');
  store.run('hsetex', 'new', 'PX', 1000, 'FIELDS', 1, 'a', 1);
  expect([findForm(store, 'k'), findForm(store, 'new')]).toEqual(['records', 'records']);
  store.nowMs += 1000;
  removeLeftOvers(store);
  expect(plain([store.run('hkeys', 'k'), store.run('hlen', 'k'), store.run('exists', 'new')])).toEqual([
    ['b'],
    1,
    0,
  ]);
});

test('a scan gives an inline collection whole', () => {
  const store = createMachine();
  const members = numbered(15);
  store.run('hset', 'h', ...members.flatMap((field) => [field, 1]));
  store.run('sadd', 's', ...members);
  store.run('zadd', 'z', ...members.flatMap((member) => [1, member]));
  for (const key of ['h', 's', 'z']) {
    const [cursor, found] = plain(store.run(`${key}scan`, key, 0, 'COUNT', 1)) as [string, string[]];
    expect([cursor, found.filter((each) => each !== '1').sort()]).toEqual(['0', [...members].sort()]);
  }
});

test('a scan that began on records finds each member once that stays when the set becomes inline', () => {
  const store = createMachine();
  store.run('sadd', 'k', ...numbered(600));
  const [cursor, first] = plain(store.run('sscan', 'k', 0, 'COUNT', 300)) as [string, string[]];
  store.run('spop', 'k', 570);
  expect(findForm(store, 'k')).toBe('inline');
  const kept = plain(store.run('srandmember', 'k', 30)) as string[];
  const [end, rest] = plain(store.run('sscan', 'k', cursor, 'COUNT', 1)) as [string, string[]];
  expect([end, [...first, ...rest].filter((member) => kept.includes(member)).sort()]).toEqual([
    '0',
    kept.sort(),
  ]);
});

test('an inline collection moves with its slot, and shows its type and size in lists of values', () => {
  const [store, other] = [createMachine(), createMachine()];
  store.run('hset', 'k', 'b', 1, 'a', 2);
  copySlot(store.machine, other.machine, SLOT);
  expect(plain(other.run('hkeys', 'k'))).toEqual(['b', 'a']);
  expect(plain([other.run('quoin.range', '0', '', '', 'up', 10, 'values')])).toSatisfy((reply: unknown[]) =>
    reply.flat(4).includes('{"type":"hash","size":2}'),
  );
});

test('a client cannot store the inline form by itself', () => {
  const store = createMachine();
  store.run('sadd', 'k', 'a');
  const stored = readStored(store, 'k')!;
  expect(plain(store.run('quoin.place', 'placed', '', stored, 0))).toBe('-ERR malformed record');
  store.run('set', 'text', stored);
  expect([plain(store.run('type', 'text')), store.run('get', 'text')]).toEqual(['+string', stored]);
});

test('evicting an inline collection frees its record alone, which its size reports', () => {
  const retention = { maxIdleMs: 0, maxMemoryBytes: 100 * 2 ** 20, eviction: 'lru' } as const;
  const store = new TestMachine({ buckets: [{ ...TOGETHER, retention }], engine: () => new MemoryEngine() });
  store.run('sadd', 'large', ...numbered(200));
  store.run('hset', 'small', 'f', 'v'.repeat(100));
  const keeper = store.machine.retention.enforcers.get(0)!;
  expect(keeper.getKeyBytes(bytes('small'), 130)).toBe(keeper.access.recordBytes(130));
  expect(store.run('quoin.size', 'small')).toBe(108);
});
