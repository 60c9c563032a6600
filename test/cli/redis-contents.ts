/** Fills a Redis with keys of all kinds, and reads a server through ordinary commands, independently of how imports compare. */
import { expect } from 'vitest';
import { type RespClient, RespError, RespSimple, type RespValue } from '../support/resp-client.js';

export const YEAR_2100_MS = 4_102_444_800_000;

export type Plain = null | number | string | Plain[];

function toPlain(reply: RespValue): Plain {
  if (reply instanceof RespError) return expect.fail(reply.text);
  if (reply instanceof RespSimple) return reply.text;
  if (Buffer.isBuffer(reply)) return reply.toString('latin1');
  if (typeof reply === 'bigint') return String(reply);
  return reply === null || typeof reply === 'number' ? reply : reply.map(toPlain);
}

/** Runs a command whose words are separated by spaces. An error reply fails the test. */
export async function call(client: RespClient, command: string, ...rest: string[]): Promise<Plain> {
  return toPlain(await client.call(...command.split(' '), ...rest));
}

export async function callAll(client: RespClient, ...commands: string[]): Promise<void> {
  await Promise.all(commands.map((command) => call(client, command)));
}

const asList = (reply: Plain | undefined): Plain[] => (Array.isArray(reply) ? reply : []);

function toPairs(reply: Plain | undefined): [string, Plain][] {
  const items = asList(reply);
  return items.flatMap((item, at): [string, Plain][] =>
    at % 2 === 0 ? [[String(item), items[at + 1]!]] : [],
  );
}

async function readStream(client: RespClient, key: string): Promise<unknown> {
  const stream = Object.fromEntries(toPairs(await call(client, 'XINFO STREAM', key, 'FULL', 'COUNT', '0')));
  const groups = asList(stream.groups).map((reply) => {
    const group = Object.fromEntries(toPairs(reply));
    const pending = asList(group.pending).map((entry) => asList(entry).toSpliced(2, 1));
    return [group.name, group['last-delivered-id'], pending];
  });
  return [
    stream.entries,
    stream['last-generated-id'],
    stream['max-deleted-entry-id'],
    stream['entries-added'],
    groups,
  ];
}

async function readValue(client: RespClient, key: string): Promise<unknown> {
  const type = await call(client, 'TYPE', key);
  if (type === 'string') return await call(client, 'GET', key);
  if (type === 'list') return await call(client, 'LRANGE', key, '0', '-1');
  if (type === 'set') return asList(await call(client, 'SMEMBERS', key)).sort();
  if (type === 'hash') return toPairs(await call(client, 'HGETALL', key)).sort();
  if (type === 'stream') return await readStream(client, key);
  return toPairs(await call(client, 'ZRANGE', key, '0', '-1', 'WITHSCORES')).map(([member, score]) => [
    member,
    Number(String(score).replace('inf', 'Infinity')).toString(),
  ]);
}

/** Returns the expiry and the value of each key of these databases, as text. It leaves database 0 selected. */
export async function readContents(
  client: RespClient,
  databases: readonly number[] = [0],
): Promise<Record<string, string>> {
  const contents: Record<string, string> = {};
  for (const database of databases) {
    await call(client, `SELECT ${database}`);
    const keys = asList(await call(client, 'KEYS *')).map(String);
    const read = async (key: string): Promise<void> => {
      contents[`${database}:${key}`] = JSON.stringify([
        await call(client, 'PEXPIRETIME', key),
        await readValue(client, key),
      ]);
    };
    await Promise.all(keys.map(read));
  }
  await call(client, 'SELECT 0');
  return contents;
}

/** Each collection is too large for one chunk. The values are digests, so that compression does not make them small. */
const LARGE_COLLECTIONS = `
  for i = 1, 1100 do
    local text = redis.sha1hex(i) .. redis.sha1hex(-i) .. redis.sha1hex(i + 0.5) .. redis.sha1hex(i + 0.25)
    redis.call('RPUSH', 'large:list', text)
    redis.call('SADD', 'large:set', text)
    redis.call('HSET', 'large:hash', i, text)
    redis.call('ZADD', 'large:zset', i / 7, text)
    redis.call('XADD', 'large:stream', i .. '-1', 'text', text)
  end`;

/** Fills the databases 0 and 7. */
export async function fillRedis(client: RespClient): Promise<void> {
  await call(client, 'EVAL', LARGE_COLLECTIONS, '0');
  for (const stream of ['stream', 'large:stream'])
    await callAll(
      client,
      ...[1, 2, 3].map((sequence) => `XADD ${stream} 9000-${sequence} field ${sequence}`),
      `XGROUP CREATE ${stream} group 9000-0`,
      `XREADGROUP GROUP group ada COUNT 1 STREAMS ${stream} >`,
      `XREADGROUP GROUP group bob STREAMS ${stream} >`,
      // The entry stays pending.
      `XDEL ${stream} 9000-3`,
    );
  await callAll(
    client,
    'SET number -70000',
    `SET compressed ${'abc'.repeat(1000)} PXAT ${YEAR_2100_MS}`,
    'SET \xff\x00\r\n \x00\xfe',
    'SET  empty-name',
    'RPUSH list a 1 -5000 b',
    'SADD integers 1 2 5000000000',
    'SADD set a b',
    'HSET hash a 1 b text',
    'ZADD zset -inf low 0.1 middle inf high',
    'XGROUP CREATE empty-stream group $ MKSTREAM',
    'PFADD visitors a b c',
    ...['list', 'large:list', 'large:stream'].map((key) => `PEXPIREAT ${key} ${YEAR_2100_MS}`),
    'SELECT 7',
    'SET seven 7',
    'SELECT 0',
  );
}
