/**
 * `quoin cluster add`: adds nodes to the local cluster that a `quoin up` runs. The process of `quoin up` starts them, and
 * supervises them like the others.
 */
import { readFileSync, statSync } from 'node:fs';
import type { Command } from 'commander';
import { counted } from '../../../api/status/progress.js';
import { QuoinError } from '../../../base/errors.js';
import { integerOption } from '../../connection.js';
import { type CliContext, type CliIo, printJson, printLine } from '../../io.js';
import { addToLayout, type NodeLayout, readLocalLayout } from '../../up/layout.js';
import { findLoggedError } from '../../up/node-process.js';
import { checkFree } from '../../up/ports.js';
import { isServing } from '../../up/probe.js';
import { startProgress } from '../../up/progress.js';
import { checkSupervisor } from '../../up/state.js';

const POLL_MS = 100;
const PROBE_TIMEOUT_MS = 2000;
const READY_TIMEOUT_MS = 120_000;

interface AddOptions {
  readonly dir: string;
  readonly count: number;
  readonly spare?: boolean;
  readonly log?: boolean;
  readonly json?: boolean;
}

/** Returns the fatal error in the node's log, if there is one. */
function findLoggedFailure({ id, logPath }: NodeLayout): QuoinError | undefined {
  if (statSync(logPath, { throwIfNoEntry: false }) === undefined) return undefined;
  const error = findLoggedError(readFileSync(logPath, 'utf8').split('\n'));
  return (
    error && new QuoinError(error.code, `node ${id}: ${error.message}`, { remedy: `Its log is ${logPath}.` })
  );
}

async function waitUntilServing(
  dir: string,
  added: readonly NodeLayout[],
  io: CliIo,
  quiet: boolean,
): Promise<void> {
  const progress = startProgress(io, quiet);
  const deadline = performance.now() + READY_TIMEOUT_MS;
  try {
    for (let waiting = added; waiting.length > 0;) {
      const ids = waiting.map(({ id }) => id).join(', ');
      progress.update(`starting ${ids}`);
      const outcomes = await Promise.all(waiting.map((node) => isServing(node, PROBE_TIMEOUT_MS)));
      waiting = waiting.filter((_, index) => outcomes[index] !== true);
      for (const node of waiting) {
        const failure = findLoggedFailure(node);
        if (failure !== undefined) throw failure;
      }
      checkSupervisor(dir);
      if (performance.now() > deadline)
        throw new QuoinError('TIMEOUT', `${ids} did not become ready within ${READY_TIMEOUT_MS / 1000} s`, {
          remedy: '`quoin logs` shows what they wait for.',
        });
      if (waiting.length > 0) await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  } finally {
    progress.end();
  }
}

export function addAddCommand(cluster: Command, { io }: CliContext): void {
  cluster
    .command('add')
    .description('add nodes to the local cluster that quoin up runs')
    .option('--dir <dir>', 'directory of the cluster', '.quoin')
    .option('--count <count>', 'number of nodes to add', integerOption(1, 32), 1)
    .option('--spare', 'add spares, which store nothing until they replace a node (quoin cluster replace)')
    .option('--log', 'add log-only nodes, which hold no data (role log)')
    .option('--json', 'print a JSON object when they serve')
    .addHelpText(
      'after',
      '\nOn other machines `quoin start --join` adds a node.\n\nExamples:\n  $ quoin cluster add\n  $ quoin cluster add --count 2\n  $ quoin cluster add --log\n  $ quoin cluster add --spare --dir /tmp/five',
    )
    .action(async ({ dir: path, count, spare = false, log: isLog = false, json }: AddOptions) => {
      const { dir } = readLocalLayout(path);
      checkSupervisor(dir);
      const added = await addToLayout(dir, { count, spare, isLog }, (nodes) =>
        checkFree(nodes.flatMap(({ resp, http, grpc }) => [resp, http, grpc])),
      );
      await waitUntilServing(dir, added, io, json === true);
      if (json === true) {
        const described = added.map(({ id, resp, http, grpc, dir: dataDir, logPath: log }) => ({
          ...{ id, spare, resp, http, grpc, dir: dataDir, log },
        }));
        printJson(io, { added: described });
        return;
      }
      for (const { id, resp, http } of added)
        printLine(io.stdout, `${id} serves: Redis clients ${resp}, HTTP ${http}`);
      if (!spare && !isLog)
        printLine(
          io.stdout,
          `The cluster moves data to ${counted(count, 'node')} in the background: \`quoin cluster status\` shows the progress.`,
        );
    });
}
