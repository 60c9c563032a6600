/** Chunked strings in the state machine: commands cannot tell them from whole ones, and no chunk is leaked. */

import { beforeAll, describe, expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { changeLimits } from '../../sim/limits.js';
import { getKeyMapping, toElementsBucketId } from '../../src/base/key-mapping.js';
import { LIMITS } from '../../src/base/limits.js';
import { encodeCall } from '../../src/commands/internal/scripts/script-call.js';
import { computeScriptHash } from '../../src/commands/internal/scripts/sources.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import type { Reply } from '../../src/keyspace/reply.js';
import { ChunkedWrite, needsChunking } from '../../src/node/routing/chunked-write.js';
import type { Request } from '../../src/replication/request.js';
import { translateTimes } from '../../src/store/expiry/times-of-day.js';
import { expiryArguments } from '../../src/store/machine/batch.js';
import { decodeChunksMetadata } from '../../src/types/collections/stored-value.js';
import { effort } from '../support/effort.js';
import {
  bucketOf,
  bytes,
  command,
  plain,
  recordsOf,
  SHIPPED_BUCKET,
  TestMachine,
  type Word,
} from '../support/nodes/test-machine.js';

const CHUNK_BYTES = 16;
const KEYS = ['{k}a', '{k}b', '{k}c'];
const SLOT = SHIPPED_BUCKET.slot!;
const LONG = 'abcdefghijklmnopqrstuvwxyz'.repeat(4);

beforeAll(() => changeLimits({ maxWholeValueBytes: 64, valueChunkBytes: CHUNK_BYTES }));

/** A machine that splits large writes into chunks, as a router does. */
class ChunkedMachine extends TestMachine {
  readonly random = new SeededRandom('pieces');
  /** Called before each request of a chunked write. Returns the request to execute, or undefined to abort the write there. */
  before: (request: Request) => Request | undefined = (request) => request;

  override run(name: string, ...words: Word[]): Reply {
    let answer: Reply = null;
    const request: Request = {
      definition: command(name),
      bucket: bucketOf(0),
      args: words.map(bytes),
      completion: { complete: (reply) => (answer = reply) },
      consistency: 'linearizable',
      ordered: false,
      session: undefined,
    };
    if (!needsChunking(request)) return super.run(name, ...words);
    const write = new ChunkedWrite(request, this.random);
    for (let next = write.next(); next !== undefined; next = write.next()) {
      const sent = this.before(next);
      if (sent === undefined) return null;
      next.completion.complete(this.write(sent.definition, sent.args));
    }
    const last = write.cleanUp();
    if (last !== undefined) this.write(last.definition, last.args);
    return answer;
  }

  get chunkCount(): number {
    return recordsOf(this.machine, SLOT).filter(({ bucketId }) => bucketId !== 0).length;
  }

  /** The number of chunks that the metadata records refer to. */
  get namedCount(): number {
    const heads = recordsOf(this.machine, SLOT).filter(({ bucketId }) => bucketId === 0);
    return heads.reduce(
      (sum, { value }) => sum + Math.ceil((decodeChunksMetadata(value)?.length ?? 0) / CHUNK_BYTES),
      0,
    );
  }

  /** Removes expired elements, as a leader does. */
  expire(): void {
    const id = toElementsBucketId(0);
    const found: { key: Buffer; version: number }[] = [];
    this.machine.retention.findExpired(10_000, this.nowMs, (bucketId, key, version) => {
      if (bucketId === id) found.push({ key, version });
    });
    if (found.length === 0) return;
    this.builder.addControl(id, command('quoin.expire'), expiryArguments(found, getKeyMapping({ id })));
    this.apply(this.builder.take(this.nowMs, this.level));
  }
}

function transaction(...commands: Word[][]): Word[] {
  const queued = commands.map(([name, ...words]) => ({
    bucketId: 0,
    definition: command(String(name)),
    args: words.map(bytes),
  }));
  return ['quoin.exec', ...encodeTransaction(bytes('{k}'), [], queued)];
}

function script(text: string, key: string, ...words: Word[]): Word[] {
  const source = bytes(text);
  const call = {
    hash: computeScriptHash(source),
    source,
    keys: [bytes(key)],
    args: words.map(bytes),
    rights: bytes(''),
  };
  return ['quoin.eval', ...encodeCall({ ...call, routingKey: bytes(key) })];
}

function randomCommand(random: SeededRandom): Word[] {
  const [key, other] = [random.pick(KEYS), random.pick(KEYS)];
  const value = (): string => random.hex(random.pick([1, 8, 32, 33, 40, 48, 75]));
  const place = (): number => random.integer(200);
  const makers: (() => Word[])[] = [
    () => ['SET', key, value()],
    () => ['SET', key, value(), random.pick(['NX', 'XX', 'KEEPTTL']), ...random.pick([[], ['GET']])],
    () => ['SET', key, value(), random.pick(['PX', 'PXAT']), 50],
    () => [random.pick(['SETEX', 'PSETEX']), key, 70, value()],
    () => [random.pick(['SETNX', 'GETSET', 'APPEND', 'APPEND']), key, value()],
    () => [random.pick(['MSET', 'MSETNX']), key, value(), other, value()],
    () => ['SETRANGE', key, place(), value()],
    () => ['SETBIT', key, place() * 9, random.integer(2)],
    () => ['BITFIELD', key, 'INCRBY', 'u16', place() * 5, 7],
    () => ['BITOP', 'XOR', random.pick(KEYS), key, other],
    () => [random.pick(['RENAME', 'RENAMENX']), key, other],
    () => ['COPY', key, other, ...random.pick([[], ['REPLACE']])],
    () => [random.pick(['DEL', 'GETDEL', 'PERSIST', 'INCR']), key],
    () => ['GETEX', key, 'PX', 90],
    () => [random.pick(['GET', 'STRLEN', 'DUMP', 'TYPE', 'BITCOUNT', 'PTTL', 'quoin.size']), key],
    () => ['GETRANGE', key, place() - 100, place() - 50],
    () => ['GETBIT', key, place() * 9],
    () => ['MGET', key, other, key],
    () => ['LCS', key, other],
    () => ['OBJECT', 'ENCODING', key],
    () => transaction(['SET', key, value()], ['GET', key], ['SETRANGE', key, 3, 'xy'], ['GET', key]),
    () => transaction(['APPEND', key, value()], ['RENAME', key, other], ['GET', other]),
    () => script("redis.call('APPEND', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])", key, value()),
  ];
  return random.pick(makers)();
}

test('commands answer the same whether strings are whole or in chunks, and leave no chunk behind', () => {
  const random = new SeededRandom('same');
  const [whole, chunked] = [new TestMachine(), new ChunkedMachine()];
  let mostChunks = 0;
  for (let step = 0; step < effort(800); step++) {
    const [name, ...words] = randomCommand(random);
    const what = `step ${step}: ${String(name)} ${words.join(' ')}`;
    whole.nowMs = chunked.nowMs += 5;
    expect(plain(chunked.run(String(name), ...words)), what).toEqual(
      plain(whole.run(String(name), ...words)),
    );
    const { chunkCount } = chunked;
    expect(chunkCount, what).toBe(chunked.namedCount);
    mostChunks = Math.max(mostChunks, chunkCount);
  }
  expect(mostChunks).toBeGreaterThan(20);
});

test('no entry has more than a chunk of a long value, and a transaction stores it in chunks too', () => {
  const machine = new ChunkedMachine();
  machine.run('SET', '{k}a', LONG);
  machine.run('quoin.exec', ...transaction(['SET', '{k}b', LONG]).slice(1));
  expect(machine.log.filter((entry) => entry.includes(LONG.slice(0, CHUNK_BYTES + 1)))).toEqual([]);
  expect(machine.chunkCount).toBe(2 * Math.ceil(LONG.length / CHUNK_BYTES));
  expect(plain(machine.run('DBSIZE'))).toBe(2);
});

test('a long value that was stored whole is read and changed as before', () => {
  const machine = new ChunkedMachine();
  machine.write(command('SET'), [bytes('{k}a'), bytes(LONG)]);
  expect([plain(machine.run('APPEND', '{k}a', '!')), machine.chunkCount]).toEqual([LONG.length + 1, 0]);
  expect(plain(machine.run('GET', '{k}a'))).toBe(`${LONG}!`);
});

test('a value that looks like the metadata of a chunked string is an ordinary string', () => {
  const machine = new ChunkedMachine();
  machine.run('SET', '{k}a', LONG);
  const head = recordsOf(machine.machine, SLOT).find(({ bucketId }) => bucketId === 0)!.value;
  for (const value of [head, Buffer.concat([head, bytes(LONG)])]) {
    machine.run('MSET', '{k}b', value, '{k}c', LONG);
    expect(machine.run('GET', '{k}b')).toEqual(value);
  }
  expect(plain(machine.run('QUOIN.PLACE', '{k}b', '', head, 0))).toBe('-ERR malformed record');
});

test('an answer that has a string several times has one copy of it', () => {
  const machine = new ChunkedMachine();
  machine.run('SET', '{k}a', LONG);
  machine.run('SET', '{k}b', LONG);
  const [one, , other] = machine.run('MGET', '{k}a', '{k}b', '{k}a') as Buffer[];
  expect(one).toBe(other);
});

test('a script that has come with long arguments is known by its hash afterwards', () => {
  const machine = new ChunkedMachine();
  const [name, key, source, ...rest] = script('return #ARGV[1]', '{k}a', LONG);
  expect(machine.run(String(name), key!, source!, ...rest)).toBe(LONG.length);
  expect(machine.run(String(name), key!, '', ...rest)).toBe(LONG.length);
});

test('times of day in a write in chunks follow the clock of the log', () => {
  const machine = new ChunkedMachine();
  machine.before = (request) => ({ ...request, ...translateTimes(request.definition, request.args, 5000) });
  machine.run('SET', '{k}a', LONG, 'PXAT', machine.nowMs + 1000);
  expect(machine.run('PTTL', '{k}a')).toBe(6000);
});

describe('a write that does not finish', () => {
  test('is invisible, and its chunks are removed after a while', () => {
    const machine = new ChunkedMachine();
    machine.before = (request) => (request.definition.name === 'quoin.with-pieces' ? undefined : request);
    machine.run('SET', '{k}a', LONG);
    expect(plain([machine.run('GET', '{k}a'), machine.run('DBSIZE')])).toEqual([null, 0]);
    machine.expire();
    expect(machine.chunkCount).toBeGreaterThan(0);
    machine.nowMs += LIMITS.unfinishedWriteMs + 1000;
    machine.expire();
    expect(machine.chunkCount).toBe(0);
  });

  test('because a flush has removed its first chunks begins again, a few times', () => {
    const machine = new ChunkedMachine();
    let flushes = 1;
    machine.before = (request) => {
      const isThird =
        request.definition.name === 'quoin.piece' && Number(request.args[2]) === 2 * CHUNK_BYTES;
      if (isThird && flushes-- > 0) machine.run('FLUSHDB');
      return request;
    };
    expect(plain([machine.run('SET', '{k}a', LONG), machine.run('GET', '{k}a')])).toEqual(['+OK', LONG]);
    expect(machine.chunkCount).toBe(machine.namedCount);
    flushes = 100;
    expect(machine.run('SET', '{k}a', LONG)).toMatchObject({ code: 'WRITE_INTERRUPTED' });
    expect([machine.run('GET', '{k}a'), machine.chunkCount]).toEqual([null, 0]);
  });
});

test('requests of a finished write that come again change nothing', () => {
  const machine = new ChunkedMachine();
  const sent: Request[] = [];
  machine.before = (request) => sent[sent.push(request) - 1];
  machine.run('SET', '{k}a', LONG);
  for (const { definition, args } of sent) machine.write(definition, args);
  machine.write(command('quoin.drop-pieces'), sent[1]!.args.slice(0, 2));
  machine.nowMs += 2 * LIMITS.unfinishedWriteMs;
  machine.expire();
  expect(plain(machine.run('GET', '{k}a'))).toBe(LONG);
});

describe('watchers and scripts', () => {
  const ENDLESS = "redis.call('SET', KEYS[1], 'undone') while true do end";

  /** Starts to watch, and returns a function that lists the changes since then. */
  function watch({ machine: { feed } }: TestMachine): () => unknown {
    feed.noteTerm(1);
    feed.keep(0, 0);
    const { position } = feed.end();
    return () => {
      const read = feed.read(0, position, Number.POSITIVE_INFINITY);
      return typeof read === 'string'
        ? read
        : read.changes.map(({ key, value }) => `${String(key)}=${String(value)}`);
    };
  }

  function run(store: ChunkedMachine, [name, ...words]: Word[]): unknown {
    return plain(store.run(String(name), ...words));
  }

  test.each([
    ['a script', script(ENDLESS, '{k}b')],
    ['a transaction', transaction(['set', '{k}c', 'undone'], script(ENDLESS, '{k}b'))],
    [
      'a transaction with a finished script',
      transaction(script("redis.call('DEL', KEYS[1])", '{k}a'), script(ENDLESS, '{k}b')),
    ],
  ])('a watcher sees nothing of %s that is undone', (_what, words) => {
    const store = new ChunkedMachine();
    const changes = watch(store);
    store.run('set', '{k}a', 'before');
    store.write(command(String(words[0])), words.slice(1).map(bytes));
    store.run('set', '{k}a', 'after');
    expect(changes()).toEqual(['{k}a=before', '{k}a=after']);
  });

  test('a watcher gets the last value that a script has given to each key', () => {
    const store = new ChunkedMachine();
    store.run('set', '{k}a', LONG);
    const changes = watch(store);
    const text = "redis.call('APPEND', KEYS[1], '!') redis.call('RENAME', KEYS[1], '{k}b')";
    run(store, script(`${text} redis.call('SET', KEYS[1], 'new')`, '{k}a'));
    expect(changes()).toEqual(['{k}a=new', `{k}b=${LONG}!`]);
  });

  test('a script does not pay for the values that watchers get', () => {
    const replies = [false, true].map((isWatched) => {
      const store = new ChunkedMachine();
      store.run('set', '{k}a', 'x'.repeat(16_000));
      if (isWatched) watch(store);
      return run(store, script("for i=1,1500 do redis.call('SETBIT', KEYS[1], i, 1) end return 1", '{k}a'));
    });
    expect(replies).toEqual([1, 1]);
  });
});
