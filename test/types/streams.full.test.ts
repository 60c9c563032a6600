/** What the comparison with Redis (`differential.full.test.ts`) cannot show about streams: their clock, their costs, and their dumps. */

import { describe, expect, test } from 'vitest';
import { SPREAD } from '../../src/base/key-mapping.js';
import { ErrorReply, MapReply, type Reply } from '../../src/keyspace/reply.js';
import { translateTimes } from '../../src/store/expiry/times-of-day.js';
import { crc64 } from '../../src/types/dump/crc64.js';
import { ScriptWorld } from '../lua/script-world.js';
import { IS_CAMPAIGN } from '../support/effort.js';
import { elementCount, removeLeftOvers } from '../support/elements.js';
import {
  bucketOf,
  bytes,
  command,
  copySlot,
  plain,
  recordsOf,
  SHIPPED_BUCKET,
  START_MS,
  TestMachine,
  type Word,
} from '../support/nodes/test-machine.js';
import { requireTools } from '../support/tools.js';
import { useRedisServer } from '../support/use-redis.js';

requireTools('redis-server');

const HOUR_MS = 3_600_000;
const redis = useRedisServer();

function run(store: TestMachine, line: string): unknown {
  const [name, ...words] = line.split(' ');
  return plain(store.run(name!, ...words));
}

/** With entries whose ids are from 1-0 to `count`-0. */
function storeWith(count: number, store = new TestMachine()): TestMachine {
  for (let id = 1; id <= count; id++) store.run('xadd', 's', id, 'n', id);
  return store;
}

function idsIn(reply: unknown): string[] {
  return (reply as string[][]).map(([id]) => id!);
}

function fieldOf(reply: Reply, name: string): Reply {
  return (reply as MapReply).entries.find(([key]) => plain(key) === name)![1];
}

describe('generated ids', () => {
  test('have the time of the entry, grow within it, and are the same on every replica', () => {
    const store = new TestMachine();
    const ids = [run(store, 'xadd s * f v'), run(store, 'xadd s * f v')];
    store.nowMs += 5;
    ids.push(run(store, 'xadd s * f v'));
    expect(ids).toEqual([`${START_MS}-0`, `${START_MS}-1`, `${START_MS + 5}-0`]);
    const replica = new TestMachine({ buckets: [] });
    replica.nowMs += HOUR_MS;
    for (const entry of store.log) replica.apply(entry);
    expect(replica.digests()).toEqual(store.digests());
  });

  test('follow an id that is ahead of the clock, until there are none left', () => {
    const store = new TestMachine();
    run(store, 'xadd s 9000000000000-18446744073709551615 f v');
    expect(run(store, 'xadd s * f v')).toBe('9000000000001-0');
    run(store, 'xadd s 18446744073709551615-18446744073709551615 f v');
    expect(run(store, 'xadd s * f v')).toMatch(/exhausted the last possible ID/);
    expect(run(store, 'xtrim s MAXLEN 0')).toBe(3);
    expect(run(store, 'xrange s - +')).toEqual([]);
  });
});

test("times are those of the client's clock where the log's is an hour ahead", () => {
  const store = new TestMachine();
  const ask = (name: string, ...words: Word[]): Reply => {
    const { definition, args, restore } = translateTimes(command(name), words.map(bytes), HOUR_MS)!;
    const reply = definition.isWrite ? store.write(definition, args) : store.read(definition, args);
    return restore?.(reply) ?? reply;
  };
  const clientMs = START_MS - HOUR_MS;
  const id = `${clientMs}-0`;
  expect(plain(ask('xadd', 's', 'MAXLEN', '~', 9, '*', '*', '*'))).toBe(id);
  run(store, 'xgroup create s g 0');
  ask('xclaim', 's', 'g', 'ada', 0, id, 'FORCE', 'TIME', clientMs - 700);
  expect(run(store, 'xpending s g - + 1')).toEqual([[id, 'ada', 700, 2]]);
  const full = ask('xinfo', 'stream', 's', 'full');
  const [group] = fieldOf(full, 'groups') as Reply[];
  const [consumer] = fieldOf(group!, 'consumers') as Reply[];
  expect(plain(fieldOf(full, 'entries'))).toEqual([[id, ['*', '*']]]);
  expect(plain(fieldOf(group!, 'pending'))).toEqual([[id, 'ada', clientMs - 700, 2]]);
  expect(plain(fieldOf(consumer!, 'pending'))).toEqual([[id, clientMs - 700, 2]]);
  expect(fieldOf(consumer!, 'seen-time')).toBe(clientMs);
});

describe('a trim of many entries', () => {
  test('hides them at once, and removes them later in slices', () => {
    const store = storeWith(2500);
    run(store, 'xgroup create s g 0');
    run(store, 'xreadgroup group g ada count 1 streams s >');
    const before = elementCount(store);
    expect(run(store, 'xtrim s MINID 2491')).toBe(2490);
    expect(elementCount(store)).toBe(before + 1);
    expect(run(store, 'xtrim s MAXLEN 8')).toBe(2);
    for (const isRemoved of [false, true]) {
      expect(run(store, 'xlen s')).toBe(8);
      expect(idsIn(run(store, 'xrange s - + COUNT 1'))).toEqual(['2493-0']);
      expect(idsIn(run(store, 'xrevrange s 2493 -'))).toEqual(['2493-0']);
      expect(run(store, 'xdel s 7')).toBe(0);
      expect(run(store, 'xclaim s g ada 0 7 FORCE')).toEqual([]);
      expect(run(store, 'xtrim s MINID 2000')).toBe(0);
      expect(removeLeftOvers(store) > 1).toBe(!isRemoved);
    }
    expect(elementCount(store)).toBe(before - 2492);
    expect(run(store, 'xautoclaim s g bob 0 -')).toEqual(['0-0', [], ['1-0']]);
  });

  test('does not remove entries that get the same ids after XSETID', () => {
    const store = storeWith(400);
    for (const line of ['xtrim s MAXLEN 0', 'xsetid s 0']) run(store, line);
    storeWith(3, store);
    expect(idsIn(run(store, 'xrange s - +'))).toEqual(['1-0', '2-0', '3-0']);
    removeLeftOvers(store);
    expect(idsIn(run(store, 'xrange s - +'))).toEqual(['1-0', '2-0', '3-0']);
    expect(elementCount(store)).toBe(3);
  });

  test('leaves nothing in a copy, or after the stream is removed', () => {
    const store = storeWith(400);
    run(store, 'xtrim s MAXLEN 20');
    expect(run(store, 'copy s {s}copy')).toBe(1);
    run(store, 'del s');
    removeLeftOvers(store);
    expect(elementCount(store)).toBe(20);
    expect(idsIn(run(store, 'xrange {s}copy - + COUNT 1'))).toEqual(['381-0']);
  });

  test('is finished by a replica that has got the slot meanwhile', () => {
    const [store, other] = [storeWith(400), new TestMachine()];
    run(store, 'xtrim s MAXLEN 20');
    copySlot(store.machine, other.machine, SHIPPED_BUCKET.slot!);
    expect(idsIn(run(other, 'xrange s - + COUNT 1'))).toEqual(['381-0']);
    removeLeftOvers(other);
    expect(elementCount(other)).toBe(20);
  });

  test('is finished in a bucket where a restore has put the records into another slot', () => {
    const [store, other] = [storeWith(400), new TestMachine({ buckets: [{ ...bucketOf(0), slot: 1 }] })];
    run(store, 'xtrim s MAXLEN 20');
    for (const { bucketId, key, value, expiresAtMs } of recordsOf(store.machine, SHIPPED_BUCKET.slot!))
      other.run('quoin.place', 's', bucketId === 0 ? '' : key.subarray(2), value, expiresAtMs);
    removeLeftOvers(other);
    expect(elementCount(other)).toBe(20);
    expect(idsIn(run(other, 'xrange s - +'))).toHaveLength(20);
  });

  test('is undone with a script that is ended by its limits', () => {
    const world = new ScriptWorld();
    const store = storeWith(400, world.store);
    expect(world.show("redis.call('XTRIM', KEYS[1], 'MAXLEN', 1) while true do end", ['s'])).toMatch(/^-/);
    removeLeftOvers(store);
    expect(idsIn(run(store, 'xrange s - +'))).toHaveLength(400);
  });
});

test('approximate trims remove the same blocks as in Redis', async () => {
  const store = new TestMachine();
  const lines = [
    ...Array.from({ length: 750 }, (_, n) => `xadd trimmed MAXLEN ~ 555 ${n + 1} f v`),
    ...[
      'MAXLEN ~ 600',
      'MINID ~ 300',
      'MINID ~ 301',
      'MAXLEN 420',
      'MAXLEN ~ 0 LIMIT 69',
      'MAXLEN ~ 0 LIMIT 200',
    ]
      .concat(['MAXLEN ~ 151', 'MAXLEN ~ 150', 'MINID ~ 900 LIMIT 0'])
      .flatMap((options) => [`xtrim trimmed ${options}`, 'xlen trimmed']),
  ];
  const theirs = await Promise.all(lines.map((line) => redis.client.call(...line.split(' '))));
  expect(lines.map((line) => run(store, line))).toEqual(theirs.map((reply) => plain(reply as Reply)));
});

describe('a group', () => {
  test('with many pending entries is destroyed at once, and a new one of its name has none of them', () => {
    const store = storeWith(400);
    for (const line of ['xgroup create s g 0', 'xreadgroup group g ada streams s >']) run(store, line);
    const before = elementCount(store);
    expect(run(store, 'xgroup destroy s g')).toBe(1);
    expect(elementCount(store)).toBe(before);
    for (const line of ['xgroup create s g 0', 'xreadgroup group g ada count 2 streams s >'])
      run(store, line);
    removeLeftOvers(store);
    expect(run(store, 'xpending s g')).toEqual([2, '1-0', '2-0', [['ada', '2']]]);
    expect(elementCount(store)).toBe(400 + 7);
  });

  test('reads and acknowledges without a new version of the key, and changes nothing when there is nothing to read', () => {
    const store = storeWith(1);
    run(store, 'xgroup create s g 0');
    run(store, 'xgroup createconsumer s g ada');
    const { version } = store.engines.engines.get(0)!.get(...tokenAndKey('s'))!;
    for (const line of ['xreadgroup group g ada streams s >', 'xack s g 1']) run(store, line);
    expect(store.engines.engines.get(0)!.get(...tokenAndKey('s'))!.version).toBe(version);
    const digests = store.digests();
    expect(run(store, 'xreadgroup group g bob block 0 streams s >')).toBe('null array');
    expect(store.digests()).toEqual(digests);
  });

  test('refuses names that are too long, before it changes anything', () => {
    const store = new TestMachine();
    const long = 'n'.repeat(70_000);
    expect(run(store, `xgroup create s ${long} 0 MKSTREAM`)).toMatch(/over the limit/);
    expect(run(store, 'exists s')).toBe(0);
    expect(run(store, `xreadgroup group g ${long} streams s >`)).toMatch(/over the limit/);
  });
});

function tokenAndKey(key: string): [number, Buffer] {
  return [SPREAD.computeKeyHash(bytes(key)), bytes(key)];
}

test('scripts get the streams of XREAD as Redis gives them', () => {
  const world = new ScriptWorld();
  storeWith(1, world.store);
  const read = "redis.call('XREAD', 'STREAMS', KEYS[1], 0)";
  expect(world.show(`return ${read}[1][2][1][1]`, ['s'])).toBe('"1-0"');
  expect(world.show(`redis.setresp(3) return ${read}.map.s[1][1]`, ['s'])).toBe('"1-0"');
});

describe('a dump of a stream', () => {
  /** Several blocks, deleted entries, values whose length is at the edges of a listpack's forms, and a group. */
  const lines: Word[][] = [
    ...Array.from({ length: 250 }, (_, n) => [
      'xadd',
      'dumped',
      `${n * 2 ** 40}-${999 - n}`,
      n % 7 === 0 ? 'odd' : 'f',
      -n * n,
    ]),
    ...[63, 64, 122, 123, 16_377, 16_378, 16_379].map((length) => [
      'xadd',
      'dumped',
      '18446744073709551615-*',
      'f',
      'v'.repeat(length),
    ]),
    ['xgroup', 'create', 'dumped', 'g', 0],
    ['xreadgroup', 'group', 'g', 'ada', 'count', 3, 'streams', 'dumped', '>'],
    ['xdel', 'dumped', '0-999'],
  ];
  const requests = [
    ['xrange', 'restored', '-', '+'],
    ['xpending', 'restored', 'g'],
    ['xadd', 'restored', '18446744073709551615-*', 'f', 'v'],
    ['xrevrange', 'restored', '+', '-', 'COUNT', '200'],
  ] as const;

  test('goes from Redis to Quoin, and from Quoin to a Redis that checks every byte', async () => {
    const store = new TestMachine();
    await redis.client.call('CONFIG', 'SET', 'sanitize-dump-payload', 'yes');
    for (const [name, ...words] of lines) {
      await redis.client.call(name!, ...words);
      store.run(String(name), ...words);
    }
    const theirs = (await redis.client.call('DUMP', 'dumped')) as Buffer;
    expect(plain(store.run('restore', 'restored', 0, theirs))).toBe('+OK');
    expect(await redis.client.call('RESTORE', 'restored', 0, store.run('dump', 'dumped') as Buffer)).toEqual({
      text: 'OK',
    });
    for (const [name, ...words] of requests)
      expect(plain(store.run(name, ...words))).toEqual(
        plain((await redis.client.call(name, ...words)) as Reply),
      );
  });

  test('with any byte changed is refused, or gives a stream that works', () => {
    const store = storeWith(3);
    for (const line of ['xgroup create s g 0', 'xreadgroup group g ada count 2 streams s >'])
      run(store, line);
    const dump = store.run('dump', 's') as Buffer;
    let refused = 0;
    for (let at = 1; at < dump.length - 10; at++) {
      for (const change of IS_CAMPAIGN ? [1, 2, 0x40, 0x80, 0xff] : [at % 2 === 0 ? 1 : 0x80]) {
        const body = Buffer.from(dump.subarray(0, -8));
        body[at]! ^= change;
        if (store.run('restore', 's', 0, Buffer.concat([body, crc64(body)]), 'REPLACE') instanceof ErrorReply)
          refused++;
        expect(store.run('xinfo', 'stream', 's', 'full')).toBeInstanceOf(MapReply);
        for (const line of ['xadd s MAXLEN ~ 1 * f v', 'xautoclaim s g bob 0 -', 'dump s']) run(store, line);
      }
    }
    expect(refused).toBeGreaterThan(30);
  });
});
