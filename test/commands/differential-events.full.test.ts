/** The same random writes to a real redis-server and to the state machine, directly and through scripts: the keyspace events must be the same. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ALL_COMMANDS } from '../../src/commands/registry.js';
import { FAMILIES } from '../levels/makers.js';
import { effort } from '../support/effort.js';
import { collectEvents } from '../support/key-events.js';
import { bytes, command, type Word } from '../support/nodes/test-machine.js';
import { evalWords, TrialMachine } from '../support/nodes/trial-machine.js';
import { type RedisServer, startRedisServer } from '../support/processes/redis-server.js';
import { RespSocket } from '../support/resp-socket.js';
import { requireTools } from '../support/tools.js';
import { PLACES } from './differential/geo.js';
import { HYPERLOGLOG_MAKERS } from './differential/hyperloglog.js';
import { SORTED_DATA } from './differential/sort.js';
import { DUMPS } from './differential/strings.js';
import { generator, KEYS, type Makers, one } from './differential/words.js';

requireTools('redis-server');

type Call = readonly [string, ...Word[]];

const CHANNEL = '__keyspace@0__:';
const MAKERS: Makers = Object.fromEntries(
  [...FAMILIES, HYPERLOGLOG_MAKERS].flatMap((family) => Object.entries(family)),
);
/** Flushes have no events, and scripts cannot call them. */
const isCompared = (name: string): boolean => command(name).isWrite && !name.startsWith('flush');

/** Calls with two keys, two ends or options, which random arguments make succeed too rarely. */
const CHOSEN =
  `rpush a 1 2 3 4 5 6 7 8 9, rpoplpush a b, lmove a b LEFT RIGHT, lmove a b RIGHT RIGHT, lmove a b LEFT LEFT, rpoplpush a a,
  lmove a a LEFT RIGHT, lmove a a LEFT LEFT, lmove a a RIGHT RIGHT, brpoplpush a b 0, blmove a b LEFT RIGHT 0, lmpop 2 c a RIGHT,
  blmpop 0 1 a RIGHT, lmove a b LEFT RIGHT, blmpop 0 1 b LEFT, lmpop 1 b RIGHT COUNT 9,
  sadd a x y, sadd b x, smove a b x, smove a a y, smove a b y, del b,
  zadd a 1 x 2 y 3 z 4 w, zadd a INCR 1 x, zmpop 1 a MAX, bzmpop 0 1 a MAX, bzmpop 0 1 a MIN, zmpop 1 a MAX,
  set a 1 EX 1000, set a 2 KEEPTTL, setbit a 7 0, setbit a 7 1, bitfield a SET u1 7 1, bitfield a SET u1 7 0, del a,
  xadd a 1 f v, xgroup CREATE a g 0, xreadgroup GROUP g ada STREAMS a >, xclaim a g bob 0 1, xautoclaim a g eve 0 0,
  xreadgroup GROUP g ada STREAMS a 0, xreadgroup GROUP g kim STREAMS a 0, del a`
    .split(/,\s+/)
    .map((line): Call => [line.split(' ')[0]!, ...line.split(' ').slice(1)]);

let redis: RedisServer;
let subscriber: RespSocket;

beforeAll(async () => {
  redis = await startRedisServer();
  await redis.client.call('SET', 'dumped', 'value');
  DUMPS.push((await redis.client.call('DUMP', 'dumped')) as Buffer);
  await redis.client.call('CONFIG', 'SET', 'notify-keyspace-events', 'KA');
  subscriber = await RespSocket.connect(`127.0.0.1:${redis.port}`);
  await subscriber.command('PSUBSCRIBE', '*');
});

afterAll(async () => {
  subscriber.close();
  await redis.stop();
});

/** Calls run inside MULTI, where pops do not wait. EXISTS removes keys that were written with an expiry in the past. */
async function listRedisEvents(calls: readonly Call[]): Promise<string[][]> {
  const steps = calls.flatMap((call) => [
    ['MULTI'],
    call,
    ['EXEC'],
    ['EXISTS', ...KEYS],
    ['PUBLISH', 'end', ''],
  ]);
  await Promise.all([['FLUSHALL'], ...steps].map((words) => redis.client.call(...words)));
  const events: string[][] = [[]];
  while (events.length <= calls.length) {
    const [, , channel, name] = (await subscriber.next()) as string[];
    if (channel === 'end') events.push([]);
    else events.at(-1)!.push(`${name} ${channel!.slice(CHANNEL.length)}`);
  }
  return events;
}

async function compareEvents(calls: readonly Call[]): Promise<void> {
  const expected = await listRedisEvents(calls);
  const [direct, scripted] = [new TrialMachine(), new TrialMachine()];
  const [takeDirect, takeScripted] = [collectEvents(direct), collectEvents(scripted)];
  direct.nowMs = scripted.nowMs = Date.now();
  const differences: string[] = [];
  for (const [step, call] of calls.entries()) {
    direct.run(...call);
    const script = scripted.queue(evalWords('redis.pcall(unpack(ARGV))', 'a', ...call));
    scripted.apply(scripted.encode(scripted.try([script]).logged));
    // A key that MSET names twice has one event here.
    const [ours, ofScript, theirs] = [takeDirect(), takeScripted(), [...new Set(expected[step])]];
    // Redis 7.0 stores a key whose expiry has passed and removes it later, whereas Quoin deletes it at once.
    if (theirs.some((event) => event.startsWith('expired '))) continue;
    // When every write of BITFIELD overflows, the string still grows. Redis has no event for that change, whereas Quoin has one.
    const mayOverflow = call[0] === 'bitfield' && call.some((word) => /^fail$/i.test(bytes(word).toString()));
    if (mayOverflow && theirs.length === 0) continue;
    if (ours.join() !== theirs.join() || ofScript.join() !== theirs.join())
      differences.push(
        JSON.stringify({
          call: call.map((word) => bytes(word).toString('latin1')).join(' '),
          ours,
          ofScript,
          theirs,
        }),
      );
  }
  expect(differences).toEqual([]);
}

test('every write of Redis 7.0 takes part in the comparison', () => {
  const writes = ALL_COMMANDS.filter(
    ({ name, isWrite, internal, since = '' }) =>
      isWrite && !internal && !name.startsWith('quoin.') && since < '7.1',
  );
  expect(writes.map(({ name }) => name).filter((name) => !Object.hasOwn(MAKERS, name))).toEqual([]);
});

test('commands with two keys, two ends or options have the events of Redis', () => compareEvents(CHOSEN));

test.each([...FAMILIES, HYPERLOGLOG_MAKERS].map((family) => [Object.keys(family)[0], family]))(
  'random writes of the family of %s have the events of Redis',
  async (_first, family) => {
    const names = [...Object.keys(family).filter(isCompared), 'del', 'rename', 'copy'];
    if (names.includes('blpop')) names.push('rpush', 'rpush', 'zadd', 'zadd');
    for (let seed = 1; seed <= effort(1); seed++) {
      const pick = generator(seed);
      const calls = Array.from({ length: 30 * names.length }, (): Call => {
        const name = one(pick, names);
        return [name, ...MAKERS[name]!(pick)];
      });
      await compareEvents([PLACES, ...SORTED_DATA, ...calls]);
    }
  },
);
