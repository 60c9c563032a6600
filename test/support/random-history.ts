/** Random writes of all types to a few keys, and a reader of everything that a client can see of them. */
import type { SeededRandom } from '../../sim/env/random.js';
import type { Reply } from '../../src/keyspace/reply.js';
import type { Word } from './nodes/test-machine.js';

export type Run = (name: string, ...words: Word[]) => Reply;

const TYPES = ['string', 'hash', 'list', 'set', 'zset', 'stream'] as const;
/** A string that begins like the stored form of a collection. */
const AMBIGUOUS = Buffer.from('46b5023eae61e2f6227003dff469cec501', 'hex');

/** Runs one random write, or several that belong together. */
export function writeRandomly(random: SeededRandom, run: Run): void {
  const type = random.pick(TYPES);
  const tag = random.pick(['{a}', '{b}']);
  const key = `${tag}${type}${random.integer(2)}`;
  const otherKey = `${tag}${random.integer(8) === 0 ? random.pick(TYPES) : type}${random.integer(2)}`;
  // The sizes cross the limits up to which elements are deleted with their collection, or with their range.
  const size = random.pick([1, 1, 2, 3, 3, 20, 20, random.integer(10) === 0 ? 300 : 5]);
  const members = Array.from({ length: size }, () => `m${random.integer(4 * size)}`);
  const member = `m${random.integer(8)}`;
  const ttlMs = random.pick([300, 2000, 8000, 60_000, 86_400_000]);
  const group = random.pick(['g', 'g', 'h']);
  const consumer = random.pick(['ada', 'bob']);
  const writes: Record<(typeof TYPES)[number] | 'any', readonly (() => unknown)[]> = {
    any: [
      () => run('del', key),
      () => run('pexpire', key, ttlMs),
      () => [run('pexpire', key, 300), run('pexpire', key, ttlMs)],
      () => run('persist', key),
      () => run('rename', key, otherKey),
      () => run('copy', key, otherKey, 'REPLACE'),
      () => run('set', key, 'replaced'),
      () => random.integer(10) === 0 && run('flushdb'),
    ],
    string: [
      () => run('set', key, members.join()),
      () => run('set', key, AMBIGUOUS),
      () => run('set', key, members.join(), 'PX', ttlMs),
      () => run('append', key, member),
      () => run('setrange', key, random.integer(200), member),
    ],
    hash: [
      () => run('hset', key, ...members.flatMap((field) => [field, random.integer(100)])),
      () => run('hset', key, member, 'value'),
      () => run('hdel', key, member),
      () => run('hpexpire', key, ttlMs, 'FIELDS', size, ...members),
      () => [run('hset', key, member, 'brief'), run('hpexpire', key, ttlMs, 'FIELDS', 1, member)],
      () => run('hpersist', key, 'FIELDS', 1, member),
    ],
    list: [
      () => run('rpush', key, ...members),
      () => run('lpush', key, ...members),
      () => run('lpop', key),
      () => run('linsert', key, 'BEFORE', member, 'inserted'),
      () => run('ltrim', key, 1, 25),
    ],
    set: [
      () => run('sadd', key, ...members),
      () => run('srem', key, member),
      () => run('sunionstore', otherKey, key),
    ],
    zset: [
      () => run('zadd', key, ...members.flatMap((each) => [random.pick(['-0', '1.5', '-inf', 7]), each])),
      () => run('zincrby', key, 2, member),
      () => run('zpopmin', key),
    ],
    stream: [
      () => members.map((each) => run('xadd', key, '*', each, 'value')),
      () => members.map((each) => run('xadd', key, '*', each, 'value')),
      () => run('xtrim', key, 'MAXLEN', random.integer(6)),
      () => run('xsetid', key, '5-5'),
      () => [
        run('xgroup', 'CREATE', key, group, 0, 'MKSTREAM'),
        run('xreadgroup', 'GROUP', group, consumer, 'COUNT', size, 'STREAMS', key, '>'),
      ],
      () => run('xautoclaim', key, group, consumer, 0, 0, 'COUNT', 2),
      () => run('xgroup', random.pick(['DELCONSUMER', 'CREATECONSUMER']), key, group, consumer),
      () => run('xgroup', 'DESTROY', key, group),
    ],
  };
  random.pick(writes[random.integer(4) === 0 ? 'any' : type])();
}

function toText(reply: Reply): string {
  return JSON.stringify(reply, function (this: Record<string, unknown>, name, value: unknown) {
    const original = this[name];
    if (Buffer.isBuffer(original)) return original.toString('latin1');
    return typeof value === 'bigint' || typeof value === 'number' ? String(value) : value;
  });
}

function readKey(run: Run, key: Buffer): Reply[] {
  const type = toText(run('type', key));
  if (type.includes('string')) return [run('get', key), run('strlen', key)];
  if (type.includes('list')) return [run('llen', key), run('lrange', key, 0, -1), run('lindex', key, -1)];
  if (type.includes('zset'))
    return [run('zcard', key), run('zrange', key, 0, -1, 'WITHSCORES'), run('zscan', key, 0, 'COUNT', 9999)];
  if (type.includes('set')) return [run('scard', key), run('smembers', key)];
  if (type.includes('stream')) return [run('xlen', key), run('xinfo', 'STREAM', key, 'FULL', 'COUNT', 0)];
  const fields = run('hkeys', key) as Buffer[];
  return [
    run('hlen', key),
    run('hgetall', key),
    run('hpexpiretime', key, 'FIELDS', fields.length, ...fields),
  ];
}

/** Returns the replies to all reads of a bucket, by key. */
export function readEverything(run: Run): Record<string, string> {
  const keys = run('keys', '*') as Buffer[];
  const entries = keys.map((key): [string, string] => [
    key.toString('latin1'),
    toText([run('type', key), run('pexpiretime', key), ...readKey(run, key)]),
  ]);
  return Object.fromEntries([['(size)', toText(run('dbsize'))], ...entries]);
}
