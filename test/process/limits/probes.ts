/** For most limits of `docs/reference/limits.md`: a request of a given size, or a setting. `load-probes.ts` has the others. */

import { createHash } from 'node:crypto';
import { expect } from 'vitest';
import { digestPassword, hashPassword } from '../../../src/api/auth/passwords.js';
import type { LimitName } from '../../../src/base/limits.js';
import type { RespValue } from '../../../src/client/transport/resp-reader.js';
import { FIRST_BUILT_IN_ID } from '../../../src/keyspace/types.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import type { ProbedNode, Words } from './probed-node.js';

interface Probe {
  /** Is called with the limit, and then with one more. */
  attempt(node: ProbedNode, size: number): Promise<unknown>;
  readonly error: RegExp;
  /** The node would handle 100 MiB or a million arguments, so only a campaign makes the first attempt. */
  readonly isLarge?: true;
  /** Checks after the restart that the first attempt is stored and the second is not. */
  verify?(node: ProbedNode, limit: number): Promise<void>;
}

export type ByLimit<Value> = Readonly<Partial<Record<LimitName, Value>>>;

const passwordHash = await hashPassword(digestPassword('secret'));
export const MIB = 2 ** 20;
export const filled = (length: number): Buffer => Buffer.alloc(length, 'x');
export const times = <Item>(length: number, make: (index: number) => Item): Item[] =>
  Array.from({ length }, (_, index) => make(index));
const sha1 = (source: string): string => createHash('sha1').update(source).digest('hex');

const MEMBERS = 1_000_000;

/** A command's deadline runs while the scripts before it are compiled. */
const SCRIPTS_PER_PIPELINE = 32;

const buildScript = (result: number): string => `redis.call('INCR', KEYS[1]) return ${result}`;

async function loadScripts(node: ProbedNode, sources: readonly string[]): Promise<void> {
  await node.send(['SCRIPT', 'FLUSH']);
  // A write makes its script known too, and many of them share one log entry.
  const commands = sources.map((source) => ['EVAL', source, '1', 'scripts']);
  for (let at = 0; at < commands.length; at += SCRIPTS_PER_PIPELINE)
    await node.send(...commands.slice(at, at + SCRIPTS_PER_PIPELINE));
  const known = await node.send(['SCRIPT', 'EXISTS', ...sources.map(sha1)]);
  if ((known as number[]).includes(0)) throw new Error('a script is forgotten');
}

const LOCKS_AT_ONCE = 50;

const enqueue = (node: ProbedNode, lock: number): Promise<unknown> =>
  node.http(`/v1/locks/default?key=${lock}&ttl=1h`, {});

/** Lists the buckets that count against the limit. */
async function listBuckets(node: ProbedNode): Promise<string[]> {
  const { buckets } = (await node.http('/v1/buckets')) as { buckets: { id: number; name: string }[] };
  return buckets.filter(({ id }) => id < FIRST_BUILT_IN_ID).map(({ name }) => name);
}

/**
 * The node begins with most of its users and buckets, because a thousand changes of the map take long. A bucket whose keys live
 * together has the most tables: keys, elements, and the order of each.
 */
export const NEARLY_FULL = {
  buckets: times(IS_CAMPAIGN ? 1015 : 1, (number) => ({ name: `bucket-${number}`, keys: 'together' })),
  security: {
    users: [
      { name: 'default', rules: '~* &* +@all' },
      ...times(1020, (number) => ({ name: `user-${number}`, passwordHash })),
    ],
  },
};

const countUsers = async (node: ProbedNode): Promise<number> =>
  ((await node.send(['ACL', 'USERS'])) as RespValue[]).length;

/** The probes run in this order on one node, and later ones use the keys of earlier ones. */
export const PROBES: ByLimit<Probe> = {
  maxKeyBytes: {
    attempt: (node, size) =>
      node.send(
        ['SET', filled(size), 'v'],
        ['HSET', 'fields', filled(size), 'v'],
        ['SADD', 'set', filled(size)],
        ['ZADD', 'scores', '1', filled(size)],
      ),
    error: /KEY_TOO_LARGE|65536/,
    async verify(node, limit) {
      const reads = [
        ['STRLEN', filled(limit)],
        ['HSTRLEN', 'fields', filled(limit)],
        ['HLEN', 'fields'],
        ['SCARD', 'set'],
        ['ZCOUNT', 'scores', '1', '1'],
      ];
      for (const read of reads) expect(await node.send(read)).toBe(1);
    },
  },
  maxValueBytes: {
    isLarge: true,
    attempt: (node, size) => node.send(['SET', 'value', filled(size)]),
    error: /over the limit of 134217728/,
    async verify(node, limit) {
      expect(filled(limit).equals((await node.send(['GET', 'value'])) as Buffer)).toBe(true);
    },
  },
  maxRequestBytes: {
    isLarge: true,
    attempt: (node, size) =>
      node.send(['MSET', 'a', filled(100 * MIB), 'b', filled(size - 100 * MIB - 'MSETab'.length)]),
    error: /request is over the limit/,
    async verify(node, limit) {
      expect(await node.send(['STRLEN', 'b'])).toBe(limit - 100 * MIB - 'MSETab'.length);
    },
  },
  maxArguments: {
    isLarge: true,
    attempt: (node, size) =>
      node.send(['SADD', 'members', ...times(size - 2, (index) => `m${index % MEMBERS}`)]),
    error: /invalid multibulk length/,
    verify: async (node) => expect(await node.send(['SCARD', 'members'])).toBe(MEMBERS),
  },
  maxTransactionCommands: {
    attempt: (node, size) => node.send(['MULTI'], ...times(size, () => ['INCR', 'counter']), ['EXEC']),
    error: /a transaction holds at most/,
    verify: async (node, limit) => expect(Number(await node.send(['GET', 'counter']))).toBe(limit),
  },
  maxCommandElements: {
    async attempt(node, size) {
      // An intersection counts its smallest set once for each key. One more than the limit is a multiple of 141.
      const members = size % 141 === 0 ? 141 : 5000;
      const key = `set of ${members}`;
      await node.send(['SADD', key, ...times(members, (index) => `m${index}`)]);
      const keys = times(size / members, () => key);
      // Outside of a campaign it ends at its first member.
      await node.send(['SINTERCARD', `${keys.length}`, ...keys, 'LIMIT', IS_CAMPAIGN ? '0' : '1']);
    },
    error: /about 5000001 elements/,
  },
  maxCombinedBytes: {
    isLarge: true,
    attempt: (node, size) =>
      node.send(
        ['SET', 'mib', filled(MIB)],
        ['SET', 'rest', filled(size % MIB)],
        ['BITOP', 'OR', 'combined', 'rest', ...times(Math.floor(size / MIB), () => 'mib')],
      ),
    error: /values to combine are larger/,
    verify: async (node) => expect(await node.send(['STRLEN', 'combined'])).toBe(MIB),
  },
  maxComparedPairs: {
    attempt(node, size) {
      // One more than the limit is a multiple of three.
      const rows = size % 3 === 0 ? 3 : 2048;
      return node.send(
        ['MSET', 'left', filled(rows - 1), 'right', filled(size / rows - 1)],
        ['LCS', 'left', 'right'],
      );
    },
    error: /LCS/,
  },
  maxScriptBytes: {
    attempt: (node, size) => node.send(['EVAL', "return redis.call('INCR', 'runs')".padEnd(size), '0']),
    error: /a script has at most/,
    verify: async (node) => expect(Number(await node.send(['GET', 'runs']))).toBe(1),
  },
  maxLoadedChunkBytes: {
    attempt: (node, size) =>
      node.send(['EVAL', 'return assert(loadstring(ARGV[1]))()', '0', 'return 1'.padEnd(size)]),
    error: /chunk is too long/,
  },
  maxScriptStringBytes: {
    isLarge: true,
    attempt: (node, size) => node.send(['EVAL', `return #string.rep('x', ${size})`, '0']),
    error: /memory/,
  },
  maxEffectsBytes: {
    isLarge: true,
    attempt(node, size) {
      // The limit includes keys and headers, so the values of the first attempt stay 64 KiB below it.
      const eachBytes = size % MIB === 0 ? (size - 65_536) / 256 : Math.ceil(size / 256);
      const script = "for i = 1, 256 do redis.call('SET', 'effect' .. i, ARGV[1]) end";
      return node.send(['EVAL', script, '0', filled(eachBytes)]);
    },
    error: /writes more than/,
    verify: async (node, limit) =>
      expect(await node.send(['STRLEN', 'effect1'])).toBe((limit - 65_536) / 256),
  },
  maxKnownScriptBytes: {
    attempt: (node, size) =>
      loadScripts(
        node,
        times(16, (index) => buildScript(index).padEnd(Math.floor((size + index) / 16))),
      ),
    error: /forgotten/,
  },
  maxKnownScripts: {
    attempt: (node, size) => loadScripts(node, times(size, buildScript)),
    error: /forgotten/,
    verify: async (node, limit) =>
      expect(await node.send(['EVALSHA', sha1(buildScript(limit)), '1', 'scripts'])).toBe(limit),
  },
  maxPostedOperations: {
    attempt: (node, size) =>
      node.http(
        '/v1/kv/default',
        times(size, (index) => ({ op: 'put', key: `posted:${index}`, value: `${size}` })),
      ),
    error: /at most 10000 operations/,
    verify: async (node, limit) =>
      expect(Number(await node.send(['GET', `posted:${limit - 1}`]))).toBe(limit),
  },
  maxListedKeys: {
    attempt: (node, size) => node.http(`/v1/entries/default?prefix=posted&limit=${size}`),
    error: /limit.*10000/,
  },
  maxDescribedKeys: {
    attempt: (node, size) =>
      node.http(
        '/v1/describe/default',
        times(size, (index) => `posted:${index}`),
      ),
    error: /describes at most/,
  },
  maxListedElements: {
    attempt: (node, size) => node.http(`/v1/elements/default?key=set%20of%205000&type=set&limit=${size}`),
    error: /limit.*200/,
  },
  maxPostedReplyBytes: {
    isLarge: true,
    async attempt(node, size) {
      await node.send(['HSET', 'reply', 'mib', filled(MIB), 'rest', filled(size % MIB)]);
      await node.http('/v1/commands/default', [
        'HMGET',
        'reply',
        'rest',
        ...times(Math.floor(size / MIB), () => 'mib'),
      ]);
    },
    error: /the reply has more than/,
  },
  maxConsoleCommands: {
    attempt: (node, size) =>
      node.http(
        '/v1/console/default',
        times(size, () => ['PING']),
      ),
    error: /at most 100 commands/,
  },
  maxConsoleRequestBytes: {
    attempt: (node, size) =>
      node.http('/v1/console/default', [['ECHO', 'x'.repeat(size - '[["ECHO",""]]'.length)]]),
    error: /TOO_LARGE/,
  },
  maxLockQueue: {
    async attempt(node, size) {
      for (let count = 0; count < size; count += LOCKS_AT_ONCE)
        await Promise.all(times(Math.min(LOCKS_AT_ONCE, size - count), () => enqueue(node, size)));
    },
    error: /OVERLOADED/,
    verify: async (node, limit) => await expect(enqueue(node, limit)).rejects.toThrow(/OVERLOADED/),
  },
  maxBucketNameBytes: {
    attempt: (node, size) => node.http('/v1/buckets', { name: 'n'.repeat(size) }),
    error: /64/,
    verify: async (node, limit) => expect(await listBuckets(node)).toContain('n'.repeat(limit)),
  },
  maxUsers: {
    attempt: async (node, size) => {
      for (let count = await countUsers(node); count < size; count++)
        await node.send(['ACL', 'SETUSER', `user${count}`]);
    },
    error: /1024 users already/,
    verify: async (node, limit) => expect(await countUsers(node)).toBe(limit),
  },
  maxBuckets: {
    async attempt(node, size) {
      for (let count = (await listBuckets(node)).length; count < size; count++)
        await node.http('/v1/buckets', { name: `bucket${count}`, keys: 'together' });
      const names = (await listBuckets(node)).filter((name) => name !== 'quorum');
      await node.send(
        ...names.flatMap((name) => [
          ['SELECT', name],
          ['XADD', 'stream', '1-1', 'bucket', name],
        ]),
      );
    },
    error: /1024 buckets already/,
    async verify(node, limit) {
      const names = await listBuckets(node);
      expect(names).toHaveLength(limit);
      for (const name of names.filter((one) => one !== 'quorum'))
        expect(String(await node.send(['SELECT', name], ['XRANGE', 'stream', '-', '+']))).toBe(
          `1-1,bucket,${name}`,
        );
    },
  },
};

/** Returns a request of this size, which is sent without a login to a node that requires one. */
export const BEFORE_LOGIN: ByLimit<(size: number) => Words> = {
  maxUnauthenticatedArguments: (size) => ['DEL', ...times(size - 1, () => 'key')],
  maxUnauthenticatedBytes: (size) => ['GET', filled(size)],
};

/** `#` stands for the size. */
export const SETTINGS: ByLimit<string> = {
  maxScriptTimeoutMs: 'limits.scriptTimeout=#ms',
  maxDatabases: 'cluster.databases=#',
  maxReplicas: 'cluster.replicas=#',
  maxNodeWeight: 'node.weight=#',
  maxVirtualNodes: 'node.virtualNodes=#',
};
