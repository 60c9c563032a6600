/**
 * The part `types`: writes that add and remove elements, a rate limiter and BullMQ, beside Redis with two replicas. Quoin has three nodes and the bucket
 * `default`, whose keys live together. Clients connect to its leader, as they connect to the master of Redis.
 */
import type { Part } from '../compare/part.js';
import { type Load, tabulateRatios } from '../compare/rounds.js';
import {
  type ComparedRates,
  compareRates,
  countRequests,
  type TalliedContender,
  type Tally,
} from '../compare/totals.js';
import type { CompareOptions } from '../compare/types.js';
import { CHECKPOINT_ENVIRONMENT, requestClusterCheckpoint } from '../support/checkpoint-request.js';
import { fillTo, VALUE } from '../support/elements.js';
import { loadLimiterScript } from '../support/limiter-script.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { startReplicated } from '../systems/redis.js';
import { measureJobRate } from './bullmq.js';
import { CLIENTS, FIRST_REQUESTS, type FindPort, RANDOM, sendCommands } from './commands.js';

/** The keys of the limiter expire during later loads, so there are few of them. */
const LIMITER_KEYS = 10_000;
/** Random keys from this range almost never repeat. redis-benchmark reads it as a 32-bit number. */
const NEW_KEYS = 2_000_000_000;
const FIVE_FIELDS = ['a', 'b', 'c', 'd', 'e'].flatMap((field) => [field, VALUE]);
const FIRST_JOBS = 50;
/** A new worker first sends the text of its scripts, which would take much of a short run. */
const UNTIMED_JOBS_PER_WORKER = 2;

function createLoads(findPort: FindPort): Load<Tally>[] {
  const load = (name: string, range: number, ...args: string[]): Load<Tally> => ({
    name,
    run: countRequests(
      FIRST_REQUESTS,
      async (count) => await sendCommands(await findPort(), { commands: [args], range }, count),
    ),
  });
  const pop = countRequests(FIRST_REQUESTS, async (count) => {
    const port = await findPort();
    // Each pop must find an element. RPUSH has usually left enough.
    await fillTo(port, 'list', 'queue', count);
    return await sendCommands(port, { commands: [['LPOP', 'queue']], range: 1 }, count);
  });
  const limit = countRequests(FIRST_REQUESTS, async (count) => {
    const port = await findPort();
    const call = (await loadLimiterScript(port))(`limit:${RANDOM}`);
    return await sendCommands(port, { commands: [call], range: LIMITER_KEYS }, count);
  });
  const jobs = (name: string, workers: number): Load<Tally> => ({
    name,
    run: countRequests(
      FIRST_JOBS,
      async (count) =>
        await measureJobRate(await findPort(), workers, count, workers * UNTIMED_JOBS_PER_WORKER),
    ),
  });
  return [
    load('RPUSH', 1, 'RPUSH', 'queue', VALUE),
    { name: 'LPOP', run: pop },
    load('XADD', 1, 'XADD', 'events', '*', 'f', VALUE),
    load('new hashes of 5 fields', NEW_KEYS, 'HSET', `user:${RANDOM}`, ...FIVE_FIELDS),
    { name: 'rate limiter', run: limit },
    jobs('BullMQ, 50 workers', 50),
    jobs('BullMQ, 1 worker', 1),
  ];
}

function listContenders(options: CompareOptions): TalliedContender[] {
  const { seconds, systems, sync } = options;
  const quoin: TalliedContender = {
    name: 'quoin',
    warmUpSeconds: 8 * seconds,
    start: async () => {
      const cluster = await QuoinCluster.start({
        args: ['--set', `storage.sync=${sync}`],
        environment: CHECKPOINT_ENVIRONMENT,
      });
      return {
        loads: createLoads(() => cluster.findLeaderPort()),
        checkpoint: () => requestClusterCheckpoint(cluster),
        stop: () => cluster.stop(),
      };
    },
  };
  const redis: TalliedContender = {
    name: 'redis-replicated',
    warmUpSeconds: seconds,
    start: async () => {
      const servers = await startReplicated();
      const loads = createLoads(() => Promise.resolve(servers.port));
      return { loads, stop: () => servers.stop() };
    },
  };
  return [...(systems.has('quoin') ? [quoin] : []), ...(systems.has('redis-replicated') ? [redis] : [])];
}

export const types: Part<ComparedRates> = {
  name: 'types',
  peers: ['Redis', 'BullMQ'],
  systems: ['quoin', 'redis-replicated'],
  measure: (run) => compareRates(run, listContenders(run.options)),
  tables: (figures) =>
    tabulateRatios(
      `Commands a second by ${CLIENTS} clients, and jobs a second: ${figures.method}`,
      figures.rates,
      'quoin',
      'redis-replicated',
      figures.cpuMicros,
    ),
};
