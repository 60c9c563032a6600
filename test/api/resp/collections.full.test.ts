/**
 * Compares collection commands over a connection with a real Redis 7 (Debian: redis-server). Covers what the comparison of state
 * machines cannot see.
 */
import { describe, expect, onTestFinished, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import {
  HASH_MAKERS,
  LIST_MAKERS,
  SET_MAKERS,
  SORTED_SET_MAKERS,
} from '../../commands/differential/collections.js';
import { GEO_MAKERS, PLACES } from '../../commands/differential/geo.js';
import { SORT_MAKERS, SORTED_DATA } from '../../commands/differential/sort.js';
import { STREAM_MAKERS } from '../../commands/differential/streams.js';
import { generator, one } from '../../commands/differential/words.js';
import { effort } from '../../support/effort.js';
import { FakeNode } from '../../support/fakes/fake-node.js';
import { MachineStore } from '../../support/nodes/machine-store.js';
import { bytes, type Word } from '../../support/nodes/test-machine.js';
import { type Decoded, RespError, RespSocket } from '../../support/resp-socket.js';
import { requireTools } from '../../support/tools.js';
import { useRedisServer } from '../../support/use-redis.js';
import { openServer } from './test-server.js';

requireTools('redis-server');

const redis = useRedisServer();

/** A connection to an empty bucket whose keys live together, and one to an empty Redis. */
async function openBoth(): Promise<readonly [ours: RespSocket, theirs: RespSocket]> {
  const store = new MachineStore({ keys: 'spread' });
  store.machine.nowMs = Date.now();
  store.createTogether('together');
  const ours = await (await openServer({}, new FakeNode({ store }))).connect();
  const theirs = await RespSocket.connect(`127.0.0.1:${redis.port}`);
  onTestFinished(() => theirs.close());
  await Promise.all([ours.command('SELECT', 'together'), theirs.command('FLUSHALL')]);
  return [ours, theirs];
}

async function expectSameReplies(lines: readonly string[]): Promise<void> {
  const [ours, theirs] = await openBoth();
  for (const line of lines) {
    const words = line.split(' ');
    expect([line, await ours.command(...words)]).toEqual([line, await theirs.command(...words)]);
  }
}

/** The types in a reply, without the values. */
function shapeOf(reply: Decoded): unknown {
  if (reply instanceof RespError) return 'error';
  if (reply === null || typeof reply !== 'object') return reply === null ? null : typeof reply;
  if (Array.isArray(reply)) {
    // Redis 7.0 lacks the active time of a consumer.
    const isActiveTime = (item: unknown): boolean => item === 'inactive' || item === 'active-time';
    return reply.filter((item, at) => !isActiveTime(item) && !isActiveTime(reply[at - 1])).map(shapeOf);
  }
  return Object.entries(reply).map(([kind, inner]) => [kind, shapeOf(inner as Decoded)]);
}

/** The shape of the reply, and how many of its nulls are arrays, which RESP2 tells from strings. */
async function askForShape(connection: RespSocket, words: readonly Word[]): Promise<unknown> {
  let text = '';
  const note = (chunk: Buffer): void => {
    text += chunk.toString('latin1');
  };
  connection.socket.on('data', note);
  const shape = shapeOf(await connection.command(...words.map(bytes)));
  connection.socket.off('data', note);
  return { shape, nullArrays: text.split('*-1\r\n').length - 1 };
}

describe.each(['2', '3'])('in RESP%s', (protocol) => {
  test.each([
    ['hashes', HASH_MAKERS],
    ['sets', SET_MAKERS],
    ['lists', LIST_MAKERS],
    ['sorted sets', SORTED_SET_MAKERS],
    ['streams', STREAM_MAKERS],
    ['SORT', SORT_MAKERS],
    ['places', GEO_MAKERS],
  ])('the replies about %s have the types that Redis gives them', async (_subject, makers) => {
    const both = await openBoth();
    for (const words of [['HELLO', protocol], PLACES, ...SORTED_DATA])
      await Promise.all(both.map((connection) => connection.command(...words.map(bytes))));
    const pick = generator(Number(protocol));
    for (let step = effort(150); step > 0; step--) {
      const name = one(pick, Object.keys(makers));
      const words = [name, ...makers[name]!(pick)];
      const [ours, theirs] = await Promise.all(both.map((connection) => askForShape(connection, words)));
      expect([words.join(' '), ours]).toEqual([words.join(' '), theirs]);
    }
  });
});

test('every command of Redis on the five types and on places exists', async () => {
  const [ours, theirs] = await openBoth();
  for (const category of ['hash', 'list', 'set', 'sortedset', 'stream', 'geo']) {
    const [own, wanted] = await Promise.all(
      [ours, theirs].map((each) => each.command('ACL', 'CAT', category)),
    );
    expect(own).toEqual(
      expect.arrayContaining((wanted as string[]).filter((name) => !name.endsWith('|help'))),
    );
  }
});

test('the limits of CONFIG SET decide encodings and approximate trims, also in transactions', async () => {
  const encodings = ['h', 's', 'z'].map((key) => `OBJECT ENCODING ${key}`);
  const filled = ['DEL h s z', 'HSET h a 1 b 22', 'SADD s 1 2', 'ZADD z 1 a 2 bb', ...encodings];
  await expectSameReplies([
    ...filled,
    'CONFIG SET hash-max-ziplist-entries 1 set-max-intset-entries 1 zset-max-listpack-entries 0',
    ...filled,
    'CONFIG SET hash-max-listpack-entries 512 zset-max-ziplist-entries 128 hash-max-listpack-value 1 zset-max-listpack-value 2',
    ...['MULTI', ...filled, 'EXEC'],
    'CONFIG GET hash-max-ziplist-value',
    'CONFIG SET stream-node-max-entries 3',
    ...Array.from({ length: 20 }, (_, n) => [`XADD x MAXLEN ~ 10 ${n + 1} f v`, 'XLEN x']).flat(),
    ...[
      'XTRIM x MAXLEN ~ 0 LIMIT 2',
      'XTRIM x MAXLEN ~ 0 LIMIT 4',
      'XTRIM x BLOCKS 1 MAXLEN 0',
      'XADD x BLOCKS 1 * f v',
    ],
    'CONFIG SET stream-node-max-entries 100 hash-max-listpack-value 64 zset-max-listpack-value 64 set-max-intset-entries 512',
    ...['FUNCTION FLUSH', 'FUNCTION FLUSH LATER', 'FUNCTION LIST'],
  ]);
});

test('the keys of commands that name them among their options are those that Redis finds', async () => {
  await expectSameReplies(
    [
      'SORT a LIMIT 0 1 STORE b GET store STORE c',
      'XREAD COUNT 1 STREAMS a streams 0 0',
      'XREADGROUP GROUP streams streams NOACK STREAMS a b > >',
      'XGROUP CREATE a g 0',
      'GEORADIUS a 1 1 1 m ASC STOREDIST b',
    ].map((line) => `COMMAND GETKEYS ${line}`),
  );
});

test('a transaction adds more entries than an entry of the log has commands', async () => {
  const [ours] = await openBoth();
  const count = LIMITS.maxCommandsPerEntry + 1;
  ours.send('MULTI');
  for (let n = 0; n < count; n++) ours.send('XADD', 's', '*', 'f', 'v');
  await ours.replies(count + 1);
  expect(new Set((await ours.command('EXEC')) as string[]).size).toBe(count);
});

test('ranges of members work where the scores differ and have the order of the members', async () => {
  await expectSameReplies([
    'ZADD z 1 a 2 b 2 bb 3 c 4 d',
    ...['[b [c', '(b (d', '- (bb', '(c +', '[f [g', '[ [a'].map((range) => `ZRANGE z ${range} BYLEX`),
    'ZLEXCOUNT z [b +',
  ]);
});

describe('the patterns of SORT', () => {
  test('need the right to read all keys, also in scripts', async () => {
    const sorts = ['SORT l', 'SORT l BY nosort', 'SORT l BY w*', 'SORT_RO l GET w*', 'SORT l GET #'];
    await expectSameReplies([
      ...['RPUSH l 1 2', 'MSET w1 9 w2 8', 'ACL SETUSER ada on nopass +@all ~l ~w*', 'AUTH ada any'],
      ...sorts,
      'ACL SETUSER ada %R~*',
      ...sorts,
    ]);
    const [ours] = await openBoth();
    await ours.command('ACL', 'SETUSER', 'default', 'resetkeys', '~l', '~w*');
    const sort = (...words: string[]) =>
      ours.command('EVAL', "return redis.pcall('SORT', KEYS[1], unpack(ARGV))", '1', 'l', ...words);
    expect(await sort('ALPHA')).toEqual([]);
    expect(await sort('GET', 'w*')).toEqual(new RespError(expect.stringContaining("can't access") as string));
  });

  test('are refused where keys are spread', async () => {
    const [ours] = await openBoth();
    await ours.command('SELECT', 'default');
    await ours.command('RPUSH', '{a}l', '2', '1');
    const replies: Decoded[] = [];
    for (const options of ['BY {a}w*', 'GET {a}w*', 'BY nosort GET #', 'STORE {a}sorted'])
      replies.push(await ours.command('SORT', '{a}l', ...options.split(' ')));
    expect(replies).toEqual([
      new RespError('ERR BY option of SORT denied in Cluster mode.'),
      new RespError('ERR GET option of SORT denied in Cluster mode.'),
      ['2', '1'],
      2,
    ]);
  });
});
