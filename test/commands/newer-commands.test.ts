/** Behaviour of level 2 that Debian's Redis 7.0 cannot show. Replies and events are those of Redis 8.8. */

import { describe, expect, test } from 'vitest';
import { toExpiryDate } from '../../src/base/expiry-date.js';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { DoubleReply, type MapReply, type Reply } from '../../src/keyspace/reply.js';
import { translateTimes } from '../../src/store/expiry/times-of-day.js';
import { collectEvents } from '../support/key-events.js';
import { bucketOf, bytes, command, plain, START_MS, TestMachine } from '../support/nodes/test-machine.js';
import { evalWords } from '../support/nodes/trial-machine.js';

function createStore(level = HIGHEST_LEVEL, areTogether = true): TestMachine {
  const buckets = [areTogether ? { ...bucketOf(0), slot: 5 } : bucketOf(0)];
  return new TestMachine({ buckets, engine: () => new MemoryEngine(), level });
}

function run(store: TestMachine, line: string): unknown {
  const [name, ...words] = line.split(' ');
  return plain(store.run(name!, ...words));
}

const runInScript = (store: TestMachine, line: string): unknown =>
  plain(store.run(...evalWords('return redis.pcall(unpack(ARGV))', 'k', ...line.split(' '))));

describe('HSETEX, HGETEX and HGETDEL', () => {
  test('set, keep and remove fields and their TTLs, with their events', () => {
    const store = createStore();
    const takeEvents = collectEvents(store);
    for (const [line, reply, events] of [
      ['hsetex h FXX FIELDS 1 a 1', 0, ''],
      ['hgetex h EX 1 FIELDS 1 a', [null], ''],
      ['hsetex h FNX EX 10 FIELDS 2 a 1 b 2', 1, 'hset hexpire'],
      ['hsetex h FNX FIELDS 2 c 3 a 9', 0, ''],
      ['hsetex h FXX FIELDS 2 a 9 c 3', 0, ''],
      ['hsetex h FIELDS 2 a 4 c 3 KEEPTTL', 1, 'hset'],
      ['hsetex h FXX FIELDS 1 b 5', 1, 'hset'],
      ['hpttl h FIELDS 3 a b c', [10_000, -1, -1], ''],
      ['hgetex h FIELDS 2 a x', ['4', null], ''],
      [`hgetex h PXAT ${START_MS + 7} FIELDS 2 b x`, ['5', null], 'hexpire'],
      ['hgetex h PERSIST FIELDS 1 a', ['4'], 'hpersist'],
      ['hgetex h PERSIST FIELDS 1 a', ['4'], ''],
      ['hpttl h FIELDS 3 a b c', [-1, 7, -1], ''],
      ['hgetex h EX 0 FIELDS 2 a a', ['4', null], 'hdel'],
      ['hsetex h PXAT 1 FIELDS 1 b 6', 1, 'hset hdel'],
      ['hgetdel h FIELDS 1 b', [null], ''],
      ['hgetdel h FIELDS 2 c c', ['3', null], 'hdel del'],
      ['hsetex h FIELDS 1 a 1', 1, 'hset'],
      ['hexpire h 0 FIELDS 1 a', [2], 'hdel del'],
      ['exists h', 0, ''],
    ] as const)
      expect([run(store, line), takeEvents().join(' ').replaceAll(/ h\b/g, '')], line).toEqual([
        reply,
        events,
      ]);
  });

  test.each([
    ['hgetex h EX 10 FIELDS 2 a', 'wrong number of arguments'],
    ['hgetex h EX 10 FIELDS 0 a', 'invalid number of fields'],
    [
      'hgetex h PERSIST EX 10 FIELDS 1 a',
      'Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified',
    ],
    ['hgetex h EX -1 FIELDS 1 a', 'invalid expire time, must be >= 0'],
    ['hgetex h FNX FIELDS 1 a', 'unknown argument: FNX'],
    ['hgetex h FIELDS 1 a FIELDS 1 a', 'FIELDS keyword specified multiple times'],
    ['hgetex h FIELDS 1 a EX', 'missing expire time'],
    ['hsetex h FNX FXX FIELDS 1 a b', 'Only one of FXX or FNX arguments can be specified'],
    ['hsetex h FIELDS 2 a b', 'wrong number of arguments'],
    ['hgetdel h FIELDS 0 a', 'Number of fields must be a positive integer'],
    ['hgetdel h FIELDS 2 a', 'The `numfields` parameter must match the number of arguments'],
  ])('reject %s', (line, text) => {
    expect(run(createStore(), line)).toBe(`-ERR ${text}`);
  });

  test("convert times of day to the log's clock, and leave fields that look like options", () => {
    const args = 'h FIELDS 1 EXAT 5 EXAT 7'.split(' ').map(bytes);
    expect(translateTimes(command('hsetex'), args, 100)?.args.join(' ')).toBe('h FIELDS 1 EXAT 5 PXAT 7100');
  });

  test('are unknown to a script at level 1', () => {
    const line = 'hsetex k FIELDS 1 a b';
    expect([runInScript(createStore(1), line), runInScript(createStore(), line)]).toEqual([
      expect.stringContaining('needs level 2'),
      1,
    ]);
  });
});

test('a field that expires has the event hexpired, and the last one also del', () => {
  const store = createStore();
  for (const line of ['hsetex h PX 10 FIELDS 1 a 1', 'hsetex h PX 20 FIELDS 1 b 1']) run(store, line);
  const takeEvents = collectEvents(store);
  for (const expected of [['hexpired h'], ['hexpired h', 'del h']]) {
    store.nowMs += 10;
    const found: [number, Buffer, number][] = [];
    store.machine.retention.findExpired(1000, store.nowMs, (id, key, version) =>
      found.push([id, Buffer.from(key), version]),
    );
    for (const [bucketId, key, version] of found) {
      store.bucketId = bucketId;
      store.control('quoin.expire', key, version);
    }
    expect(takeEvents()).toEqual(expected);
  }
});

test('ZRANK and ZREVRANK return the score with WITHSCORE from level 2 on', () => {
  const [old, store] = [createStore(1), createStore()];
  run(store, 'zadd k 1.5 a 2 b');
  expect(store.run('zrank', 'k', 'a', 'withscore')).toEqual([0, new DoubleReply(1.5)]);
  expect(runInScript(store, 'zrevrank k a WITHSCORE')).toEqual([1, '1.5']);
  expect(['zrank k c WITHSCORE', 'zrank k c', 'zrank k a x'].map((line) => run(store, line))).toEqual([
    'null array',
    null,
    '-ERR syntax error',
  ]);
  expect(run(old, 'zrank k a WITHSCORE')).toBe("-ERR wrong number of arguments for 'zrank' command");
  expect(runInScript(old, 'zrank k a WITHSCORE')).toBe(runInScript(old, 'zrank k'));
});

describe('an expiry beyond the safe integers', () => {
  const MAX = Number.MAX_SAFE_INTEGER;

  test('is a valid date for clients', () => {
    expect(toExpiryDate(MAX)?.getUTCFullYear()).toBe(275_760);
  });

  test.each([
    `set k v PX ${MAX}`,
    'set k v PXAT 9223372036854775807',
    `setex k ${MAX} v`,
    `psetex k ${MAX} v`,
    `getex k EX ${MAX}`,
    `expire k ${MAX}`,
    'pexpire k 9223300000000000000',
    'expireat k 9223372036854775',
    `restore k ${MAX} DUMP REPLACE`,
    `hpexpire h ${MAX} FIELDS 1 f`,
    `hexpireat h ${MAX} FIELDS 1 f`,
  ])('of %s is stored as the latest time, and rejected at level 1', (line) => {
    const [old, present] = [1, 2].map((level) => {
      const store = createStore(level);
      for (const write of ['set k v', 'hset h f v']) run(store, write);
      const [name, ...words] = line.split(' ');
      const reply = store.run(
        name!,
        ...words.map((word) => (word === 'DUMP' ? (store.run('dump', 'k') as Buffer) : word)),
      );
      return [
        plain(reply),
        [run(store, line.startsWith('h') ? 'hpexpiretime h FIELDS 1 f' : 'pexpiretime k')].flat(),
      ];
    });
    expect(old).toEqual([expect.stringContaining('invalid expire time'), [-1]]);
    expect(present![1]).toEqual([MAX]);
  });

  test.each(['set k v PX 9223372036854775807', 'expire k 9223372036854775', 'expireat k 9223372036854776'])(
    'of %s is rejected, because it overflows 64 bits',
    (line) => expect(run(createStore(), line)).toContain('invalid expire time'),
  );
});

describe('RANDOMKEY', () => {
  function fill(store: TestMachine, prefix: string, count: number): TestMachine {
    for (let n = 0; n < count; n++) store.run('set', `${prefix}${n}`, 'v');
    return store;
  }

  test.each([
    ['live together', true, '', 5],
    ['are spread', false, '', 5],
    ['share a hash tag', false, '{tag}', 40],
  ])('chooses each key about equally often where keys %s', (_where, areTogether, prefix, count) => {
    const store = fill(createStore(2, areTogether), prefix, count);
    const hits = new Map<unknown, number>();
    for (let n = 0; n < 12 * count; n++) {
      const key = run(store, 'randomkey');
      hits.set(key, (hits.get(key) ?? 0) + 1);
    }
    expect(hits.size).toBe(count);
    expect(Math.max(...hits.values())).toBeLessThan(30);
  });

  test('finds the only live key among expired ones', () => {
    const store = fill(createStore(2, false), 'live', 1);
    for (let n = 0; n < 20; n++) run(store, `set ${n} v PX 1`);
    store.nowMs += 2;
    expect(run(store, 'randomkey')).toBe('live0');
  });

  test('varies within a script and a transaction, and among the replies of groups', () => {
    const store = fill(createStore(), '', 5);
    const definition = command('randomkey');
    const queued = Array.from({ length: 60 }, () => ({ bucketId: 0, definition, args: [] }));
    const script = "local keys = {} for i = 1, 60 do keys[i] = redis.call('randomkey') end return keys";
    for (const replies of [
      store.run('quoin.exec', ...encodeTransaction(bytes('k'), [], queued)),
      store.run(...evalWords(script, 'k')),
      queued.map(() => definition.merge!([null, ...[0, 1, 2, 3, 4].map(bytes)], [])),
    ])
      expect(new Set(plain(replies) as string[]).size).toBe(5);
  });
});

test.each([
  ['xtrim s MAXLEN 2', [2, 1, 0], [4, 3, 2]],
  ['xtrim s MAXLEN 0', [0, 0, 0], [4, 4, 4]],
  ['xtrim s MAXLEN 4', [4, 3, 2], [4, 3, 2]],
])(
  'the lag of a group after %s counts only the entries that are left, from level 2 on',
  (trim, lags, oldLags) => {
    const measure = (store: TestMachine): Reply[] => {
      const read = 'xreadgroup GROUP g c COUNT 1 STREAMS s >';
      for (const line of [...[1, 2, 3, 4, 5].map((id) => `xadd s ${id} f v`), 'xgroup CREATE s g 0', read])
        run(store, line);
      return [trim, read, read].map((line) => {
        run(store, line);
        const [group] = store.run('xinfo', 'GROUPS', 's') as MapReply[];
        return group!.entries.find(([name]) => plain(name) === 'lag')![1];
      });
    };
    expect([measure(createStore()), measure(createStore(1))]).toEqual([lags, oldLags]);
  },
);
