/**
 * The part `types`: writes of each type, a rate limiter and BullMQ, beside Redis with two replicas. Quoin has three nodes and the bucket
 * `default`, whose keys live together. Clients connect to its leader, as they connect to the master of Redis.
 */
import type { Part } from '../compare/part.js';
import {
  type Contender,
  type Load,
  measureInRounds,
  sizeRunsByRate,
  tabulateRatios,
} from '../compare/rounds.js';
import type { CompareOptions } from '../compare/types.js';
import { type DataType, fillTo, VALUE } from '../support/elements.js';
import { loadLimiterScript } from '../support/limiter-script.js';
import { startReplicated } from '../systems/redis.js';
import { measureJobRate } from './bullmq.js';
import {
  type CheckpointedRates,
  describeTiming,
  hasCheckpointInEachLoad,
  startCheckpointing,
} from './checkpoints.js';
import {
  CLIENTS,
  createCommandRunner,
  FIRST_REQUESTS,
  type FindPort,
  RANDOM,
  sendCommands,
} from './commands.js';

/** The keys of the limiter expire during later loads, so there are few of them. */
const LIMITER_KEYS = 10_000;
/** Random keys from this range almost never repeat. redis-benchmark reads it as a 32-bit number. */
const NEW_KEYS = 2_000_000_000;
const FIVE_FIELDS = ['a', 'b', 'c', 'd', 'e'].flatMap((field) => [field, VALUE]);
const FIRST_JOBS = 200;

function createLoads(findPort: FindPort, keys: number): Load[] {
  const load = (name: string, range: number, ...args: string[]): Load => ({
    name,
    run: createCommandRunner(findPort, { commands: [args], range }),
  });
  const filled = (type: DataType, key: string, overwriting: Load): Load => ({
    ...overwriting,
    prepare: async () => await fillTo(await findPort(), type, key, keys),
  });
  const pop = sizeRunsByRate(FIRST_REQUESTS, async (count) => {
    const port = await findPort();
    // Each pop must find an element. RPUSH has usually left enough.
    await fillTo(port, 'list', 'queue', count);
    return await sendCommands(port, { commands: [['LPOP', 'queue']], range: 1 }, count);
  });
  const limit = sizeRunsByRate(FIRST_REQUESTS, async (count) => {
    const port = await findPort();
    const call = (await loadLimiterScript(port))(`limit:${RANDOM}`);
    return await sendCommands(port, { commands: [call], range: LIMITER_KEYS }, count);
  });
  const jobs = (name: string, workers: number): Load => ({
    name,
    run: sizeRunsByRate(FIRST_JOBS, async (count) => await measureJobRate(await findPort(), workers, count)),
  });
  return [
    filled('string', 'key', load('SET', keys, 'SET', `key:${RANDOM}`, VALUE)),
    filled('hash', 'fields', load('HSET', keys, 'HSET', 'fields', RANDOM, VALUE)),
    load('RPUSH', 1, 'RPUSH', 'queue', VALUE),
    { name: 'LPOP', run: pop },
    filled('sorted set', 'scores', load('ZADD', keys, 'ZADD', 'scores', RANDOM, RANDOM)),
    load('XADD', 1, 'XADD', 'events', '*', 'f', VALUE),
    load('new hashes of 5 fields', NEW_KEYS, 'HSET', `user:${RANDOM}`, ...FIVE_FIELDS),
    { name: 'rate limiter', run: limit },
    jobs('BullMQ, 50 workers', 50),
    jobs('BullMQ, 1 worker', 1),
  ];
}

function listContenders(options: CompareOptions): Contender[] {
  const { seconds, systems, overwrittenKeys } = options;
  const quoin: Contender = {
    name: 'quoin',
    seconds,
    warmUpSeconds: 4 * seconds,
    countsCheckpoints: hasCheckpointInEachLoad(options),
    start: async () => {
      const cluster = await startCheckpointing(options, 3);
      return {
        loads: createLoads(() => cluster.findLeaderPort(), overwrittenKeys),
        stop: () => cluster.stop(),
      };
    },
  };
  const redis: Contender = {
    name: 'redis-replicated',
    // Redis has no checkpoint to wait for, and compiles nothing.
    seconds: seconds / 2,
    warmUpSeconds: seconds,
    start: async () => {
      const servers = await startReplicated();
      const loads = createLoads(() => Promise.resolve(servers.port), overwrittenKeys);
      return { loads, stop: () => servers.stop() };
    },
  };
  return [...(systems.has('quoin') ? [quoin] : []), ...(systems.has('redis-replicated') ? [redis] : [])];
}

export const types: Part<CheckpointedRates> = {
  name: 'types',
  systems: ['quoin', 'redis-replicated'],
  async measure(run) {
    const { seconds, checkpointSeconds } = run.options;
    return { seconds, checkpointSeconds, rates: await measureInRounds(run, listContenders(run.options)) };
  },
  tables: (figures) =>
    tabulateRatios(
      `Commands a second by ${CLIENTS} clients, and jobs a second: medians (Quoin: ${describeTiming(figures)})`,
      figures.rates,
      'quoin',
      'redis-replicated',
    ),
};
