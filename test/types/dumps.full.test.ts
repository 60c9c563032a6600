/** DUMP and RESTORE against the dumps of real servers, and against Debian's Redis as the judge of malformed ones. */

import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { LIMITS } from '../../src/base/limits.js';
import { ErrorReply, SetReply } from '../../src/keyspace/reply.js';
import { translateTimes } from '../../src/store/expiry/times-of-day.js';
import { crc64 } from '../../src/types/dump/crc64.js';
import { decodeDump, encodeDump } from '../../src/types/dump/dump.js';
import { DumpReader, TruncatedDump } from '../../src/types/dump/dump-reader.js';
import { encodeListpack } from '../../src/types/dump/dump-writer.js';
import { readDumpedValue } from '../../src/types/dump/value-codec.js';
import { bytes, command, plain, START_MS, TestMachine, type Word } from '../support/nodes/test-machine.js';
import { type RedisServer, startRedisServer } from '../support/processes/redis-server.js';
import { requireTools } from '../support/tools.js';
import { DUMPS_FOLDER, type RecordedDump, summarizeReply } from './recorded-dumps.js';

requireTools('redis-server');

const BAD_FORMAT = '-ERR Bad data format';
const WRONG_FOOTER = '-ERR DUMP payload version or checksum are wrong';
const HOUR_MS = 3_600_000;

let redis: RedisServer;

beforeAll(async () => {
  redis = await startRedisServer();
  await redis.client.call('CONFIG', 'SET', 'sanitize-dump-payload', 'yes');
});

afterAll(() => redis.stop());

function createStore(level = HIGHEST_LEVEL): TestMachine {
  return new TestMachine({ level });
}

function run(store: TestMachine, line: string): unknown {
  const [name, ...words] = line.split(' ');
  const reply = store.run(name!, ...words);
  return plain(reply instanceof SetReply ? reply.members : reply);
}

const restore = (store: TestMachine, dump: Buffer): unknown =>
  plain(store.run('restore', 'k', 0, dump, 'REPLACE'));

/** Appends a version and the right checksum. */
function seal(body: Buffer, version = 10): Buffer {
  const versioned = Buffer.concat([body, Buffer.of(version, 0)]);
  return Buffer.concat([versioned, crc64(versioned)]);
}

/** Numbers are single bytes, and strings get their length in front. */
function assemble(...parts: Word[]): Buffer {
  return Buffer.concat(
    parts.flatMap((part) =>
      typeof part === 'number' ? [Buffer.of(part)] : [Buffer.of(part.length), bytes(part)],
    ),
  );
}

function readRecording(server: string): (RecordedDump & { readonly dump: Buffer })[] {
  const lines = readFileSync(`${DUMPS_FOLDER}dumps-${server}.jsonl`, 'utf8').trim().split('\n');
  return lines
    .map((line) => JSON.parse(line) as RecordedDump)
    .map((recorded) => ({ ...recorded, dump: Buffer.from(recorded.base64, 'base64') }));
}

describe.each([
  ['redis-6.2', [0, 2, 4, 5, 11, 12, 13, 14, 15]],
  ['redis-8.8', [0, 2, 4, 5, 11, 16, 17, 18, 20, 24, 25, 27]],
  ['valkey-9.1', [0, 2, 4, 5, 11, 16, 17, 18, 20, 21, 22]],
])('the dumps of %s', (server, rdbTypes) => {
  const recording = readRecording(server);

  test('have all its encodings', () => {
    expect(new Set(recording.map(({ dump }) => dump[0]))).toEqual(new Set(rdbTypes));
  });

  test('give the values that the server had, also after another DUMP and RESTORE', () => {
    const store = createStore();
    for (const { name, dump, reads } of recording) {
      expect(restore(store, dump), name).toBe('+OK');
      for (const restored of [store.run('dump', 'k') as Buffer, dump]) {
        expect(restore(store, restored), name).toBe('+OK');
        for (const [line, reply] of reads)
          expect(summarizeReply(line, run(store, line)), `${name}: ${line}`).toBe(reply);
      }
    }
  });

  test('are dumped again in a form that Redis 7.0 takes, unless fields expire', async () => {
    const store = createStore();
    for (const { name, dump } of recording.filter((each) => !each.name.includes('TTL'))) {
      restore(store, dump);
      const reply = await redis.client.call('RESTORE', 'k', 0, store.run('dump', 'k') as Buffer, 'REPLACE');
      expect(reply, name).toEqual({ text: 'OK' });
    }
  });

  test('tell a reader where their value ends, or that it is cut', () => {
    for (const { name, dump } of recording) {
      const [rdbType, version, body] = [dump[0]!, dump.readUInt16LE(dump.length - 10), dump.subarray(1, -10)];
      const reader = new DumpReader(dump.subarray(1));
      readDumpedValue(reader, rdbType, version);
      expect(reader.position, name).toBe(body.length);
      for (let end = 0; end < body.length; end += 1 + (body.length >> 4)) {
        const cut = body.subarray(0, end);
        expect(() => readDumpedValue(new DumpReader(cut), rdbType, version), name).toThrow(TruncatedDump);
        expect(plain(decodeDump(dump.subarray(0, end)) as ErrorReply)).toBe(WRONG_FOOTER);
        expect(plain(decodeDump(seal(dump.subarray(0, end + 1), version)) as ErrorReply)).toBe(BAD_FORMAT);
      }
    }
  });

  test('are rejected with any byte changed, or give a value that can be dumped and read again', () => {
    for (const { name, dump } of recording.filter((each) => each.dump.length < 400))
      for (let at = 0; at < dump.length - 10; at++) {
        const body = Buffer.from(dump.subarray(0, -10));
        body[at]! ^= at % 2 === 0 ? 1 : 0x80;
        const value = decodeDump(seal(body, dump[dump.length - 10]));
        if (!(value instanceof ErrorReply) && decodeDump(encodeDump(value)) instanceof ErrorReply)
          expect.fail(`${name}, byte ${at}`);
      }
  });

  test('count towards the work of RESTORE', () => {
    const { dump } = recording.find(({ name }) => name === 'list of several nodes')!;
    const estimate = createStore().machine.beginEstimate();
    expect(estimate.countCommand(0, command('restore'), ['k', 0, dump].map(bytes))).toBe(3011);
  });
});

describe('a dump with a right checksum', () => {
  const listpack = (...strings: string[]): Buffer => encodeListpack(strings.map(bytes));
  const change = (original: Buffer, at: number, byte: number): Buffer =>
    Buffer.from(original).fill(byte, at, at + 1);
  const intset = (...values: number[]): Buffer =>
    Buffer.of(2, 0, 0, 0, values.length, 0, 0, 0, ...values.flatMap((value) => [value, 0]));
  const ONE = [0, 0, 0, 0, 0, 0, 0xf0, 0x3f];
  const streamWith = (...items: (bigint | Buffer)[]): Buffer =>
    assemble(15, 1, Buffer.alloc(16, 0).fill(1, 15), encodeListpack(items), 1, 0, 1, 0);
  const [field, value] = [bytes('f'), bytes('v')];

  const MALFORMED: readonly (readonly [string, Buffer])[] = [
    ['an empty list', assemble(1, 0)],
    ['an empty set', assemble(2, 0)],
    ['an empty hash', assemble(4, 0)],
    ['an empty sorted set', assemble(5, 0)],
    ['an empty listpack', assemble(16, listpack())],
    ['only empty nodes', assemble(18, 1, 2, listpack())],
    ['a member twice', assemble(2, 2, 'a', 'a')],
    ['a field twice', assemble(4, 2, 'a', '1', 'a', '2')],
    ['a field twice in a listpack', assemble(16, listpack('a', '1', 'a', '2'))],
    ['a scored member twice', assemble(5, 2, 'a', ...ONE, 'a', ...ONE)],
    ['a score that is NaN', assemble(5, 1, 'a', 0, 0, 0, 0, 0, 0, 0xf8, 0x7f)],
    ['integers out of order', assemble(11, intset(2, 1))],
    ['an integer twice', assemble(11, intset(1, 1))],
    ['a listpack of another size', assemble(16, change(listpack('a', '1'), 0, 99))],
    ['a listpack with another count', assemble(16, change(listpack('a', '1'), 4, 4))],
    ['an entry with another length', assemble(16, change(listpack('a', '1'), 8, 3))],
    ['a node of an unknown kind', assemble(18, 1, 3, listpack('a'))],
    ['more compressed bytes than announced', assemble(0, 0xc3, 4, 2, 2, 97, 98, 99)],
    ['a stream block with another count', streamWith(2n, 0n, 1n, field, 0n, 2n, 0n, 0n, value, 4n)],
    ['a stream entry with another count', streamWith(1n, 0n, 1n, field, 0n, 2n, 0n, 0n, value, 5n)],
  ];

  test.each(MALFORMED)('and %s is rejected as by Redis, and the key stays', async (_what, body) => {
    const store = createStore();
    run(store, 'set k before');
    expect(await redis.client.call('RESTORE', 'k', 0, seal(body), 'REPLACE')).toMatchObject({
      text: BAD_FORMAT.slice(1),
    });
    expect(restore(store, seal(body))).toBe(BAD_FORMAT);
    expect(run(store, 'get k')).toBe('before');
  });

  test('and a malformed value is still accepted at level 1', () => {
    const store = createStore(1);
    for (const [what, body] of MALFORMED) expect(restore(store, seal(body)), what).toBe('+OK');
  });

  test.each([
    ['a zipmap', assemble(9, Buffer.of(1, 1, 97, 1, 2, 49, 0, 0, 255)), 'HGET k a'],
    ['a ziplist', assemble(10, Buffer.of(14, 0, 0, 0, 10, 0, 0, 0, 1, 0, 0, 1, 97, 255)), 'LRANGE k 0 -1'],
    ['scores as text', assemble(3, 2, 'a', '1.5', 'b', 255), 'ZRANGEBYSCORE k -inf 1.5'],
    ['an empty node', assemble(18, 2, 2, listpack(), 1, 'a'), 'LRANGE k 0 -1'],
    ['a stream', streamWith(1n, 0n, 1n, field, 0n, 2n, 0n, 0n, value, 4n), 'XRANGE k - +'],
  ])('and %s is read as by Redis', async (_what, body, line) => {
    const store = createStore();
    expect(await redis.client.call('RESTORE', 'k', 0, seal(body), 'REPLACE')).toEqual({ text: 'OK' });
    expect(restore(store, seal(body))).toBe('+OK');
    const theirs = summarizeReply(line, await redis.client.call(...line.split(' ')));
    expect(summarizeReply(line, run(store, line))).toBe(theirs);
  });

  test('says what Quoin cannot store, and the key stays', () => {
    const store = createStore();
    run(store, 'set k before');
    expect(restore(store, seal(assemble(7, 0)))).toBe(`${BAD_FORMAT}: values of modules are not supported`);
    expect(restore(store, seal(assemble(28, 0), 14))).toBe(`${BAD_FORMAT}: arrays are not supported`);
    for (const version of [15, 79, 81])
      expect(restore(store, seal(assemble(0, 'v'), version))).toBe(WRONG_FOOTER);
    const members = [bytes('a'), Buffer.alloc(LIMITS.maxKeyBytes + 1)];
    expect(restore(store, encodeDump({ type: 'set', members }))).toMatch(/over the limit/);
    expect(run(store, 'get k')).toBe('before');
  });
});

describe('the TTLs of fields', () => {
  function dumpHash(store: TestMachine): Buffer {
    for (const line of ['hset h a 1 b 2 c 3', 'hpexpire h 1000 FIELDS 1 a', 'hpexpire h 5000 FIELDS 1 b'])
      run(store, line);
    return store.run('dump', 'h') as Buffer;
  }

  test('go on running in a dump, and expired fields are not restored', () => {
    const store = createStore();
    const dump = dumpHash(store);
    store.nowMs += 2000;
    restore(store, dump);
    expect([run(store, 'hlen k'), run(store, 'hpttl k FIELDS 3 a b c')]).toEqual([2, [-2, 3000, -1]]);
    run(store, 'hdel k c');
    const last = store.run('dump', 'k') as Buffer;
    store.nowMs += 3000;
    expect([run(store, 'dump k'), restore(store, last), run(store, 'exists k')]).toEqual([null, '+OK', 0]);
  });

  test("are on the client's clock in a dump", () => {
    const store = createStore();
    const translated = translateTimes(command('dump'), [bytes('h')], HOUR_MS)!;
    const dump = translated.restore!(dumpHash(store)) as Buffer;
    expect(decodeDump(dump)).toMatchObject({
      fields: expect.arrayContaining([expect.objectContaining({ expiresAtMs: START_MS + 1000 - HOUR_MS })]),
    });
    store.run('restore', ...translateTimes(command('restore'), ['k', 0, dump].map(bytes), HOUR_MS)!.args);
    expect(run(store, 'hpttl k FIELDS 3 a b c')).toEqual([1000, 5000, -1]);
  });

  test('are neither dumped nor restored at level 1', () => {
    const store = createStore(1);
    expect(dumpHash(store)[0]).toBe(4);
    expect(restore(store, dumpHash(createStore()))).toBe(BAD_FORMAT);
    for (const { dump } of readRecording('redis-8.8')) {
      const translated = translateTimes(command('restore'), ['k', 0, dump].map(bytes), HOUR_MS);
      expect(restore(store, translated?.args[2] ?? dump)).toBe(WRONG_FOOTER);
    }
  });
});
