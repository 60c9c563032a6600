/**
 * `npm run campaign`: the long proof. The simulator over many seeds; all tests in one process, with thirty times the effort and all variants; then
 * the process tests with many kills and with nodes away for long (`--away`: seconds), bytes changed in all their files (`--damages`) and
 * values of 100 MB (`--large`: megabytes in all), and with a large slot (`--slot`: megabytes). It is the same code that the two tiers run for a
 * short while. Then the process tests run on each version of Node.js that is supported. At last the steps of the Dockerfile are
 * tried (`try-image.mjs`), which needs root.
 *
 *   npm run campaign -- --seeds 200 --steps 100000 --kills 100 --away 60 --damages 3000 --large 4000 --seed 1
 *
 * Ends with 1 when any of it has found something; what to run again stands in its output.
 */
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ensureBuilt, ensureInstalled, ensureTestPackages, ROOT, runScript, SetupError } from './ensure.mjs';
import { nodeOfVersion, TESTED_VERSIONS } from './node-versions.mjs';
import { runChild } from './run-child.mjs';

const DEFAULTS = {
  seeds: '200',
  steps: '100000',
  kills: '100',
  away: '60',
  damages: '3000',
  large: '4000',
  slot: '5000',
  seed: '1',
};

function readOptions() {
  const options = Object.fromEntries(Object.keys(DEFAULTS).map((name) => [name, { type: 'string' }]));
  let settings;
  try {
    settings = { ...DEFAULTS, ...parseArgs({ options }).values };
  } catch (error) {
    throw new SetupError(error.message);
  }
  for (const [name, text] of Object.entries(settings))
    if (!/^[1-9]\d{0,8}$/.test(text)) throw new SetupError(`--${name} must be a whole number from 1 on`);
  return settings;
}

await runScript(async () => {
  const { seeds, steps, kills, away, damages, large, slot, seed } = readOptions();
  await ensureInstalled();
  await ensureBuilt();
  ensureTestPackages();
  const simulation = await runChild(process.execPath, [
    join(ROOT, 'scripts', 'run.mjs'),
    'sim',
    ...['--seeds', seeds, '--steps', steps, '--seed', seed],
  ]);
  process.env.QUOIN_EFFORT = '30';
  process.env.QUOIN_KILLS = kills;
  process.env.QUOIN_AWAY_SECONDS = away;
  process.env.QUOIN_DAMAGES = damages;
  process.env.QUOIN_LARGE_MB = large;
  process.env.QUOIN_SLOT_MB = slot;
  process.env.QUOIN_SEED = seed;
  const runner = join(ROOT, 'node_modules', 'vitest', 'vitest.mjs');
  const searching = await runChild(process.execPath, [
    runner,
    'run',
    '--testTimeout=3600000',
    '--project=*:in-process',
  ]);
  const processTests = [runner, 'run', '--project=*:process*'];
  const processes = await runChild(process.execPath, processTests);
  // Each version runs the tests at their usual size.
  for (const name of Object.keys(process.env)) if (/^QUOIN_/.test(name)) delete process.env[name];
  let versions = 0;
  for (const version of TESTED_VERSIONS) {
    process.stderr.write(`Process tests on Node.js ${version}\n`);
    versions += await runChild(nodeOfVersion(version), processTests);
  }
  const image = await runChild(process.execPath, [join(ROOT, 'scripts', 'try-image.mjs')]);
  return simulation + searching + processes + versions + image === 0 ? 0 : 1;
});
