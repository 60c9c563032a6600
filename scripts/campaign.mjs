/**
 * `npm run campaign`: searches for failures until its budget is spent. It runs the simulator on fresh seeds, and test files at greater
 * sizes in an order that the seed decides, so that repeated campaigns cover different ground.
 *
 * It ends with what it covered, and with the command that repeats each failure. The exit code is 1 when something failed.
 */
import { createHash, randomInt } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ensureBuilt, ensureInstalled, isAbandoned, ROOT, runScript, SetupError } from './ensure.mjs';
import { runChildUntil } from './run-child.mjs';

const MINUTE_MS = 60_000;
const DEFAULT_MINUTES = 30;
const MAX_MINUTES = 7 * 24 * 60;
/** With this budget the default sizes reach their maximum. */
const FULL_SIZE_MINUTES = 600;
/** The simulator finishes the seed that it has begun, so its own budget is only this part of its time. */
const SIMULATOR_SHARE = 0.8;

/** The sizes of tests, with the range of their defaults and the environment variables through which tests read them. */
const SIZES = {
  effort: { min: 1, max: 30, variable: 'QUOIN_EFFORT', meaning: 'factor for the searches within tests' },
  kills: { min: 10, max: 100, variable: 'QUOIN_KILLS', meaning: 'kills of real nodes' },
  away: { min: 5, max: 60, variable: 'QUOIN_AWAY_SECONDS', meaning: 'seconds for which a node is away' },
  damages: { min: 300, max: 3000, variable: 'QUOIN_DAMAGES', meaning: 'bytes that are changed in files' },
  large: { min: 300, max: 4000, variable: 'QUOIN_LARGE_MB', meaning: 'megabytes in values of 100 MB' },
  slot: { min: 100, max: 5000, variable: 'QUOIN_SLOT_MB', meaning: 'megabytes in the slot that migrates' },
  keys: {
    min: 10,
    max: 5000,
    variable: 'QUOIN_THOUSAND_KEYS',
    meaning: 'thousands of keys in the step lifecycle',
  },
};

/** Matches the source of a test file that does more, or something else, in a campaign. */
const SEARCH =
  /\/effort\.js|\/campaign-test\.js|\/drill\.js|\/planted-bugs\.js|process\.env\.QUOIN_|'fast-check'/;
/** Matches the source of a test file that would leave a mount or a detached process behind if it were cut short. */
const NEEDS_CLEANUP = /\/small-disk\.js|\/documented-cluster\.js|--detach/;
const readSource = (path) => readFileSync(join(ROOT, path), 'utf8');
const isSearch = (path) => path.endsWith('.campaign.test.ts') || SEARCH.test(readSource(path));
const isProcessTest = (path) => path.startsWith('test/process/');

function listTestFiles(seed) {
  const rank = (path) => createHash('sha256').update(`${seed} ${path}`).digest().readUInt32BE();
  return readdirSync(join(ROOT, 'test'), { recursive: true })
    .filter((name) => name.endsWith('.test.ts') && !name.includes('node_modules'))
    .map((name) => `test/${name}`)
    .sort((one, other) => rank(one) - rank(other));
}

function toTestRun(path) {
  // Without `--bail`, a file that is cut short would hide the failure of an earlier test.
  return {
    name: path,
    endsByItself: NEEDS_CLEANUP.test(readSource(path)),
    args: ['node_modules/vitest/vitest.mjs', 'run', '--bail=1', '--testTimeout=3600000', path],
  };
}

function listSearches({ seed, environment }, isChosen) {
  return listTestFiles(seed)
    .filter(isChosen)
    .filter(isSearch)
    .map((path) => ({ ...toTestRun(path), environment }));
}

function simulatorStep(weight, ...flags) {
  const listRuns = ({ seed, seeds, steps }, minutes) => {
    const options = Object.entries({
      seed,
      seeds,
      // A slip takes as many steps as it needs.
      steps: flags.includes('--slips') ? undefined : steps,
      minutes: (minutes * SIMULATOR_SHARE).toPrecision(2),
    });
    const words = [
      'sim',
      ...flags,
      ...options.flatMap(([name, value]) => (value === undefined ? [] : [`--${name}`, `${Number(value)}`])),
    ];
    return [{ name: `quoin ${words.join(' ')}`, args: ['bin/quoin', ...words], endsByItself: true }];
  };
  return { weight, listRuns };
}

function listLifecycleRuns({ environment }) {
  const keys = `${environment[SIZES.keys.variable]}000`;
  return [{ name: `the lifecycle of ${keys} keys`, args: ['dist/bench/lifecycle.js', '--keys', keys] }];
}

/** The steps divide the remaining time by their weights. */
const STEPS = {
  product: simulatorStep(6, '--product'),
  updates: simulatorStep(2, '--product', '--updates'),
  eventual: simulatorStep(1, '--design', 'eventual'),
  mencius: simulatorStep(1, '--design', 'mencius'),
  primary: simulatorStep(1, '--design', 'primary'),
  simulator: simulatorStep(2),
  snapshots: simulatorStep(2, '--snapshots'),
  slips: simulatorStep(2, '--slips'),
  static: simulatorStep(1, '--design', 'shards'),
  chord: simulatorStep(1, '--design', 'ring'),
  processes: { weight: 6, listRuns: (options) => listSearches(options, isProcessTest) },
  lifecycle: { weight: 6, listRuns: listLifecycleRuns },
  'in-process': { weight: 4, listRuns: (options) => listSearches(options, (path) => !isProcessTest(path)) },
  image: {
    weight: 4,
    listRuns: () => [{ name: 'the container image', args: ['scripts/try-image.mjs'], endsByItself: true }],
  },
};
const DEFAULT_STEPS = Object.keys(STEPS).filter((name) => name !== 'image');

const USAGE = [
  'Usage: npm run campaign -- [options]',
  '',
  `  --minutes N   the budget (default ${DEFAULT_MINUTES})`,
  `  --only LIST   of: ${Object.keys(STEPS).join(',')} (default: all but image, which needs root)`,
  '  --seed N      the first seed (default: a random one)',
  '  --seeds N     the most runs of the simulator in each of its steps',
  '  --steps N     steps of each of these runs',
  ...Object.entries(SIZES).map(
    ([name, { meaning, min, max }]) =>
      `  ${`--${name} N`.padEnd(12)}  ${meaning} (default: ${min} to ${max}, by the budget)`,
  ),
].join('\n');

function parseOptions() {
  const names = ['minutes', 'only', 'seed', 'seeds', 'steps', ...Object.keys(SIZES)];
  const options = Object.fromEntries(names.map((name) => [name, { type: 'string' }]));
  try {
    return parseArgs({ options: { ...options, help: { type: 'boolean', short: 'h' } } }).values;
  } catch (error) {
    throw new SetupError(error.message);
  }
}

function readOptions() {
  const { help, only, minutes: budget = DEFAULT_MINUTES, ...numbers } = parseOptions();
  const minutes = Number(budget);
  if (!(minutes > 0 && minutes <= MAX_MINUTES))
    throw new SetupError(`--minutes must be a number above 0, at most ${MAX_MINUTES}`);
  for (const [name, text] of Object.entries(numbers))
    if (!/^[1-9]\d{0,8}$/.test(text)) throw new SetupError(`--${name} must be a whole number from 1 on`);
  const stepNames = only?.split(',').map((name) => name.trim()) ?? DEFAULT_STEPS;
  const unknown = stepNames.find((name) => !Object.hasOwn(STEPS, name));
  if (unknown !== undefined)
    throw new SetupError(`--only knows ${Object.keys(STEPS).join(', ')}, not '${unknown}'`);
  const { seed = randomInt(1, 1e9), seeds, steps } = numbers;
  const environment = { QUOIN_SEED: seed };
  for (const [name, { min, max, variable }] of Object.entries(SIZES))
    environment[variable] =
      numbers[name] ?? Math.max(min, Math.round(max * Math.min(1, minutes / FULL_SIZE_MINUTES)));
  return { help, minutes, stepNames, seed, seeds, steps, environment };
}

/** Returns a signal that fires when the user stops the campaign. */
function watchInterruption() {
  const controller = new AbortController();
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => controller.abort());
  setInterval(() => isAbandoned() && controller.abort(), 200).unref();
  return controller.signal;
}

/** Resolves to the run's exit code, or to undefined if it was cut short. */
async function execute({ args, environment }, signal) {
  // A test that is cut short does not remove its files.
  const directory = mkdtempSync(join(tmpdir(), 'quoin-'));
  try {
    return await runChildUntil(signal, process.execPath, args, { ...environment, TMPDIR: directory });
  } finally {
    rmSync(directory, { recursive: true, force: true, maxRetries: 20 });
  }
}

/** Returns the runs of the step that began, each with its exit code, and the number of all its runs. */
async function runStep(step, options, minutes, interruption) {
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), minutes * MINUTE_MS).unref();
  const signal = AbortSignal.any([interruption, timeout.signal]);
  const runs = await step.listRuns(options, minutes);
  const begun = [];
  for (const run of runs)
    if (!signal.aborted)
      begun.push({ ...run, code: await execute(run, run.endsByItself ? interruption : signal) });
  clearTimeout(timer);
  return { begun, total: runs.length };
}

function formatRun({ name, code, args, environment = {} }) {
  if (code === undefined) return `  cut short  ${name}`;
  if (code === 0) return `  passed     ${name}`;
  const variables = Object.entries(environment).map((entry) => entry.join('='));
  return `  FAILED     ${[...variables, 'node', ...args].join(' ')}`;
}

await runScript(async () => {
  const options = readOptions();
  const { help, minutes, stepNames, seed } = options;
  if (help) {
    process.stdout.write(`${USAGE}\n`);
    return 0;
  }
  await ensureInstalled();
  await ensureBuilt();
  const interruption = watchInterruption();
  const endMs = performance.now() + minutes * MINUTE_MS;
  const summary = [`\nThe campaign with --seed ${seed} --minutes ${minutes} covered:`];
  const codes = [];
  try {
    for (const [position, name] of stepNames.entries()) {
      const weights = stepNames.slice(position).reduce((sum, later) => sum + STEPS[later].weight, 0);
      const stepMinutes = ((endMs - performance.now()) / MINUTE_MS) * (STEPS[name].weight / weights);
      if (stepMinutes <= 0 || interruption.aborted) {
        summary.push(`${name}: not begun`);
        continue;
      }
      process.stdout.write(`Campaign with seed ${seed}: ${name}, for ${stepMinutes.toFixed(1)} min\n`);
      const { begun, total } = await runStep(STEPS[name], options, stepMinutes, interruption);
      const finished = begun.flatMap(({ code }) => code ?? []);
      codes.push(...finished);
      summary.push(`${name}: ${finished.length} of ${total}`, ...begun.map(formatRun));
    }
  } finally {
    process.stdout.write(`${summary.join('\n')}\n`);
  }
  if (interruption.aborted) throw new SetupError('the campaign was interrupted');
  if (codes.length === 0) throw new SetupError('nothing finished within the budget; raise --minutes');
  return codes.every((code) => code === 0) ? 0 : 1;
});
