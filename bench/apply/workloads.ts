/** The operations that `bench/apply.ts` measures. Each is generated from its number, so all runs apply the same entries. */
import { createHash } from 'node:crypto';
import { mix32 } from '../../src/base/slots.js';
import { encodeCall } from '../../src/commands/internal/scripts/script-call.js';
import type { Command } from './replica.js';

export interface Workload {
  /** The number of operations in one round. */
  readonly count: number;
  /** Runs before the measurement, once for each operation. */
  readonly prepare?: (number: number) => Command;
  /** Returns the commands of one operation. They go into consecutive entries. */
  readonly generate: (number: number) => readonly Command[];
}

type Argument = string | number;

const VALUE = 'v'.repeat(64);
const KEY_COUNT = 100_000;
const NO_RIGHTS = Buffer.alloc(0);

const toBytes = (argument: Argument): Buffer => Buffer.from(String(argument), 'latin1');
const pickKey = (number: number): string => `key:${mix32(number) % KEY_COUNT}`;

function command(name: string, ...args: readonly Argument[]): Command {
  return { name, args: args.map(toBytes) };
}

function defineScript(text: string): (...args: readonly Argument[]) => Command {
  const hash = createHash('sha1').update(text).digest('hex');
  const script = { routingKey: toBytes('jobs'), hash, source: toBytes(text), keys: [], rights: NO_RIGHTS };
  return (...args) => ({ name: 'quoin.eval', args: encodeCall({ ...script, args: args.map(toBytes) }) });
}

// A job passes through the same types as in BullMQ: a hash, two lists, a lock, a sorted set and a stream of events.
const addJob = defineScript(`
  redis.call('INCR', 'jobs:id')
  redis.call('HSET', 'jobs:' .. ARGV[1], 'name', 'mail', 'data', ARGV[2], 'opts', '{}', 'timestamp', ARGV[1], 'delay', 0)
  redis.call('HGET', 'jobs:meta', 'paused')
  redis.call('LPUSH', 'jobs:wait', ARGV[1])
  redis.call('ZADD', 'jobs:marker', 0, '0')
  redis.call('XADD', 'jobs:events', 'MAXLEN', '~', 10000, '*', 'event', 'waiting', 'jobId', ARGV[1])`);
const takeJob = defineScript(`
  redis.call('ZRANGEBYSCORE', 'jobs:delayed', 0, ARGV[1], 'LIMIT', 0, 1000)
  local id = redis.call('RPOPLPUSH', 'jobs:wait', 'jobs:active')
  redis.call('SET', 'jobs:' .. id .. ':lock', 'worker', 'PX', 30000)
  redis.call('XADD', 'jobs:events', '*', 'event', 'active', 'jobId', id)
  redis.call('HSET', 'jobs:' .. id, 'processedOn', ARGV[1])
  redis.call('HINCRBY', 'jobs:' .. id, 'attempts', 1)
  return redis.call('HGETALL', 'jobs:' .. id)`);
const finishJob = defineScript(`
  redis.call('DEL', 'jobs:' .. ARGV[1] .. ':lock')
  redis.call('SREM', 'jobs:stalled', ARGV[1])
  redis.call('LREM', 'jobs:active', -1, ARGV[1])
  redis.call('DEL', 'jobs:' .. ARGV[1], 'jobs:' .. ARGV[1] .. ':logs')
  redis.call('XADD', 'jobs:events', '*', 'event', 'completed', 'jobId', ARGV[1])
  return redis.call('LLEN', 'jobs:wait')`);

export const WORKLOADS: Readonly<Record<string, Workload>> = {
  set: { count: 10_000, generate: (number) => [command('set', pickKey(number), VALUE)] },
  hset: { count: 10_000, generate: (number) => [command('hset', 'hash', pickKey(number), VALUE)] },
  rpush: { count: 10_000, generate: () => [command('rpush', 'list', VALUE)] },
  lpop: {
    count: 10_000,
    prepare: () => command('rpush', 'list', VALUE),
    generate: () => [command('lpop', 'list')],
  },
  zadd: { count: 5000, generate: (number) => [command('zadd', 'scores', mix32(~number), pickKey(number))] },
  xadd: { count: 10_000, generate: () => [command('xadd', 'stream', '*', 'field', VALUE)] },
  'new-hash': {
    count: 2500,
    generate: (number) => [
      command('hset', `user:${number}`, ...['a', 'b', 'c', 'd', 'e'].flatMap((field) => [field, VALUE])),
    ],
  },
  job: { count: 500, generate: (number) => [addJob(number, VALUE), takeJob(number), finishJob(number)] },
};
