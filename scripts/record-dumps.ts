/**
 * `PATH=FOLDER:$PATH npx tsx scripts/record-dumps.ts`: records dumps of the `redis-server` in FOLDER, which may be Valkey's, in every
 * encoding that it has. `test/types/dumps.full.test.ts` restores them.
 */
import { writeFileSync } from 'node:fs';
import { startRedisServer } from '../test/support/processes/redis-server.js';
import { RespError } from '../test/support/resp-client.js';
import { DUMPS_FOLDER, type RecordedDump, summarizeReply } from '../test/types/recorded-dumps.js';

const INTEGERS = '0 12 13 -1 127 128 -4096 4096 32768 -8388609 2147483648 -9223372036854775808';
const LONG = 'long'.repeat(20);
/** The length that follows an entry of a listpack needs another byte at one of these sizes. */
const EDGES = [63, 64, 125, 126, 253, 254, 4095, 4096, 16_377, 16_378, 16_379].map((size) =>
  'v'.repeat(size),
);
const MANY = Array.from({ length: 3000 }, (_, number) => `element-${number % 7}`).join(' ');
/** The first second of the year 2100. */
const EXPIRY_MS = 4_102_444_800_000;

const HASH = ['HKEYS k', 'HMGET k a b c d'];
const EXPIRING = [`HPEXPIREAT k ${EXPIRY_MS} FIELDS 1 b`, `HPEXPIREAT k ${EXPIRY_MS + 99_999} FIELDS 1 a`];
const EXPIRIES = [...HASH, 'HPEXPIRETIME k FIELDS 3 a b c'];
const SCORES = ['ZRANGE k 0 -1', 'ZCOUNT k 1.5 1.5', 'ZCOUNT k +inf +inf', 'ZCOUNT k -3 -3'];
const STREAM = [
  ...['XADD k 1-5 a 1', 'XADD k 2-0 a 2', 'XADD k 3-0 b 3 c x', 'XADD k 4-0 a 4', 'XDEL k 2-0'],
  ...[
    'XGROUP CREATE k g 0',
    'XREADGROUP GROUP g ada COUNT 2 STREAMS k >',
    'XREADGROUP GROUP g bob STREAMS k >',
  ],
];
const ENTRIES = ['XRANGE k - +', 'XPENDING k g'];

const CASES: readonly (readonly [name: string, writes: readonly string[], reads: readonly string[]])[] = [
  ['string', ['SET k value'], ['GET k']],
  ['integer', ['SET k -70000'], ['GET k']],
  ['compressed string', [`SET k ${LONG}`], ['GET k']],
  ['small list', [`RPUSH k a ${INTEGERS}`], ['LRANGE k 0 -1']],
  ['list of several nodes', [`RPUSH k ${MANY} ${EDGES.join(' ')}`], ['LRANGE k 0 -1']],
  ['set of integers', [`SADD k ${INTEGERS}`], ['SMEMBERS k']],
  ['small set', ['SADD k a b 1'], ['SMEMBERS k']],
  ['large set', [`SADD k a 1 ${LONG}`], ['SMEMBERS k']],
  ['small hash', ['HSET k a 1 b x c -5000'], HASH],
  ['large hash', [`HSET k a 1 b x d ${LONG}`], HASH],
  ['small hash with TTLs', ['HSET k a 1 b x c -5000', ...EXPIRING], EXPIRIES],
  ['large hash with TTLs', [`HSET k a 1 b x c ${LONG}`, ...EXPIRING], EXPIRIES],
  ['small sorted set', ['ZADD k 1.5 a -3 b +inf 7'], SCORES],
  ['large sorted set', [`ZADD k 1.5 a -3 b +inf ${LONG}`], SCORES],
  ['stream', STREAM, ENTRIES],
  ['stream of long entries', EDGES.map((value, at) => `XADD k ${at}-1 f ${value}`), ['XRANGE k - +']],
  ['empty stream', ['XADD k MAXLEN 0 5-5 a 1'], ['XLEN k']],
  ['stream with IDMP', [...STREAM, 'XADD k IDMP producer first * a 5'], ENTRIES],
  [
    'stream with XNACK',
    [...STREAM, 'XNACK k g FAIL IDS 1 3-0'],
    ['XAUTOCLAIM k g eve 1000000000000 0 JUSTID'],
  ],
];

const server = await startRedisServer();
try {
  const call = (line: string) => server.client.call(...line.split(' '));
  const dumps: RecordedDump[] = [];
  for (const [name, writes, commands] of CASES) {
    await call('DEL k');
    const replies = await Promise.all(writes.map(call));
    // The server lacks a command of this case.
    if (replies.some((reply) => reply instanceof RespError)) continue;
    const base64 = ((await call('DUMP k')) as Buffer).toString('base64');
    const reads: [string, string][] = [];
    for (const command of commands) reads.push([command, summarizeReply(command, await call(command))]);
    dumps.push({ name, base64, reads });
  }
  const info = ((await call('INFO server')) as Buffer).toString();
  const [, product, version] =
    /(valkey)_version:(\d+\.\d+)/.exec(info) ?? /(redis)_version:(\d+\.\d+)/.exec(info)!;
  const path = `${DUMPS_FOLDER}dumps-${product}-${version}.jsonl`;
  writeFileSync(path, dumps.map((dump) => `${JSON.stringify(dump)}\n`).join(''));
  process.stdout.write(`${path}\n`);
} finally {
  await server.stop();
}
