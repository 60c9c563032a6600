/**
 * `npm run campaign`: the long search for failures. It runs the same code as the two tiers of tests, at greater sizes. Its steps are
 * independent, so `--only` can spread them over several machines or days.
 *
 * The exit code is 1 when a step has found something. The step's output says what to run again.
 */
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ensureBuilt, ensureInstalled, ROOT, runScript, SetupError } from './ensure.mjs';
import { nodeOfVersion, TESTED_VERSIONS } from './node-versions.mjs';
import { runChild } from './run-child.mjs';

/** The numeric options, with their defaults and the environment variables through which tests read them. */
const SIZES = {
  seeds: { fallback: '200', meaning: 'runs of the simulator' },
  steps: { fallback: '100000', meaning: 'steps of each of these runs' },
  seed: { fallback: '1', variable: 'QUOIN_SEED', meaning: 'the first seed' },
  effort: { fallback: '30', variable: 'QUOIN_EFFORT', meaning: 'factor for the searches within tests' },
  kills: { fallback: '100', variable: 'QUOIN_KILLS', meaning: 'kills of real nodes' },
  away: { fallback: '60', variable: 'QUOIN_AWAY_SECONDS', meaning: 'seconds for which a node is away' },
  damages: { fallback: '3000', variable: 'QUOIN_DAMAGES', meaning: 'bytes that are changed in files' },
  large: { fallback: '4000', variable: 'QUOIN_LARGE_MB', meaning: 'megabytes in values of 100 MB' },
  slot: { fallback: '5000', variable: 'QUOIN_SLOT_MB', meaning: 'megabytes in the slot that migrates' },
};

const VITEST = [join(ROOT, 'node_modules', 'vitest', 'vitest.mjs'), 'run'];
const PROCESS_TESTS = [...VITEST, '--project=*:process*'];
const toScriptPath = (name) => join(ROOT, 'scripts', name);

function runAtSize(args, sizes) {
  const variables = Object.entries(SIZES).flatMap(([name, { variable }]) =>
    variable === undefined ? [] : [[variable, sizes[name]]],
  );
  return runChild(process.execPath, args, Object.fromEntries(variables));
}

/** Each step resolves with its exit code. The other versions of Node.js run the process tests at their usual size. */
const STEPS = {
  simulator: ({ seeds, steps, seed }) =>
    runChild(process.execPath, [
      toScriptPath('run.mjs'),
      'sim',
      '--seeds',
      seeds,
      '--steps',
      steps,
      '--seed',
      seed,
    ]),
  'in-process': (sizes) => runAtSize([...VITEST, '--testTimeout=3600000', '--project=*:in-process'], sizes),
  processes: (sizes) => runAtSize(PROCESS_TESTS, sizes),
  ...Object.fromEntries(
    TESTED_VERSIONS.map((version) => [
      `node-${version}`,
      () => runChild(nodeOfVersion(version), PROCESS_TESTS),
    ]),
  ),
  image: () => runChild(process.execPath, [toScriptPath('try-image.mjs')]),
};

const USAGE = [
  'Usage: npm run campaign -- [options]',
  '',
  `  --only LIST   of: ${Object.keys(STEPS).join(',')} (default: all; image needs root)`,
  ...Object.entries(SIZES).map(
    ([name, { meaning, fallback }]) => `  ${`--${name} N`.padEnd(12)}  ${meaning} (default ${fallback})`,
  ),
].join('\n');

function readOptions() {
  const options = {
    help: { type: 'boolean' },
    only: { type: 'string', default: Object.keys(STEPS).join(',') },
  };
  for (const [name, { fallback }] of Object.entries(SIZES))
    options[name] = { type: 'string', default: fallback };
  let values;
  try {
    ({ values } = parseArgs({ options }));
  } catch (error) {
    throw new SetupError(error.message);
  }
  const { help, only, ...sizes } = values;
  for (const [name, text] of Object.entries(sizes))
    if (!/^[1-9]\d{0,8}$/.test(text)) throw new SetupError(`--${name} must be a whole number from 1 on`);
  const steps = only.split(',').map((name) => name.trim());
  const unknown = steps.find((name) => !Object.hasOwn(STEPS, name));
  if (unknown !== undefined)
    throw new SetupError(`--only knows ${Object.keys(STEPS).join(', ')}, not '${unknown}'`);
  return { help, steps, sizes };
}

await runScript(async () => {
  const { help, steps, sizes } = readOptions();
  if (help) {
    process.stdout.write(`${USAGE}\n`);
    return 0;
  }
  await ensureInstalled();
  await ensureBuilt();
  const outcomes = [];
  for (const name of steps) {
    process.stderr.write(`Campaign: ${name}\n`);
    const startedAtMs = performance.now();
    const hasPassed = (await STEPS[name](sizes)) === 0;
    outcomes.push({ name, hasPassed, minutes: Math.round((performance.now() - startedAtMs) / 60_000) });
  }
  for (const { name, hasPassed, minutes } of outcomes)
    process.stderr.write(`${name}: ${hasPassed ? 'passed' : 'FAILED'} in ${minutes} min\n`);
  return outcomes.every(({ hasPassed }) => hasPassed) ? 0 : 1;
});
