/** The part `minimal`: SET beside `bench/minimal-server.ts`, which shows what Quoin's guarantee costs in Node.js at the least. */
import { join } from 'node:path';
import { buildNodeEnvironment, buildNodeFlags } from '../../src/cli/up/node-process.js';
import type { Part } from '../compare/part.js';
import { type Contender, type Load, measureInRounds, type Rates, tabulateRatios } from '../compare/rounds.js';
import { ROOT } from '../support/checkout.js';
import { formatNumber, sendInBatches, VALUE } from '../support/elements.js';
import { freeBasePort } from '../support/ports.js';
import { type RunningProcess, startProcess } from '../support/processes.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { CLIENTS, createCommandRunner, type FindPort, RANDOM } from '../types/commands.js';

const START_TIMEOUT_MS = 60_000;
const SERVER = join(ROOT, 'dist', 'bench', 'minimal-server.js');

/** Starts a leader and two followers, with the settings that Node.js has under `quoin up`. */
export async function startMinimalServers(): Promise<{
  readonly port: number;
  readonly followers: readonly RunningProcess[];
  readonly stop: () => Promise<void>;
}> {
  const port = await freeBasePort([0, 1]);
  const directory = temporaryDirectory('quoin-bench-minimal-');
  const environment = buildNodeEnvironment() as Record<string, string>;
  const start = (number: number): Promise<RunningProcess> =>
    startProcess(
      process.execPath,
      [...buildNodeFlags(), SERVER, String(number), String(port), directory.path],
      { environment },
    );
  const leader = await start(0);
  await leader.line((line) => line === `listening on ${port + 1}`, START_TIMEOUT_MS);
  const followers = await Promise.all([1, 2].map(start));
  await leader.line((line) => line === `listening on ${port}`, START_TIMEOUT_MS);
  const stop = async (): Promise<void> => {
    await Promise.all([leader, ...followers].map((server) => server.stop('SIGKILL')));
    await directory.remove();
  };
  return { port, followers, stop };
}

function createLoads(findPort: FindPort, keys: number): Load[] {
  const load = (name: string, clients: number): Load => ({
    name,
    run: createCommandRunner(findPort, { commands: [['SET', `key:${RANDOM}`, VALUE]], range: keys, clients }),
  });
  const prepare = async (): Promise<void> =>
    await sendInBatches(await findPort(), { count: keys, batchSize: 500 }, (number) => [
      ['SET', `key:${formatNumber(number)}`, VALUE],
    ]);
  return [{ ...load(`SET, ${CLIENTS} clients`, CLIENTS), prepare }, load('SET, 1 client', 1)];
}

export const minimal: Part<Rates> = {
  name: 'minimal',
  packages: () => ['redis-tools'],
  measure(run) {
    const { seconds, overwrittenKeys: keys } = run.options;
    const ours: Contender = {
      name: 'quoin',
      seconds,
      warmUpSeconds: 4 * seconds,
      start: async () => {
        const cluster = await QuoinCluster.start();
        return { loads: createLoads(() => cluster.findLeaderPort(), keys), stop: () => cluster.stop() };
      },
    };
    const yardstick: Contender = {
      name: 'minimal server',
      seconds,
      warmUpSeconds: 2 * seconds,
      start: async () => {
        const servers = await startMinimalServers();
        return { loads: createLoads(() => Promise.resolve(servers.port), keys), stop: () => servers.stop() };
      },
    };
    return measureInRounds(run, [ours, yardstick]);
  },
  tables: (rates) =>
    tabulateRatios(
      'Writes a second, beside the least that Node.js needs: medians',
      rates,
      'quoin',
      'minimal server',
    ),
};
