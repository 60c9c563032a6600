/**
 * `npm test`, `npm run test:full` and `npm run test:coverage`: installs and builds what is missing, then runs one tier of the tests
 * (`test/tiers.ts`). Further arguments go to the test runner. Paths select files of both tiers: `npm test -- test/base`.
 */
import { join } from 'node:path';
import { ensureBuilt, ensureInstalled, ROOT, runScript, SetupError } from './ensure.mjs';
import { readProcessorSeconds } from './processor-time.mjs';
import { runChild } from './run-child.mjs';

/** Coverage is measured in the test's own process, so it leaves out the files with real nodes. */
const PROJECTS = { quick: ['quick:*'], full: ['full:*'], coverage: ['quick:in-process', 'full:in-process'] };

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
  const [tier, ...args] = process.argv.slice(2);
  if (!Object.hasOwn(PROJECTS, tier))
    throw new SetupError(`the first argument must be ${Object.keys(PROJECTS).join(' or ')}`);
  await ensureInstalled();
  await ensureBuilt();
  const projects = (await selectsFiles(args)) ? [] : PROJECTS[tier].map((name) => `--project=${name}`);
  if (tier === 'coverage') args.push('--coverage');
  const runner = join(ROOT, 'node_modules', 'vitest', 'vitest.mjs');
  const code = await runChild(process.execPath, [runner, 'run', ...projects, ...args]);
  printTimes();
  return code;
});
