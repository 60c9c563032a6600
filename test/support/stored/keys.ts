/** Writes keys of every type and stored form, and describes all keys of a bucket in a way that is the same for every release. */
import { hash } from 'node:crypto';
import { Redis } from 'ioredis';
import { TIMEOUT_MS } from '../processes/fleet.js';
import { type Content, hasFeature, type Phase } from './recording.js';

type Command = readonly [name: string, ...args: (string | number | Buffer)[]];

const EXPIRY_MS = Date.UTC(2100, 0, 1);
/** A node converts an expiry from cluster time to its wall clock, and a start on a busy machine leaves the two slightly apart. */
const CLOCK_TOLERANCE_MS = 2000;

type AlignExpiry = (expiryMs: number) => number;
/** A small collection is one record from level 2 on, and a large one has a record for each element. */
const ELEMENTS = { small: 3, large: 60 };
const MAX_DESCRIPTION_LENGTH = 80;

/** Level 1 logs the script, and later levels log its effects. */
const SCRIPT = `
  redis.call('RPUSH', KEYS[1], ARGV[1])
  return redis.call('HSET', KEYS[2], ARGV[1], redis.call('LLEN', KEYS[1]))`;

/** The first and the last write of each phase have these values. */
export const toMark = (edge: 'start' | 'end', phase: Phase): string => `the ${edge} of the ${phase} phase`;

/** The connection ends with its node, and never sends a command twice. */
export async function connectRedis(address: string, bucket: string): Promise<Redis> {
  const options = { protocol: 2, enableReadyCheck: false, disableClientInfo: true } as const;
  const redis = new Redis(`redis://${address}`, {
    ...options,
    retryStrategy: () => null,
    commandTimeout: TIMEOUT_MS,
  });
  // The commands reject when the connection breaks.
  redis.on('error', () => undefined);
  await redis.call('SELECT', bucket);
  return redis;
}

export async function withRedis<Result>(
  address: string,
  bucket: string,
  work: (redis: Redis) => Promise<Result>,
): Promise<Result> {
  const redis = await connectRedis(address, bucket);
  return await work(redis).finally(() => redis.disconnect());
}

function listStringWrites(bucket: string, phase: Phase): Command[] {
  return [
    ...Array.from({ length: 10 }, (_, index): Command => ['SET', `${phase}:${index}`, `${bucket} ${index}`]),
    ['SET', `${phase}:text`, `${bucket}: ä€`],
    ['SET', `${phase}:empty`, ''],
    ['SET', Buffer.from(`${phase}:\x00\xff`, 'latin1'), Buffer.of(0, 0xfe, 0xff)],
    ['SET', `${phase}:long`, `${bucket} ${phase},`.repeat(2000)],
    ['SET', `${phase}:expiring`, 'later', 'PXAT', EXPIRY_MS],
    ['SET', `${phase}:deleted`, 'deleted'],
    ['DEL', `${phase}:deleted`],
    ['SET', 'replaced', phase],
    phase === 'early' ? ['SET', 'deleted later', 'deleted'] : ['DEL', 'deleted later'],
  ];
}

/** A replay that skips or repeats one of these, or runs it at the wrong time, gives another result. */
function listUpdates(phase: Phase): Command[] {
  return [
    ['INCRBY', 'counter', 21],
    ['APPEND', 'appended', phase],
    ['SET', `${phase}:persisted`, 'kept', 'PX', 60_000],
    ['PERSIST', `${phase}:persisted`],
  ];
}

/** The late phase makes its own collections, and also changes the early ones. */
function listCollectionWrites(phase: Phase): Command[] {
  return Object.entries(ELEMENTS).flatMap(([size, length]): Command[] => {
    const toKey = (type: string, owner = phase): string => `${owner}:${size} ${type}`;
    const names = Array.from({ length }, (_, index) => `element ${index}`);
    const changes: Command[] = [
      ['HSET', toKey('hash', 'early'), 'element 0', phase],
      ['HDEL', toKey('hash', 'early'), 'element 2'],
      ['LPOP', toKey('list', 'early')],
      ['RPUSH', toKey('list', 'early'), phase],
      ['SREM', toKey('set', 'early'), 'element 0'],
      ['ZINCRBY', toKey('zset', 'early'), 1000, 'element 0'],
      ['XDEL', toKey('stream', 'early'), '3-0'],
      ['XACK', toKey('stream', 'early'), 'readers', '1-0'],
    ];
    return [
      ['HSET', toKey('hash'), ...names.flatMap((name, index) => [name, String(index).padEnd(30, '.')])],
      ['HPEXPIREAT', toKey('hash'), EXPIRY_MS, 'FIELDS', 1, 'element 1'],
      ['RPUSH', toKey('list'), ...names],
      ['PEXPIREAT', toKey('list'), EXPIRY_MS],
      ['SADD', toKey('set'), ...names],
      ['ZADD', toKey('zset'), ...names.flatMap((name, index) => [1 - index / 4, name])],
      ...names
        .slice(0, 10)
        .map((name, index): Command => ['XADD', toKey('stream'), `${index + 1}-0`, 'name', name]),
      ['XGROUP', 'CREATE', toKey('stream'), 'readers', 0],
      ['XREADGROUP', 'GROUP', 'readers', 'reader', 'COUNT', 2, 'STREAMS', toKey('stream'), '>'],
      ['SADD', toKey('deleted set'), ...names],
      ['DEL', toKey('deleted set')],
      ...(phase === 'late' ? changes : []),
    ];
  });
}

export async function writeKeys(
  redis: Redis,
  { version, bucket, isEventual }: { version: string; bucket: string; isEventual: boolean },
  phase: Phase,
): Promise<void> {
  const commands = listStringWrites(bucket, phase);
  if (!isEventual) commands.push(...listUpdates(phase));
  if (!isEventual && hasFeature(version, 'collections'))
    commands.push(...listCollectionWrites(phase), ['EVAL', SCRIPT, 2, '{script}list', '{script}hash', phase]);
  if (!isEventual && hasFeature(version, 'hyperloglogs')) commands.push(['PFADD', 'visitors', phase, 'ada']);
  // A string of more than 1 MiB is stored in chunks.
  if (bucket === 'default') commands.push(['SET', `${phase}:chunked`, `${phase} chunks,`.repeat(100_000)]);
  await Promise.all(commands.map(([name, ...args]) => redis.call(name, ...args)));
}

function toText(reply: unknown): unknown {
  if (Array.isArray(reply)) return reply.map(toText);
  return Buffer.isBuffer(reply) ? reply.toString('latin1') : reply;
}

/** Returns a function that replaces an expiry by the recorded one of the key's phase, if the two are that close. */
function alignExpiries(recorded: Content[string], key: Buffer): AlignExpiry {
  const [phase] = key.toString('latin1').split(':');
  const recordedMs = Number(/until (\d+)$/.exec(recorded[`${phase}:expiring`] ?? '')?.[1]);
  return (expiryMs) => (Math.abs(expiryMs - recordedMs) <= CLOCK_TOLERANCE_MS ? recordedMs : expiryMs);
}

/** Counts are stored apart from elements, and so is the order of a sorted set, so each is read by its own command. */
async function readValue(
  redis: Redis,
  type: string,
  key: Buffer,
  alignExpiry: AlignExpiry,
): Promise<unknown> {
  const read = async <Reply = string[]>(name: string, ...args: (string | number)[]): Promise<Reply> =>
    toText(await redis.callBuffer(name, key, ...args)) as Reply;
  switch (type) {
    case 'string':
      return await read('GET');
    case 'list':
      return await Promise.all([read('LLEN'), read('LRANGE', 0, -1)]);
    case 'set':
      return [await read('SCARD'), (await read('SMEMBERS')).sort()];
    case 'hash': {
      const fields = (await read('HKEYS')).sort();
      const expiries = await read<number[]>('HPEXPIRETIME', 'FIELDS', fields.length, ...fields);
      return [await read('HLEN'), fields, await read('HMGET', ...fields), expiries.map(alignExpiry)];
    }
    case 'zset': {
      const members = await read('ZRANGE', 0, -1);
      return [await read('ZCARD'), members, (await read('ZMSCORE', ...members)).map(Number)];
    }
    case 'stream': {
      const groups = (toText(await redis.callBuffer('XINFO', 'GROUPS', key)) as string[][]).map(
        async (fields) => {
          const [name, lastDelivered] = ['name', 'last-delivered-id'].map(
            (field) => fields[fields.indexOf(field) + 1]!,
          );
          return [name, lastDelivered, await read('XPENDING', name!)];
        },
      );
      return await Promise.all([read('XLEN'), read('XRANGE', '-', '+'), ...groups]);
    }
    default:
      throw new Error(`the listed key ${key.toString()} has the type ${type}`);
  }
}

async function describeKey(redis: Redis, key: Buffer, alignExpiry: AlignExpiry): Promise<string> {
  const [type, expiryMs] = await Promise.all([redis.type(key), redis.pexpiretime(key)]);
  const value = JSON.stringify(await readValue(redis, type, key, alignExpiry));
  const summary =
    value.length > MAX_DESCRIPTION_LENGTH
      ? `${value.slice(0, 20)}… ${hash('sha1', value).slice(0, 12)}`
      : value;
  return `${type} ${summary}${expiryMs < 0 ? '' : ` until ${alignExpiry(expiryMs)}`}`;
}

async function describeBucket(redis: Redis, recorded: Content[string]): Promise<Content[string]> {
  const keys: Buffer[] = [];
  for await (const page of redis.scanBufferStream({ count: 1000 })) keys.push(...(page as Buffer[]));
  // The lock of an interrupted table migration ends with its lease.
  const described = keys
    .filter((key) => !key.includes('{lock:'))
    .sort((one, other) => one.compare(other))
    .map(
      async (key) =>
        [key.toString('latin1'), await describeKey(redis, key, alignExpiries(recorded, key))] as const,
    );
  return Object.fromEntries(await Promise.all(described));
}

/** Reads the buckets through the nodes at these addresses in turn. */
export async function readContent(
  addresses: readonly string[],
  buckets: readonly string[],
  recorded: Content = {},
): Promise<Content> {
  const content: Content = {};
  for (const [index, bucket] of buckets.entries())
    content[bucket] = await withRedis(addresses[index % addresses.length]!, bucket, (redis) =>
      describeBucket(redis, recorded[bucket] ?? {}),
    );
  return content;
}

/** Returns the ETag of each key, by its path `BUCKET/KEY`. */
export async function readVersions(http: string, paths: readonly string[]): Promise<Record<string, string>> {
  const versions = paths.map(async (path) => {
    const response = await fetch(`http://${http}/v1/kv/${path}`, { method: 'HEAD' });
    return [path, response.headers.get('etag') ?? `status ${response.status}`] as const;
  });
  return Object.fromEntries(await Promise.all(versions));
}
