/**
 * Prints the processor time that one replica needs for an operation in bucket `default`, with its share of the checkpoints. There is
 * no network and no log, so a small loss shows that the noise of a cluster would hide.
 *
 *     npm run build && node dist/bench/apply.js [workload ...]
 */
import { type Costs, Replica } from './apply/replica.js';
import { WORKLOADS, type Workload } from './apply/workloads.js';
import { median } from './support/statistics.js';
import { temporaryDirectory } from './support/temporary-directory.js';

const COMMANDS_PER_ENTRY = 50;
/** Each round ends with a checkpoint. The first ones let V8 compile, and put records on the disk. */
const WARM_UP_ROUNDS = 2;
const MEASURED_ROUNDS = 3;
const STAGES = ['trial', 'apply', 'checkpoint'] as const;
const COLUMN_WIDTH = 12;

function runOperations(replica: Replica, generate: Workload['generate'], first: number, count: number): void {
  for (let start = first; start < first + count; start += COMMANDS_PER_ENTRY) {
    const operations = Array.from({ length: COMMANDS_PER_ENTRY }, (_, i) => generate(start + i));
    for (const step of operations[0]!.keys()) replica.write(operations.map((commands) => commands[step]!));
  }
}

async function measure({ count, prepare, generate }: Workload): Promise<Costs[]> {
  const directory = temporaryDirectory('quoin-apply-');
  const replica = new Replica(directory.path);
  await replica.open();
  const roundCount = WARM_UP_ROUNDS + MEASURED_ROUNDS;
  if (prepare !== undefined) runOperations(replica, (number) => [prepare(number)], 0, roundCount * count);
  await replica.checkpoint();
  const rounds: Costs[] = [];
  for (let round = 0; round < roundCount; round++) {
    runOperations(replica, generate, round * count, count);
    await replica.checkpoint();
    rounds.push(replica.takeCosts());
  }
  await replica.close();
  await directory.remove();
  return rounds.slice(WARM_UP_ROUNDS);
}

function printRow(name: string, cells: readonly string[]): void {
  console.log(name.padEnd(COLUMN_WIDTH) + cells.map((cell) => cell.padStart(COLUMN_WIDTH)).join(''));
}

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(WORKLOADS);
if (names.every((name) => Object.hasOwn(WORKLOADS, name))) {
  printRow('µs, median', STAGES);
  for (const name of names) {
    const workload = WORKLOADS[name]!;
    const rounds = await measure(workload);
    const medians = STAGES.map((stage) => median(rounds.map((costs) => costs[stage])));
    printRow(
      name,
      medians.map((timeUs) => (timeUs / workload.count).toFixed(1)),
    );
  }
} else {
  console.error(`The workloads are ${Object.keys(WORKLOADS).join(', ')}.`);
  process.exitCode = 2;
}
