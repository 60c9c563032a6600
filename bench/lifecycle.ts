/**
 * Takes real nodes through the steps of `lifecycle/steps.ts`, and prints what each one costs. The exit code is 1 if data is wrong or a
 * call fails. `README.md` explains the options and columns.
 *
 *     npm run build && node dist/bench/lifecycle.js --keys 1000000
 */
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { KEY_COUNT_UNIT } from './lifecycle/dataset.js';
import { ProcessCluster } from './lifecycle/process-cluster.js';
import { measureResources } from './lifecycle/resources.js';
import { LIFECYCLE_STEPS, type LifecycleStep, runLifecycleStep } from './lifecycle/steps.js';
import { freeBasePort, quoinPortOffsets } from './support/ports.js';
import { temporaryDirectory } from './support/temporary-directory.js';

const HEADINGS = ['µs a key', 'seconds', 'stall ms', 'call ms', 'failed', 'memory MB', 'peak MB', 'disk MB'];
const COLUMN_WIDTH = 11;
const NAMES = LIFECYCLE_STEPS.map(({ name }) => name);

function parseKeyCount(text: string): number {
  const count = Number(text);
  if (count > 0 && count % KEY_COUNT_UNIT === 0) return count;
  throw new InvalidArgumentError(`It must be a positive multiple of ${KEY_COUNT_UNIT}.`);
}

function printRow(name: string, cells: readonly string[], comment: string): void {
  process.stdout.write(
    `${name.padEnd(COLUMN_WIDTH)}${cells.map((cell) => cell.padStart(COLUMN_WIDTH)).join('')}  ${comment}\n`,
  );
}

async function runAndPrint(cluster: ProcessCluster, step: LifecycleStep, keyCount: number): Promise<void> {
  const { cost, load } = await runLifecycleStep(cluster, step, keyCount, (work) =>
    measureResources(cluster, work),
  );
  const microseconds = (cost.processorSeconds * 1e6) / (keyCount * (step.share ?? 1));
  const megabytes = [cost.peakPrivateBytes, cost.peakDiskBytes, cost.diskBytes].map((bytes) => bytes / 1e6);
  const figures = [
    cost.elapsedSeconds,
    cost.longestStallMs,
    load.longestCallMs,
    load.failures.length,
    ...megabytes,
  ];
  const { members } = await cluster.locate();
  printRow(
    step.name,
    [microseconds.toFixed(1), ...figures.map((figure) => figure.toFixed(0))],
    members.join(),
  );
  for (const line of [...cluster.starts, ...new Set(load.failures.map(String))])
    process.stdout.write(`  ${line}\n`);
  if (load.failures.length > 0) process.exitCode = 1;
}

const program = new Command('lifecycle')
  .option('--keys <count>', 'number of keys', parseKeyCount, 100_000)
  .option(
    '--dir <dir>',
    'keep the nodes n1 to n4 here, replacing any that it has (default: a temporary directory)',
  )
  .option('--backup <file>', 'where the backup goes (default: in that directory)')
  .addOption(
    new Option('--from <step>', 'continue with the nodes in --dir at this step')
      .choices(NAMES)
      .default(NAMES[0]),
  )
  .addOption(new Option('--to <step>', 'end after this step').choices(NAMES).default(NAMES.at(-1)))
  .option('--election-timeout <duration>', 'a long one lets the nodes share a core', '4s')
  .parse();
const options = program.opts<{
  keys: number;
  dir?: string;
  backup?: string;
  from: string;
  to: string;
  electionTimeout: string;
}>();
const steps = LIFECYCLE_STEPS.slice(NAMES.indexOf(options.from), NAMES.indexOf(options.to) + 1);
if (steps.length === 0) program.error('error: --to names a step before that of --from');
const directory = resolve(options.dir ?? temporaryDirectory('quoin-lifecycle-').path);
mkdirSync(directory, { recursive: true });
const cluster = new ProcessCluster({
  directory,
  backupPath: options.backup ?? join(directory, 'backup.quoin'),
  basePort: await freeBasePort(quoinPortOffsets(4)),
  electionTimeout: options.electionTimeout,
});
try {
  if (steps[0]!.startsEmpty !== true) await cluster.resume();
  printRow('step', HEADINGS, 'replicas');
  for (const step of steps) await runAndPrint(cluster, step, options.keys);
} finally {
  await cluster.close();
}
