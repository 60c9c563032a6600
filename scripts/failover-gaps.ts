/**
 * Measures the longest gap that applications see when their own server fails, for Quoin and for Redis with Sentinels, and prints
 * the table of `docs/start/failover.md`. It needs a build, and the programs of `npm run test:tools`.
 */
import { parseArgs } from 'node:util';
import { machineLine } from '../bench/support/machine.js';
import { LIBRARIES } from '../test/support/failover/applications.js';
import { FailoverDrill, SERVER_FAULTS, type ServerFault } from '../test/support/failover/drill.js';
import { Site } from '../test/support/failover/site.js';
import { type FailoverStore, QUOIN_STORE, REDIS_STORE } from '../test/support/failover/stores.js';

const TIMEOUT_MS = 25_000;

interface Measurement {
  readonly runs: readonly { readonly fault: ServerFault; readonly gaps: ReadonlyMap<string, number> }[];
  readonly lostJobs: number;
}

async function measure(store: FailoverStore, rounds: number): Promise<Measurement> {
  const site = await Site.open();
  try {
    const drill = new FailoverDrill(site, store);
    await drill.start();
    const runs = [];
    for (let round = 0; round < rounds; round++)
      for (const fault of SERVER_FAULTS) {
        const gaps = await drill.run(fault, TIMEOUT_MS);
        console.error(`${store.name}, ${fault}: ${[...gaps.values()].map(formatGap).join(' ')}`);
        runs.push({ fault, gaps });
      }
    return { runs, lostJobs: (await drill.listLostJobs(TIMEOUT_MS)).length };
  } finally {
    await site.close();
  }
}

function formatGap(gapMs: number): string {
  return gapMs === Infinity ? 'stuck' : (gapMs / 1000).toFixed(1);
}

function printRows(store: FailoverStore, measurements: readonly Measurement[]): void {
  const runs = measurements.flatMap((measurement) => measurement.runs);
  for (const route of store.routes)
    for (const library of LIBRARIES) {
      const cells = SERVER_FAULTS.map((fault) =>
        Math.max(
          ...runs.filter((run) => run.fault === fault).map(({ gaps }) => gaps.get(`${library}/${route}`)!),
        ),
      );
      console.log(`| ${store.name}, ${route} | ${library} | ${cells.map(formatGap).join(' | ')} |`);
    }
}

const rounds = Number(parseArgs({ options: { rounds: { type: 'string', default: '3' } } }).values.rounds);
if (!Number.isInteger(rounds) || rounds < 1) throw new Error('--rounds takes a positive integer');

const quoin = await measure(QUOIN_STORE, rounds);
// A round of Redis takes minutes, most of which are its timeouts, so its rounds run side by side.
const redis = await Promise.all(Array.from({ length: rounds }, () => measure(REDIS_STORE, 1)));
console.log(
  `| set-up | client | ${SERVER_FAULTS.join(' | ')} |\n|---|---|${'---|'.repeat(SERVER_FAULTS.length)}`,
);
printRows(QUOIN_STORE, [quoin]);
printRows(REDIS_STORE, redis);
console.log(`
The figures are seconds, the longest of ${rounds} rounds. A stuck client did not work at another server within ${TIMEOUT_MS / 1000} s.
Quoin lost ${quoin.lostJobs} acknowledged jobs, and Redis ${redis.reduce((sum, { lostJobs }) => sum + lostJobs, 0)}.
Machine: ${machineLine()}.`);
