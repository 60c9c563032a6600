/** The basis of all collections: metadata under the users' keys, and elements in a hidden bucket. */

import { describe, expect, test } from 'vitest';
import { toElementsBucketId } from '../../src/base/key-mapping.js';
import { LIMITS } from '../../src/base/limits.js';
import { computeSlot, KEY_HASH_END, SLOT_COUNT } from '../../src/base/slots.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { SLOT_MISSING } from '../../src/store/machine/roles.js';
import { encodeMetadata } from '../../src/types/collections/stored-value.js';
import { ScriptWorld, shown } from '../lua/script-world.js';
import { disableInlineCollections, elementCount, removeLeftOvers } from '../support/elements.js';
import {
  bucketOf,
  bytes,
  command,
  copySlot,
  plain,
  recordsOf,
  TestMachine,
  type Word,
} from '../support/nodes/test-machine.js';

/** A collection with this element is not inline. */
const LONG = 'x'.repeat(LIMITS.maxInlineBytes);

const WRONG_TYPE = '-WRONGTYPE Operation against a key holding the wrong kind of value';
const MANY = Array.from({ length: 2500 }, (_, number) => `member ${number}`);

function inTransaction(store: TestMachine, ...commands: (readonly [string, ...Word[]])[]): unknown {
  const queued = commands.map(([name, ...words]) => ({
    bucketId: 0,
    definition: command(name),
    args: words.map(bytes),
  }));
  return plain(store.run('quoin.exec', ...encodeTransaction(bytes('{a}'), [], queued)));
}

describe('a key', () => {
  test('has one type at a time, and refuses the commands of others', () => {
    const store = new TestMachine();
    store.run('hset', 'h', 'f', 'v');
    store.run('set', 's', 'text');
    for (const words of [
      ['get', 'h'],
      ['append', 'h', 'x'],
      ['sadd', 'h', 'x'],
      ['hget', 's', 'f'],
    ])
      expect(plain(store.run(...(words as [string, ...string[]]))), words.join(' ')).toBe(WRONG_TYPE);
    expect(plain(store.run('set', 'h', 'x', 'GET'))).toBe(WRONG_TYPE);
    expect(plain(store.run('mget', 'h', 's'))).toEqual([null, 'text']);
    expect(['h', 's', 'none'].map((key) => plain(store.run('type', key)))).toEqual([
      '+hash',
      '+string',
      '+none',
    ]);
  });

  test('may have a string that looks like collection metadata', () => {
    const store = new TestMachine();
    const head = encodeMetadata({ type: 'hash', id: Buffer.alloc(10), count: 1, details: Buffer.alloc(0) });
    for (const value of [head, head.subarray(0, 16), head.subarray(0, 15)]) {
      store.run('set', 'k', value);
      expect(store.run('get', 'k')).toEqual(value);
      expect(plain(store.run('type', 'k'))).toBe('+string');
      expect(store.run('strlen', 'k')).toBe(value.length);
      store.run('rename', 'k', 'k');
      store.run('persist', 'k');
      expect(store.run('getdel', 'k')).toEqual(value);
    }
  });

  test('gets a new version with each change of an element, and none with a read', () => {
    const store = new TestMachine();
    const versions = [
      ['hset', 'k', 'f', '1'],
      ['hset', 'k', 'f', '2'],
      ['hget', 'k', 'f'],
      ['hdel', 'k', 'g'],
    ].map((words) => {
      store.run(...(words as [string, ...string[]]));
      return store.run('quoin.version', 'k') as number;
    });
    expect(versions[1]).toBeGreaterThan(versions[0]!);
    expect(versions.slice(1)).toEqual([versions[1], versions[1], versions[1]]);
  });

  test.each([
    [0, 'b'],
    [2, LONG],
  ])('goes with its last element, and so do its %i records', (recordCount, member) => {
    const store = new TestMachine();
    store.run('sadd', 'k', 'a', member);
    expect(elementCount(store)).toBe(recordCount);
    store.run('srem', 'k', 'a', member);
    expect(store.run('exists', 'k')).toBe(0);
    expect(elementCount(store)).toBe(0);
  });
});

describe('a collection that is', () => {
  const withMany = (): TestMachine => {
    const store = new TestMachine();
    store.run('sadd', '{a}many', ...MANY);
    return store;
  };

  test.each<readonly [string, readonly string[]]>([
    ['removed', ['del', '{a}many']],
    ['replaced', ['set', '{a}many', 'text']],
    ['in the way of another key', ['rename', '{a}other', '{a}many']],
    ['replaced by a copy', ['copy', '{a}other', '{a}many', 'REPLACE']],
  ])('%s loses its head alone, and its elements in slices', (_what, words) => {
    const store = withMany();
    store.run('set', '{a}other', 'text');
    store.run(...(words as [string, ...string[]]));
    expect(elementCount(store)).toBe(MANY.length + 1);
    store.run('del', '{a}many');
    expect(store.run('sadd', '{a}many', LONG)).toBe(1);
    expect(removeLeftOvers(store)).toBeGreaterThan(1);
    expect(elementCount(store)).toBe(1);
    expect(store.run('sismember', '{a}many', LONG)).toBe(1);
  });

  test('expired is gone at once, and its elements soon', () => {
    const store = withMany();
    store.run('pexpire', '{a}many', 1000);
    store.nowMs += 1000;
    expect(store.run('scard', '{a}many')).toBe(0);
    removeLeftOvers(store);
    expect(elementCount(store)).toBe(0);
  });

  test('renamed keeps its elements where they are', () => {
    const store = withMany();
    store.run('sadd', '{a}other', ...MANY.slice(0, 100));
    store.run('rename', '{a}many', '{a}other');
    expect(store.run('scard', '{a}other')).toBe(MANY.length);
    expect(store.run('exists', '{a}many')).toBe(0);
    removeLeftOvers(store);
    expect(elementCount(store)).toBe(MANY.length);
  });

  test('copied has elements of its own', () => {
    const store = withMany();
    store.run('copy', '{a}many', '{a}copy');
    store.run('srem', '{a}copy', ...MANY.slice(1));
    expect(store.run('scard', '{a}many')).toBe(MANY.length);
    expect(plain(store.run('srandmember', '{a}copy'))).toBe(MANY[0]);
  });

  test('flushed leaves nothing', () => {
    const store = withMany();
    store.run('flushall');
    expect(elementCount(store)).toBe(0);
  });
});

test('collections that two groups create at the same moment stay apart when a restore puts them into one slot', () => {
  const together = new TestMachine({ buckets: [{ ...bucketOf(0), slot: 1 }] });
  for (const name of ['a', 'b']) {
    const group = new TestMachine({ keys: 'spread' });
    group.run('rpush', name, `element of ${name}`, LONG);
    for (const { bucketId, key, value } of recordsOf(group.machine, computeSlot(bytes(name))))
      together.run('quoin.place', name, bucketId === 0 ? '' : key.subarray(2), value, 0);
  }
  expect(['a', 'b'].map((name) => plain(together.run('lrange', name, 0, 0)))).toEqual([
    ['element of a'],
    ['element of b'],
  ]);
});

test('collections that one transaction creates share no elements', () => {
  disableInlineCollections();
  const store = new TestMachine();
  const replies = inTransaction(
    store,
    ['sadd', '{a}1', 'x'],
    ['sadd', '{a}2', 'y'],
    ['del', '{a}1'],
    ['sadd', '{a}1', 'z'],
    ['scard', '{a}2'],
    ['sismember', '{a}1', 'x'],
  );
  expect(replies).toEqual([1, 1, 1, 1, 1, 0]);
  expect(elementCount(store)).toBe(2);
});

describe('a script', () => {
  test('uses collections, and sees its own changes', () => {
    const world = new ScriptWorld();
    const reply = world.show(
      `redis.call("HSET",KEYS[1],"f","1") redis.call("HINCRBY",KEYS[1],"f","2")
      redis.call("SET","{a}s","x") local wrong = redis.pcall("HGET","{a}s","f")
      return {redis.call("HGET",KEYS[1],"f"), wrong.err, redis.call("HGETALL",KEYS[1])}`,
      ['{a}h'],
    );
    expect(reply).toBe(
      '["3", "WRONGTYPE Operation against a key holding the wrong kind of value", ["f", "3"]]',
    );
  });

  test.each([true, false])('that is ended by its limits has changed nothing; in a trial: %s', (hasTrials) => {
    disableInlineCollections();
    const world = new ScriptWorld({ ...bucketOf(0), slot: 5 });
    const { store } = world;
    store.hasTrials = hasTrials;
    store.run('sadd', 'set', ...MANY.slice(0, 100));
    store.run('hset', 'hash', 'f', 'v');
    store.run('set', 'text', 'x', 'PX', 5000);
    const before = store.digests();
    const reply = world.run(`redis.call("DEL","set") redis.call("HSET","hash","f","w","g","w")
      redis.call("RENAME","hash","other") redis.call("SET","text","y") redis.call("SADD","set","new")
      while true do redis.call("INCR","count") end`);
    expect(shown(reply)).toContain('has changed nothing');
    expect(store.digests()).toEqual(before);
    expect(store.run('scard', 'set')).toBe(100);
    expect(plain(store.run('hmget', 'hash', 'f', 'g'))).toEqual(['v', null]);
    expect(store.run('exists', 'other', 'count')).toBe(0);
  });
});

describe('replicas', () => {
  const STEPS: readonly (readonly [string, ...Word[]])[] = [
    ['hset', 'h', 'a', '1', 'b', '2'],
    ['sadd', 's', ...MANY],
    ['spop', 's', 10],
    ['del', 's'],
    ['hexpire', 'h', 10, 'FIELDS', 1, 'a'],
    ['sadd', 's', LONG],
  ];

  test('that apply the same entries are equal', () => {
    const [one, other] = [new TestMachine(), new TestMachine()];
    for (const [name, ...words] of STEPS) one.run(name, ...words);
    removeLeftOvers(one);
    for (const payload of one.log.slice(1)) other.apply(payload);
    expect(other.digests()).toEqual(one.digests());
  });

  test('get collections with their slots, also where there were none', () => {
    const [one, other] = [new TestMachine({ keys: 'spread' }), new TestMachine({ keys: 'spread' })];
    for (const [name, ...words] of STEPS) one.run(name, ...words);
    for (const key of ['h', 's']) copySlot(one.machine, other.machine, computeSlot(bytes(key)));
    expect(other.digests()).toEqual(one.digests());
    expect(plain(other.run('hmget', 'h', 'a', 'b'))).toEqual(['1', '2']);
    other.nowMs += 10_000;
    expect(plain(other.run('hmget', 'h', 'a', 'b'))).toEqual([null, '2']);
    removeLeftOvers(other);
    expect(other.run('hlen', 'h')).toBe(1);
  });

  test('find their collections again after a restart', () => {
    const store = new TestMachine();
    for (const [name, ...words] of STEPS) store.run(name, ...words);
    const before = store.digests();
    store.machine.restoreMetadata(store.machine.encodeMetadata());
    expect(store.digests()).toEqual(before);
    expect(plain(store.run('hget', 'h', 'b'))).toBe('2');
  });
});

describe('fields that expire', () => {
  test('are gone when their time has come, and the hash with the last one', () => {
    const store = new TestMachine();
    store.run('hset', 'h', 'a', '1', 'b', '2');
    expect(plain(store.run('hpexpire', 'h', 1000, 'FIELDS', 3, 'a', 'b', 'c'))).toEqual([1, 1, -2]);
    expect(plain(store.run('hpersist', 'h', 'FIELDS', 2, 'b', 'c'))).toEqual([1, -2]);
    expect(plain(store.run('httl', 'h', 'FIELDS', 2, 'a', 'b'))).toEqual([1, -1]);
    store.run('rename', 'h', 'h');
    store.nowMs += 1000;
    expect(plain(store.run('hget', 'h', 'a'))).toBeNull();
    expect(plain(store.run('hkeys', 'h'))).toEqual(['b']);
    store.run('hpexpire', 'h', 1000, 'FIELDS', 1, 'b');
    store.nowMs += 1000;
    expect(store.run('exists', 'h')).toBe(1);
    removeLeftOvers(store);
    expect(store.run('exists', 'h')).toBe(0);
    expect(elementCount(store)).toBe(0);
  });

  test('still belong to their hash after it was renamed or copied', () => {
    const store = new TestMachine();
    store.run('hset', '{a}1', 'f', '1');
    store.run('hpexpire', '{a}1', 1000, 'FIELDS', 1, 'f');
    store.run('copy', '{a}1', '{a}2');
    store.run('rename', '{a}1', '{a}3');
    store.nowMs += 1000;
    removeLeftOvers(store);
    expect(store.run('exists', '{a}2', '{a}3')).toBe(0);
    expect(elementCount(store)).toBe(0);
  });

  test('are new when they are set again', () => {
    const store = new TestMachine();
    store.run('hset', 'h', 'a', '1');
    store.run('hpexpire', 'h', 1000, 'FIELDS', 1, 'a');
    store.nowMs += 1000;
    expect(store.run('hset', 'h', 'a', '2')).toBe(1);
    expect(store.run('hlen', 'h')).toBe(1);
    removeLeftOvers(store);
    expect(plain(store.run('hget', 'h', 'a'))).toBe('2');
  });
});

test('a scan finds each member that is there all the time, whatever comes and goes meanwhile', () => {
  const store = new TestMachine();
  store.run('sadd', 's', ...MANY);
  const found = new Set<string>();
  let cursor = '0';
  let step = 0;
  do {
    const [next, members] = plain(store.run('sscan', 's', cursor, 'COUNT', 50)) as [string, string[]];
    for (const member of members) found.add(member);
    store.run('srem', 's', `member ${step}`, ...members.filter((_, index) => index % 3 === 0));
    store.run('sadd', 's', `new ${step++}`);
    cursor = next;
  } while (cursor !== '0');
  const missed = MANY.filter((member) => !found.has(member) && store.run('sismember', 's', member) === 1);
  expect(missed).toEqual([]);
});

test('a range read with values shows the type and size of a collection', () => {
  const store = new TestMachine({ buckets: [{ ...bucketOf(0), slot: SLOT_COUNT - 1 }] });
  store.run('hset', 'h', 'f', 'v');
  const reply = store.run('quoin.range', '0', '', '', 'up', 10, 'values');
  expect(JSON.stringify(plain(reply))).toContain('{\\"type\\":\\"hash\\",\\"size\\":1}');
});

describe('an element that is damaged', () => {
  /** The record of a member of a set cannot be read on this replica. `isLost`: nor on any other. */
  function damageMember(store: TestMachine, member: string, isLost: boolean): void {
    const engine = store.engines.engines.get(toElementsBucketId(0))!;
    engine.scanVersions(0, KEY_HASH_END, (token, key, version) => {
      if (key.toString().endsWith(member)) engine.damage.add(token, key, version);
      return true;
    });
    if (isLost) for (const part of engine.damage.listParts(0, KEY_HASH_END)) engine.damage.markLost(part);
  }

  test('has its slot repaired before a command answers', () => {
    disableInlineCollections();
    const [store, other] = [new TestMachine(), new TestMachine()];
    store.run('sadd', 's', 'a', 'b');
    for (const payload of store.log.slice(1)) other.apply(payload);
    damageMember(store, 'a', false);
    expect(store.run('sismember', 's', 'a')).toBe(SLOT_MISSING);
    expect(store.run('sismember', 's', 'b')).toBe(1);
    const damaged = [...store.machine.damagedRecords.damaged()];
    const wanted = store.machine.damagedRecords.encodeRequest(damaged, store.index);
    const source = { appliedIndex: other.index, hasFormerRecords: false, readPayload: () => undefined };
    const given = other.machine.damagedRecords.encodeResponse(wanted, source);
    store.machine.damagedRecords.restore(given, store.index, () => {});
    expect(store.run('sismember', 's', 'a')).toBe(1);
    expect(store.digests()).toEqual(other.digests());
  });

  test('on every replica makes a command fail as a whole, and can be removed with its set', () => {
    disableInlineCollections();
    const store = new TestMachine();
    store.run('sadd', 's', 'a', 'b');
    damageMember(store, 'b', true);
    expect(plain(store.run('sadd', 's', 'c', 'b'))).toContain('is damaged on every replica');
    expect(store.run('sismember', 's', 'c')).toBe(0);
    expect(store.run('scard', 's')).toBe(2);
    expect(store.run('del', 's')).toBe(1);
    expect(store.run('sadd', 's', 'b')).toBe(1);
  });
});

test('elements count against the bound of their bucket, until their collection is removed', () => {
  const retention = { maxIdleMs: 0, maxMemoryBytes: 100 * 2 ** 20, eviction: 'lru' } as const;
  const store = new TestMachine({
    buckets: [{ ...bucketOf(0), retention }],
    engine: () => new MemoryEngine(),
  });
  const keeper = store.machine.retention.enforcers.get(0)!;
  const emptyBytes = keeper.usedBytes();
  store.run('sadd', 'large', ...MANY);
  const usedBytes = keeper.usedBytes() - emptyBytes;
  expect(usedBytes).toBeGreaterThan(MANY.length * 48);
  expect(keeper.getKeyBytes(bytes('large'), 100)).toBeGreaterThan(usedBytes / 2);
  store.run('del', 'large');
  expect(keeper.usedBytes() - emptyBytes).toBeLessThan(usedBytes / 10);
  expect(elementCount(store)).toBeGreaterThan(MANY.length);
});
