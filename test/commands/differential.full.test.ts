/**
 * The same random commands to a real redis-server and to the state machine: every reply must be the same. Times are absolute
 * or far from each other, so that a slow machine changes nothing; replies that tell a time to live may differ by the time
 * that has passed.
 */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { FIRST_LEVEL, getLevel, HIGHEST_LEVEL } from '../../src/base/levels.js';
import type { CommandDefinition } from '../../src/commands/definition.js';
import { ALL_COMMANDS } from '../../src/commands/registry.js';
import { LCS_TOO_LONG } from '../../src/commands/string/lcs.js';
import {
  DoubleReply,
  ErrorReply,
  MapReply,
  NestedMapReply,
  NullArray,
  PairsReply,
  type Reply,
  SetReply,
  SimpleString,
} from '../../src/keyspace/reply.js';
import { effort, variants } from '../support/effort.js';
import { bytes, command, TestMachine, type Word } from '../support/nodes/test-machine.js';
import { type RedisServer, startRedisServer } from '../support/processes/redis-server.js';
import { RespError, RespSimple, type RespValue } from '../support/resp-client.js';
import { requireTools } from '../support/tools.js';
import { HASH_MAKERS, LIST_MAKERS, SET_MAKERS, SORTED_SET_MAKERS } from './differential/collections.js';
import { GEO_MAKERS, PLACES } from './differential/geo.js';
import { HYPERLOGLOG_MAKERS } from './differential/hyperloglog.js';
import { SORT_MAKERS, SORTED_DATA } from './differential/sort.js';
import { comparableInfo, STREAM_MAKERS } from './differential/streams.js';
import { DUMPS, STRING_MAKERS } from './differential/strings.js';
import { WAITING_MAKERS } from './differential/waiting.js';
import { generator, KEYS, type Makers, one } from './differential/words.js';

requireTools('redis-server');

let redis: RedisServer;

beforeAll(async () => {
  redis = await startRedisServer();
});

afterAll(async () => {
  await redis?.stop();
});

function fromOurs(reply: Reply): unknown {
  if (Buffer.isBuffer(reply)) return `$${reply.toString('latin1')}`;
  if (reply instanceof SimpleString) return `+${reply.text}`;
  if (reply instanceof ErrorReply) return `-${reply.text}`;
  if (reply instanceof NestedMapReply) return fromOurs(reply.entries);
  if (reply instanceof MapReply) return reply.entries.flat().map((each) => fromOurs(each));
  if (reply instanceof PairsReply) return reply.pairs.flat().map((each) => fromOurs(each));
  if (reply instanceof SetReply) return reply.members.map((each) => fromOurs(each));
  if (reply instanceof DoubleReply) return `$${reply.value}`;
  // The client does not distinguish a null array from a null string.
  if (reply instanceof NullArray) return null;
  if (Array.isArray(reply)) return reply.map((member: Reply) => fromOurs(member));
  return reply;
}

function fromRedis(reply: RespValue): unknown {
  if (Buffer.isBuffer(reply)) return `$${reply.toString('latin1')}`;
  if (reply instanceof RespSimple) return `+${reply.text}`;
  if (reply instanceof RespError) return `-${reply.text}`;
  if (Array.isArray(reply)) return reply.map((member: RespValue) => fromRedis(member));
  return reply;
}

/** Commands for which Redis chooses its own order or elements. */
const UNORDERED = new Set([
  ...['keys', 'scan', 'hkeys', 'hvals', 'hgetall', 'hrandfield', 'hscan', 'smembers', 'spop', 'srandmember'],
  ...['sinter', 'sunion', 'sdiff', 'sscan', 'zscan', 'zrandmember'],
]);
/** Seconds that may pass between the two answers. */
const SLACK: Readonly<Record<string, number>> = {
  ttl: 30,
  pttl: 30_000,
  expiretime: 30,
  pexpiretime: 30_000,
};
/**
 * These never get a wrong argument count: Redis 7.0 parses their arguments only if the key exists, and OBJECT HELP differs
 * between the servers.
 */
const SPARED = new Set(['bitcount', 'bitpos', 'object', 'hrandfield', 'spop', 'srandmember', 'zrandmember']);
/** Flushes are rare, so that keys can live long. */
const FLUSHES = new Set(['flushdb', 'flushall']);

function sorted(reply: unknown): unknown {
  if (!Array.isArray(reply)) return reply;
  return reply.every((member) => typeof member === 'string' && member.startsWith('$'))
    ? [...reply].sort()
    : reply.map(sorted);
}

/** The same score has several texts: Redis 7.0 shows 17 digits. */
function withShortScores(reply: unknown): unknown {
  if (Array.isArray(reply)) return reply.map(withShortScores);
  const [, text] = (typeof reply === 'string' && /^\$(-?(?:inf|Infinity|\d[\d.e+-]*))$/.exec(reply)) || [];
  return text === undefined ? reply : `$${Number(text.replace('inf', 'Infinity'))}`;
}

/** Some commands check the key before they parse all arguments, so a call that is wrong in both ways may get either error. */
function isOtherRejection(ours: unknown, theirs: unknown): boolean {
  const [own = '', other = ''] = [ours, theirs].map((reply) => (typeof reply === 'string' ? reply : ''));
  return (
    own.startsWith('-ERR') &&
    /^-(WRONGTYPE|NOGROUP|ERR could not decode|ERR The specified keys must contain)/.test(other)
  );
}

function expectSame(name: string, words: readonly Word[], ours: unknown, theirs: unknown): void {
  const what = `${name} ${words.map((word) => JSON.stringify(bytes(word).toString('latin1'))).join(' ')}`;
  if (isOtherRejection(ours, theirs) || (name === 'lcs' && ours === `-${LCS_TOO_LONG.text}`)) return;
  const slack = SLACK[name];
  if (slack !== undefined && typeof ours === 'number' && typeof theirs === 'number' && theirs > 0) {
    expect(Math.abs(ours - theirs), what).toBeLessThanOrEqual(slack);
    return;
  }
  // Each may choose its own key; only whether there is one must agree.
  if (name === 'randomkey') expect(ours === null, what).toBe(theirs === null);
  else if (UNORDERED.has(name))
    expect({ what, reply: sorted(ours) }).toEqual({ what, reply: sorted(theirs) });
  else expect({ what, reply: ours }).toEqual({ what, reply: theirs });
}

/** Commands that Redis 7.0 has too. */
const DATA_COMMANDS = ALL_COMMANDS.filter(
  ({ internal, name, since = '' }) => !internal && !name.startsWith('quoin.') && since < '7.1',
);
const FIRST_LEVEL_COMMANDS = DATA_COMMANDS.filter((definition) => getLevel(definition) === FIRST_LEVEL);
const ALL_MAKERS: Makers = {
  ...HYPERLOGLOG_MAKERS,
  ...STRING_MAKERS,
  ...HASH_MAKERS,
  ...SET_MAKERS,
  ...LIST_MAKERS,
  ...SORTED_SET_MAKERS,
  ...STREAM_MAKERS,
  ...SORT_MAKERS,
  ...GEO_MAKERS,
  ...WAITING_MAKERS,
};
/** Commands for keys of any type. */
const GENERIC = new Set([
  ...[
    'del',
    'exists',
    'type',
    'rename',
    'renamenx',
    'copy',
    'set',
    'scan',
    'dbsize',
    'persist',
    'expire',
    'ttl',
  ],
  ...['dump', 'restore'],
]);

/** Gives both stores the keys that some makers count on. */
async function fill(machine: TestMachine): Promise<void> {
  const equalScores = ['a', 'b', 'ba', 'c', ''].flatMap((each) => ['0', each]);
  for (const store of [redis.client.call.bind(redis.client), machine.run.bind(machine)])
    for (const [name, ...words] of [
      ['zadd', 'equal scores', ...equalScores] as const,
      PLACES,
      ...SORTED_DATA,
    ])
      await store(name, ...words);
}

/** Redis runs blocking pops inside MULTI, where they do not block. */
async function callRedis(name: string, words: readonly Word[]): Promise<RespValue> {
  const { client } = redis;
  if (!Object.hasOwn(WAITING_MAKERS, name)) return await client.call(name, ...words);
  const [, queued, replies] = await Promise.all([
    client.call('MULTI'),
    client.call(name, ...words),
    client.call('EXEC'),
  ]);
  return Array.isArray(replies) ? (replies as readonly RespValue[])[0]! : queued;
}

async function compareRun(
  seed: number,
  steps: number,
  commands = DATA_COMMANDS,
  level = HIGHEST_LEVEL,
): Promise<number> {
  const pick = generator(seed);
  const machine = new TestMachine({ level: Math.max(level, ...commands.map(getLevel)) });
  await redis.client.call('FLUSHALL');
  machine.nowMs = Date.now();
  await fill(machine);
  let compared = 0;
  for (let step = 0; step < steps; step++) {
    const definition = one(pick, commands);
    const { name } = definition;
    if (FLUSHES.has(name) && pick(6) !== 0) continue;
    const words = ALL_MAKERS[name]!(pick);
    // Now and then one argument too many or too few.
    // Commands that have gained arguments at level 2 differ from Redis 7.0 in that.
    const hasGainedArguments = level > FIRST_LEVEL && definition.firstLevelArity !== undefined;
    const mishap = SPARED.has(name) || hasGainedArguments ? -1 : pick(60);
    if (mishap === 0) words.pop();
    else if (mishap === 1) words.push(one(pick, ['odd', '', Buffer.from([0, 13, 10])]));
    // Redis counts keys that were written already expired until they are read.
    if (name === 'dbsize') await redis.client.call('EXISTS', ...KEYS);
    // SORT of Redis 7.0 takes an `errno` that an earlier command has left for its own. Reading a score resets it.
    if (Object.hasOwn(SORT_MAKERS, name)) await redis.client.call('ZADD', 'no such key', 'XX', '1.5', 'm');
    machine.nowMs = Date.now();
    const theirs = fromRedis(await callRedis(name, words));
    // Inside a transaction an estimate meets arguments that nothing has checked.
    expect(
      machine.machine.beginEstimate().computeCost({ bucketId: 0, definition, args: words.map(bytes) })
        .elementCount,
    ).toBeGreaterThanOrEqual(0);
    const ours = fromOurs(machine.run(name, ...words));
    if (name === 'dump') {
      // The same value has several forms.
      expect(typeof ours, `dump ${String(words[0])}`).toBe(typeof theirs);
      for (const form of [ours, theirs])
        if (typeof form === 'string') DUMPS.push(Buffer.from(form.slice(1), 'latin1'));
    } else if (name === 'xinfo' || name === 'xpending')
      expectSame(name, words, comparableInfo(ours, machine.nowMs), comparableInfo(theirs, machine.nowMs));
    else if (
      Object.hasOwn(SORTED_SET_MAKERS, name) ||
      Object.hasOwn(GEO_MAKERS, name) ||
      name.startsWith('bz')
    )
      expectSame(name, words, withShortScores(ours), withShortScores(theirs));
    else expectSame(name, words, ours, theirs);
    if (FLUSHES.has(name)) await fill(machine);
    compared++;
  }
  return compared;
}

describe('a real redis-server and the state machine', () => {
  test.each(variants([1, 2, 3, 4, 5]))('answer alike whatever they are asked (seed %i)', async (seed) => {
    expect(await compareRun(seed, 1500)).toBeGreaterThan(1000);
  });

  test('answer alike at level 1', async () => {
    expect(await compareRun(6, 1500, FIRST_LEVEL_COMMANDS, FIRST_LEVEL)).toBeGreaterThan(1000);
  });

  test.each([
    ['hashes', HASH_MAKERS],
    ['sets', SET_MAKERS],
    ['lists', LIST_MAKERS],
    ['sorted sets', SORTED_SET_MAKERS],
  ])('answer alike about %s', async (_type, makers) => {
    const commands = DATA_COMMANDS.filter(({ name }) => Object.hasOwn(makers, name) || GENERIC.has(name));
    const steps = effort(1500, 500);
    for (const seed of variants([1, 2])) expect(await compareRun(seed, steps, commands)).toBe(steps);
    // At level 1 all elements are records.
    expect(await compareRun(3, steps, commands, FIRST_LEVEL)).toBe(steps);
    // Collections spill after a few elements, so that commands meet both forms and the change between them.
    onTestFinished(changeLimits({ maxInlineBytes: 128, maxInlineHashBytes: 64 }));
    expect(await compareRun(4, 1000, commands)).toBe(1000);
  });

  test.each([
    ['streams', STREAM_MAKERS, ['xadd', 'xadd', 'xreadgroup'], ['dump', 'restore', 'copy', 'rename', 'type']],
    ['SORT', SORT_MAKERS, [], ['lrange', 'exists']],
    ['pops that wait', WAITING_MAKERS, ['rpush', 'zadd'], ['del']],
    ['HyperLogLogs', HYPERLOGLOG_MAKERS, ['pfadd'], ['del', 'type']],
    ['places', GEO_MAKERS, ['geoadd'], []],
  ])('answer alike about %s', async (_subject, makers, frequent, others) => {
    const commands = [...Object.keys(makers), ...frequent, ...others].map(command);
    for (let seed = 1; seed <= effort(1); seed++) expect(await compareRun(seed, 800, commands)).toBe(800);
    expect(await compareRun(7, 400, commands, FIRST_LEVEL)).toBe(400);
  });

  test('keep the fields of a small hash in the same order, and scan it whole', async () => {
    const pick = generator(5);
    const machine = new TestMachine();
    const compare = async (name: string, ...words: Word[]): Promise<void> =>
      expect(fromOurs(machine.run(name, ...words)), name).toEqual(fromRedis(await callRedis(name, words)));
    await redis.client.call('FLUSHALL');
    for (let step = 0; step < 200; step++) {
      const field = `field ${pick(30)}`;
      if (pick(4) === 0) await compare('hdel', 'h', field);
      else await compare('hset', 'h', field, 'v'.repeat(pick(20)));
      await compare(one(pick, ['hgetall', 'hkeys', 'hvals']), 'h');
    }
    await compare('hscan', 'h', 0, 'COUNT', 1);
    await compare('restore', 'from Quoin', 0, machine.run('dump', 'h') as Buffer);
    await compare('restore', 'from Redis', 0, (await redis.client.call('DUMP', 'h')) as Buffer);
    await compare('copy', 'h', 'copied');
    await compare('rename', 'h', 'renamed');
    for (const key of ['from Quoin', 'from Redis', 'copied', 'renamed']) await compare('hgetall', key);
  });

  test.each([5, 120])(
    'order %i integers of a set, and scan as many members of a sorted set, alike',
    async (count) => {
      const pick = generator(6);
      const machine = new TestMachine();
      const compare = async (name: string, ...words: Word[]): Promise<void> =>
        expect(fromOurs(machine.run(name, ...words)), name).toEqual(fromRedis(await callRedis(name, words)));
      await redis.client.call('FLUSHALL');
      const integers = Array.from({ length: count }, () => pick(2000) - 1000);
      await compare('sadd', 's', '9223372036854775807', '9223372036854775806', ...integers);
      await compare('zadd', 'z', 'inf', 'b', 'inf', 'a', ...integers.flatMap((member) => [pick(9), member]));
      for (const name of ['smembers', 'sunion', 'sinter', 'sdiff']) await compare(name, 's');
      for (const pattern of ['*', '*1*']) {
        await compare('sscan', 's', 0, 'MATCH', pattern);
        await compare('zscan', 'z', 0, 'MATCH', pattern);
      }
    },
  );

  test('answer alike when most of a collection is removed', async () => {
    const machine = new TestMachine();
    const compare = async (name: string, ...words: Word[]): Promise<void> =>
      expectSame(name, words, fromOurs(machine.run(name, ...words)), fromRedis(await callRedis(name, words)));
    const members = Array.from({ length: 600 }, (_, number) => `m${number}`);
    const scored = members.flatMap((member, number) => [number % 200, member]);
    await redis.client.call('FLUSHALL');
    for (const [name, ...words] of [
      ['ltrim', 'l', 0, 0],
      ['ltrim', 'l', -20, -3],
      ['ltrim', 'l', 1, 0],
      ['lpop', 'l', 590],
      ['rpop', 'l', 590],
      ['rpop', 'l', 601],
      ['lmpop', 1, 'l', 'RIGHT', 'COUNT', 400],
      ['zremrangebyrank', 'z', 0, -2],
      ['zremrangebyrank', 'z', 5, -6],
      ['zremrangebyscore', 'z', '(3', 190],
      ['zremrangebylex', 'z', '-', '+'],
      ['zpopmin', 'z', 590],
      ['zpopmax', 'z', 590],
      ['zpopmax', 'z', 601],
    ] as const) {
      await compare('del', 'l', 'z');
      await compare('rpush', 'l', ...members);
      await compare('zadd', 'z', ...scored);
      await compare(name, ...words);
      await compare('exists', 'l', 'z');
      await compare('lpush', 'l', 'first');
      await compare('zadd', 'z', 7, 'm599', 7, 'm300');
      await compare('lrange', 'l', 0, -1);
      await compare('zrange', 'z', 0, -1, 'WITHSCORES');
    }
  });

  test.each([
    ['RPUSH', 3000, (number: number) => [`member ${number}`]],
    ['SADD', 3000, (number: number) => [`member ${number}`]],
    ['SADD', 500, (number: number) => [number * 2 ** 32]],
    ['ZADD', 100, (number: number) => [1, `member ${number}`]],
  ])('agree about the size of a dump after %s of %i', async (name, count, toWords) => {
    await redis.client.call('FLUSHALL');
    await redis.client.call(
      name,
      'k',
      ...Array.from({ length: count }, (_, number) => toWords(number)).flat(),
    );
    const args = ['k', 0, (await redis.client.call('DUMP', 'k')) as Buffer].map(bytes);
    const estimate = new TestMachine().machine.beginEstimate().countCommand(0, command('restore'), args);
    // A small sorted set counts its members and its scores.
    expect(estimate).toBe(name === 'ZADD' ? 2 * count : count);
  });

  test.each([FIRST_LEVEL, HIGHEST_LEVEL])(
    'name the encodings of collections alike at level %i',
    async (level) => {
      const machine = new TestMachine({ level });
      const many = Array.from({ length: 600 }, (_, number) => String(number));
      await redis.client.call('FLUSHALL');
      for (const words of [
        ['HSET', 'small hash', 'f', 'v'],
        ['HSET', 'large hash', ...many],
        ['HSET', 'long value', 'f', 'v'.repeat(65)],
        ['SADD', 'integers', '1', '2'],
        ['SADD', 'words', '1', 'a'],
        ['SADD', 'many integers', ...many],
      ] as [string, string, ...string[]][]) {
        const [name, ...rest] = words;
        await redis.client.call(name, ...rest);
        machine.run(name, ...rest);
        const theirs = fromRedis(await redis.client.call('OBJECT', 'ENCODING', words[1]));
        expect([words[1], fromOurs(machine.run('object', 'ENCODING', words[1]))]).toEqual([words[1], theirs]);
      }
    },
  );

  test('give the same errors for invalid arguments of BITCOUNT and BITPOS', async () => {
    const machine = new TestMachine();
    for (const store of [redis.client.call.bind(redis.client), machine.run.bind(machine)])
      await store('SET', 'present', 'foobar');
    for (const line of [
      'BITCOUNT present 1',
      'BITCOUNT present 1 x',
      'BITCOUNT present 1 2 BITS',
      'BITCOUNT present 1 2 BIT 3',
      'BITPOS present 2',
      'BITPOS present x',
      'BITPOS present 1 x',
      'BITPOS present 1 0 x',
      'BITPOS present 1 0 1 BITS',
      'BITPOS present 1 0 1 BIT 3',
    ]) {
      const [name, ...words] = line.split(' ') as [string, ...string[]];
      const theirs = fromRedis(await redis.client.call(name, ...words));
      expect([line, fromOurs(machine.run(name, ...words))]).toEqual([line, theirs]);
    }
  });

  test('every command of Redis takes part in the comparison', () => {
    expect(Object.keys(ALL_MAKERS).sort()).toEqual(DATA_COMMANDS.map(({ name }) => name).sort());
  });

  test('describe their commands alike', async () => {
    const described = (definition: CommandDefinition): unknown => [
      `$${definition.name}`,
      definition.firstLevelArity ?? definition.arity,
      [...definition.flags].map((flag) => `+${flag}`).sort(),
      definition.firstKey,
      definition.lastKey,
      definition.keyStep,
    ];
    for (const definition of DATA_COMMANDS) {
      // A container in Redis: its subcommands have keys and flags of their own.
      if (definition.subcommands !== undefined) continue;
      const info = fromRedis(await redis.client.call('COMMAND', 'INFO', definition.name)) as unknown[][];
      const [name, arity, flags, ...positions] = info[0]!.slice(0, 6);
      // Scripts can call the pops that wait, as in later versions of Redis.
      const isPop = Object.hasOwn(WAITING_MAKERS, definition.name);
      const shared = (flags as string[]).filter((flag) => !isPop || flag !== '+noscript');
      expect(described(definition)).toEqual([name, arity, shared.sort(), ...positions]);
    }
  });

  test('add long chains of decimals alike', async () => {
    const pick = generator(99);
    const machine = new TestMachine();
    await redis.client.call('FLUSHALL');
    for (let step = 0; step < 1500; step++) {
      if (pick(25) === 0) {
        await redis.client.call('DEL', 'f');
        machine.run('DEL', 'f');
      }
      const digits = `${pick(2) === 0 ? '-' : ''}${pick(100_000)}.${pick(1_000_000_000)}${pick(1_000_000)}`;
      const text = pick(3) === 0 ? `${digits}e${pick(40) - 20}` : digits;
      const theirs = fromRedis(await redis.client.call('INCRBYFLOAT', 'f', text));
      expectSame('incrbyfloat', [text], fromOurs(machine.run('INCRBYFLOAT', 'f', text)), theirs);
    }
  });
});
