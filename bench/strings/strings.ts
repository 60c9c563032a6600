/**
 * The part `strings`: SET and GET with 256 clients in two pairs of like guarantees. The bucket `default` is measured beside etcd, and
 * an eventual bucket with r = w = 1 beside Redis Cluster.
 */
import { computeSlot } from '../../src/base/slots.js';
import { THROUGHPUT_MEASURES } from '../compare/measures.js';
import type { Part, Run } from '../compare/part.js';
import { type Load, tabulateRatios } from '../compare/rounds.js';
import { type ComparedRates, compareRates, countRequests, type Tally } from '../compare/totals.js';
import type { CompareOptions } from '../compare/types.js';
import { fetchRoutedTargets } from '../load/routes.js';
import { CHECKPOINT_ENVIRONMENT, requestClusterCheckpoint } from '../support/checkpoint-request.js';
import { VALUE } from '../support/elements.js';
import { etcd } from '../systems/etcd.js';
import { eventualOne, quoinDefault, startEventual } from '../systems/quoin.js';
import { redisCluster, startRedisCluster } from '../systems/redis.js';
import type { RunningSystem, System } from '../systems/system.js';
import { FIRST_REQUESTS, RANDOM, sendCommands } from '../types/commands.js';

const WORKLOAD = THROUGHPUT_MEASURES[0].workload;
/** The first run of each operation decides how etcd is loaded. It has requests for this share of the keys. */
const TRIAL_SHARE = 0.05;

type Operation = 'set' | 'get';

interface Store extends Omit<RunningSystem, 'run'> {
  /** Returns the requests a second. */
  send(operation: Operation, requests: number): Promise<number>;
}

async function startLinearizable(
  system: System,
  { sync, overwrittenKeys: keys }: CompareOptions,
): Promise<Store> {
  const running = await system.start(sync);
  return {
    async send(operation, requests) {
      const sample = await running.run({ ...WORKLOAD, operation, keys, requests });
      if (sample === undefined) throw new Error('the system does not support this workload');
      return sample.ratePerSecond;
    },
    checkpoint: running.checkpoint,
    stop: () => running.stop(),
  };
}

/**
 * Each node gets a redis-benchmark of its own, with keys of one of its slots. In cluster mode that program notices its end only every
 * quarter of a second, which is too coarse for a short run.
 */
async function startRouted(system: System, { sync, overwrittenKeys: keys }: CompareOptions): Promise<Store> {
  const cluster = await (system === redisCluster
    ? startRedisCluster()
    : startEventual(1, sync, { environment: CHECKPOINT_ENVIRONMENT }));
  const seed = { host: '127.0.0.1', port: 'port' in cluster ? cluster.port : cluster.basePort };
  return {
    async send(operation, requests) {
      const targets = await fetchRoutedTargets(seed, 'leaders');
      const divide = (count: number): number => Math.round(count / targets.length);
      const rates = targets.map(({ port, slots }) => {
        let tag = 0;
        while (slots?.[computeSlot(Buffer.from(String(tag)))] === 0) tag++;
        const key = `key:{${tag}}:${RANDOM}`;
        const commands = [operation === 'set' ? ['SET', key, VALUE] : ['GET', key]];
        return sendCommands(
          port,
          { commands, range: divide(keys), clients: divide(WORKLOAD.clients) },
          divide(requests),
        );
      });
      return targets.length * Math.min(...(await Promise.all(rates)));
    },
    checkpoint: 'port' in cluster ? undefined : () => requestClusterCheckpoint(cluster),
    stop: () => cluster.stop(),
  };
}

const PAIRS = [
  { guarantee: 'Linearizable', ours: quoinDefault, theirs: etcd, start: startLinearizable },
  { guarantee: 'Eventual', ours: eventualOne, theirs: redisCluster, start: startRouted },
] as const;

function createLoads(store: Store, keys: number): Load<Tally>[] {
  return (['set', 'get'] as const).map((operation) => ({
    name: operation.toUpperCase(),
    isReadOnly: operation === 'get',
    prepare: async () => {
      await store.send(operation, Math.ceil(keys * TRIAL_SHARE));
      if (operation === 'set') await store.send(operation, keys);
    },
    run: countRequests(FIRST_REQUESTS, (count) => store.send(operation, count)),
  }));
}

function comparePair(run: Run, { ours, theirs, start }: (typeof PAIRS)[number]): Promise<ComparedRates> {
  const { options } = run;
  const contenders = [ours, theirs]
    .filter(({ name }) => options.systems.has(name))
    .map((system) => ({
      name: system.name,
      // Only Node.js has code to compile.
      warmUpSeconds: (system === ours ? 3 : 0.5) * options.seconds,
      start: async () => {
        const store = await start(system, options);
        return {
          loads: createLoads(store, options.overwrittenKeys),
          checkpoint: store.checkpoint,
          stop: () => store.stop(),
        };
      },
    }));
  return compareRates(run, contenders);
}

export const strings: Part<ComparedRates> = {
  name: 'strings',
  peers: ['etcd', 'Redis'],
  systems: PAIRS.flatMap(({ ours, theirs }) => [ours.name, theirs.name]),
  async measure(run) {
    const { method, rates, cpuMicros } = await comparePair(run, PAIRS[0]);
    const eventual = await comparePair(run, PAIRS[1]);
    return {
      method,
      rates: { ...rates, ...eventual.rates },
      cpuMicros: { ...cpuMicros, ...eventual.cpuMicros },
    };
  },
  tables: ({ method, rates, cpuMicros }) =>
    PAIRS.flatMap(({ guarantee, ours, theirs }) =>
      tabulateRatios(
        `${guarantee} requests a second by ${WORKLOAD.clients} clients: ${method}`,
        rates,
        ours.name,
        theirs.name,
        cpuMicros,
      ),
    ),
};
