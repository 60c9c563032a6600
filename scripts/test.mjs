/**
 * `npm test`, `npm run test:full` and `npm run test:coverage`: installs and builds what is missing, then runs tiers of the tests
 * (`test/tiers.ts`). Further arguments go to the test runner. Paths select files of all tiers: `npm test -- test/base`.
 */
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { finished } from 'node:stream/promises';
import { ensureBuilt, ensureInstalled, ROOT, runScript, SetupError } from './ensure.mjs';
import { readProcessorSeconds } from './processor-time.mjs';
import { runChild } from './run-child.mjs';

/** Coverage is measured in the test's own process, so it leaves out the files with real nodes. */
const COVERED_PROJECTS = ['quick:in-process', 'full:in-process', 'virtual:in-process'];
const RUNNER = join(ROOT, 'node_modules', 'vitest', 'vitest.mjs');

function runProjects(projects, args, onOutput) {
  const selection = projects.map((name) => `--project=${name}`);
  return runChild(process.execPath, [RUNNER, 'run', ...selection, ...args], onOutput);
}

/**
 * Real nodes leave the processors idle for much of their time, so a second runner fills the gaps with the virtual tier. Its output
 * is held back until it has passed or the first runner has ended, so that failures tend to stand at the end of a log.
 */
async function runFullAndVirtual(args) {
  const output = new PassThrough();
  const showOutput = () => {
    if (output.readableFlowing === null) output.pipe(process.stdout);
  };
  const runVirtual = async () => {
    const code = await runProjects(['virtual:*'], args, (chunk) => output.write(chunk));
    if (code === 0) showOutput();
    return code;
  };
  const [full, virtual] = await Promise.all([
    runProjects(['full:*'], args).finally(showOutput),
    runVirtual(),
  ]);
  const describe = (code) => (code === 0 ? 'passed' : 'FAILED');
  output.end(`Full tier: ${describe(full)}. Virtual tier: ${describe(virtual)}.\n`);
  await finished(output);
  return full || virtual;
}

const COMMANDS = {
  quick: (args) => runProjects(['quick:*'], args),
  full: runFullAndVirtual,
  coverage: (args) => runProjects(COVERED_PROJECTS, args),
};

/** Returns whether the arguments select files themselves, by path or by project. */
async function selectsFiles(args) {
  // The runner may have been installed only a moment ago.
  const { parseCLI } = await import('vitest/node');
  const { filter, options } = parseCLI(['vitest', 'run', ...args]);
  return filter.length > 0 || options.project !== undefined;
}

function printTimes() {
  const seconds = readProcessorSeconds();
  const processor = seconds === undefined ? 'unknown on this system' : `${seconds.toFixed(0)} s`;
  process.stdout.write(
    `Processor time, child processes included: ${processor} (elapsed: ${process.uptime().toFixed(0)} s)\n`,
  );
}

await runScript(async () => {
  const [command, ...args] = process.argv.slice(2);
  if (!Object.hasOwn(COMMANDS, command))
    throw new SetupError(`the first argument must be ${Object.keys(COMMANDS).join(' or ')}`);
  await ensureInstalled();
  await ensureBuilt();
  if (command === 'coverage') args.push('--coverage');
  const code = await ((await selectsFiles(args)) ? runProjects([], args) : COMMANDS[command](args));
  printTimes();
  return code;
});
