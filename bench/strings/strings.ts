/**
 * The part `strings`: SET and GET with 256 clients in two pairs of like guarantees. The bucket `default` is measured beside etcd, and
 * an eventual bucket with r = w = 1 beside Redis Cluster.
 */
import { THROUGHPUT_MEASURES } from '../compare/measures.js';
import type { Part } from '../compare/part.js';
import {
  type Contender,
  type Load,
  measureInRounds,
  type Rates,
  sizeRunsByRate,
  tabulateRatios,
} from '../compare/rounds.js';
import type { CompareOptions } from '../compare/types.js';
import { etcd } from '../systems/etcd.js';
import { eventualOne, quoinDefault } from '../systems/quoin.js';
import { redisCluster } from '../systems/redis.js';
import type { RunningSystem, System } from '../systems/system.js';

const WORKLOAD = THROUGHPUT_MEASURES[0].workload;
/** The first run of each operation also decides how etcd is loaded, so it must not be too short. */
const FIRST_REQUESTS = 10_000;

const PAIRS = [
  { guarantee: 'Linearizable', ours: quoinDefault, theirs: etcd },
  { guarantee: 'Eventual', ours: eventualOne, theirs: redisCluster },
] as const;

function createLoads(running: RunningSystem, keys: number): Load[] {
  const send = async (operation: 'set' | 'get', requests: number): Promise<number> => {
    const sample = await running.run({ ...WORKLOAD, operation, keys, requests });
    if (sample === undefined) throw new Error('the system does not support this workload');
    return sample.ratePerSecond;
  };
  return [
    {
      name: 'SET',
      prepare: async () => {
        await send('set', FIRST_REQUESTS);
        await send('set', keys);
      },
      run: sizeRunsByRate(FIRST_REQUESTS, (count) => send('set', count)),
    },
    { name: 'GET', run: sizeRunsByRate(FIRST_REQUESTS, (count) => send('get', count)) },
  ];
}

function createContender(options: CompareOptions, system: System, warmUpSeconds: number): Contender {
  return {
    name: system.name,
    seconds: options.seconds,
    warmUpSeconds,
    start: async () => {
      const running = await system.start(options.sync);
      return { loads: createLoads(running, options.overwrittenKeys), stop: () => running.stop() };
    },
  };
}

export const strings: Part<Rates> = {
  name: 'strings',
  systems: PAIRS.flatMap(({ ours, theirs }) => [ours.name, theirs.name]),
  async measure(run) {
    const { options } = run;
    const rates: Rates = {};
    for (const { ours, theirs } of PAIRS) {
      const contenders = [ours, theirs]
        .filter(({ name }) => options.systems.has(name))
        // Node.js needs about half a million requests until its compiled code settles.
        .map((system) => createContender(options, system, (system === ours ? 3 : 1) * options.seconds));
      Object.assign(rates, await measureInRounds(run, contenders));
    }
    return rates;
  },
  tables: (rates) =>
    PAIRS.flatMap(({ guarantee, ours, theirs }) =>
      tabulateRatios(
        `${guarantee}: requests a second by ${WORKLOAD.clients} clients, medians`,
        rates,
        ours.name,
        theirs.name,
      ),
    ),
};
