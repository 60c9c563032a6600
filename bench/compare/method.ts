/**
 * The part `method` checks `totals.ts` on Quoin against itself. Two equal clusters must get equal rates, and short runs must not give
 * a higher rate than long runs, in which a cluster has the machine to itself and no pause for its checkpoints.
 */
import { CHECKPOINT_ENVIRONMENT, requestClusterCheckpoint } from '../support/checkpoint-request.js';
import { fillTo, formatNumber, VALUE } from '../support/elements.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { CLIENTS, measureDurableWrites } from '../valkey/durable-writes.js';
import type { Part, Run } from './part.js';
import { type Rates, tabulateRatios, warmUpLoads } from './rounds.js';
import { compareRates, type TalliedContender } from './totals.js';

async function startWriter(keys: number): ReturnType<TalliedContender['start']> {
  const cluster = await QuoinCluster.start({ environment: CHECKPOINT_ENVIRONMENT });
  const nextWrite = () => ['SET', `key:${formatNumber(Math.floor(Math.random() * keys))}`, VALUE];
  const load = {
    name: 'SET',
    prepare: async () => await fillTo(await cluster.findLeaderPort(), 'string', 'key', keys),
    run: async (seconds: number) =>
      await measureDurableWrites(
        { port: await cluster.findLeaderPort(), needsWaitAof: false, nextWrite },
        seconds,
      ),
  };
  return { loads: [load], checkpoint: () => requestClusterCheckpoint(cluster), stop: () => cluster.stop() };
}

async function measureLongRun(run: Run, contender: TalliedContender): Promise<number> {
  const { seconds, shortRuns } = run.options;
  const alone = await contender.start();
  try {
    await warmUpLoads(run, contender, alone.loads);
    await alone.checkpoint?.();
    const startedMs = performance.now();
    const { amount } = await alone.loads[0]!.run(Math.max(seconds, shortRuns.writeSeconds));
    await alone.checkpoint?.();
    return (1000 * amount) / (performance.now() - startedMs);
  } finally {
    await alone.stop();
  }
}

export const methodCheck: Part<Rates> = {
  name: 'method',
  packages: () => ['redis-tools'],
  async measure(run) {
    const { seconds, overwrittenKeys } = run.options;
    const first = { name: 'first', warmUpSeconds: 4 * seconds, start: () => startWriter(overwrittenKeys) };
    const before = await measureLongRun(run, first);
    const { rates } = await compareRates(run, [first, { ...first, name: 'second' }]);
    const control = {
      'short runs of another cluster': rates.second?.SET ?? [],
      'a long run before': [before],
      'a long run after': [await measureLongRun(run, first)],
    };
    const measured = Object.keys(control).map((row) => [row, rates.first?.SET ?? []] as const);
    return { 'short runs': Object.fromEntries(measured), control };
  },
  tables: (rates) =>
    tabulateRatios(`Quoin beside itself: SET a second by ${CLIENTS} clients`, rates, 'short runs', 'control'),
};
