/** Writes at a fixed rate across checkpoints. A round lasts one interval between checkpoints, so it has all phases of one. */
import type { Contender, Load } from '../compare/rounds.js';
import { runLoad } from '../load/generator.js';
import type { Latencies } from '../load/statistics.js';
import { formatNumber, sendInBatches, VALUE } from '../support/elements.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { CLIENTS } from '../types/commands.js';
import type { Build } from './builds.js';

export const SETS_PER_SECOND = 1000;
/** The checkpoint of the filled keys begins within one interval, and is spread over half of one. */
const LEAD_IN_INTERVALS = 1.5;

export interface TailSample {
  readonly latencyMs: Latencies;
  readonly errors: number;
}

function createSteadyLoad(cluster: QuoinCluster, keys: number, intervalSeconds: number): Load<TailSample> {
  let seed = 0;
  const run = async (seconds: number): Promise<TailSample> => {
    const { latencyMs, errors } = await runLoad({
      targets: [{ host: '127.0.0.1', port: await cluster.findLeaderPort() }],
      ...{ bucket: undefined, clients: CLIENTS, pipeline: 1, keys, valueBytes: VALUE.length, readRatio: 0 },
      ...{
        ratePerSecond: SETS_PER_SECOND,
        requests: Math.ceil(seconds * SETS_PER_SECOND),
        seed: ++seed,
        json: false,
      },
    });
    return { latencyMs, errors };
  };
  return {
    name: 'SET',
    run,
    prepare: async () => {
      // Only new keys change the order of keys, which a checkpoint must store too. So every second key is missing at first.
      await sendInBatches(await cluster.findLeaderPort(), { count: keys / 2, batchSize: 1000 }, (number) => [
        ['SET', `key:${formatNumber(2 * number)}`, VALUE],
      ]);
      await run(LEAD_IN_INTERVALS * intervalSeconds);
    },
  };
}

export function createSteadyWriter(
  { name, script }: Build,
  keys: number,
  intervalSeconds: number,
): Contender<TailSample> {
  return {
    name,
    seconds: intervalSeconds,
    warmUpSeconds: 0,
    start: async () => {
      const cluster = await QuoinCluster.start({
        script,
        args: ['--set', `storage.checkpointInterval=${intervalSeconds}s`],
      });
      return { loads: [createSteadyLoad(cluster, keys, intervalSeconds)], stop: () => cluster.stop() };
    },
  };
}
