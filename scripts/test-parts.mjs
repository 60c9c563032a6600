/**
 * Runs named parts of the tests (`test/tiers.ts`). `npm run test:part` runs what CI runs of them. `npm run test:release` adds the files,
 * tests and variants of the campaign, and leaves out the files that have passed it on the same sources.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { PASSED_FILES_VARIABLE, readPassedFiles } from '../test/support/reports/passed-files.js';
import { PARTS, TEST_FILES } from '../test/tiers.js';
import { ROOT, runScript, SetupError } from './ensure.mjs';
import { runChild } from './run-child.mjs';

/** These are the smallest sizes at which every test exists. */
const RELEASE_SIZES = { QUOIN_EFFORT: '1', QUOIN_KILLS: '2' };
/** Higher exit codes mean that a signal has ended the run. */
const LAST_FAILURE_CODE = 128;

/** Runs `npm test -- PATHS`. */
function runFiles(files, ...args) {
  const paths = files.map(({ path }) => path);
  return runChild(process.execPath, ['scripts/test.mjs', 'quick', ...args, ...paths]);
}

/** The manual counts as a source, because its examples run as tests. */
function hashSources() {
  const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
  const paths = execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' }).split('\0').slice(0, -1);
  const hash = createHash('sha256').update(process.version);
  for (const path of paths.sort())
    if (existsSync(join(ROOT, path))) hash.update(`\0${path}\0`).update(readFileSync(join(ROOT, path)));
  return hash.digest('hex');
}

function runParts(parts) {
  return runFiles(
    TEST_FILES.filter(({ part, project }) => parts.includes(part) && !project.startsWith('campaign:')),
  );
}

async function runRelease(parts) {
  const record = join(ROOT, 'node_modules', '.cache', 'quoin-release', hashSources());
  mkdirSync(dirname(record), { recursive: true });
  Object.assign(process.env, RELEASE_SIZES, { [PASSED_FILES_VARIABLE]: record });
  const listRemaining = (name) => {
    const passed = new Set(readPassedFiles(record));
    return TEST_FILES.filter(({ part, path }) => part === name && !passed.has(path));
  };
  let code = 0;
  for (const part of parts) {
    const files = listRemaining(part);
    if (files.length === 0 || code > LAST_FAILURE_CODE) continue;
    process.stdout.write(`Running the part ${part}\n`);
    code = Math.max(code, await runFiles(files, '--testTimeout=3600000'));
  }
  for (const part of PARTS) {
    const total = TEST_FILES.filter((file) => file.part === part).length;
    process.stdout.write(`${part}: ${total - listRemaining(part).length} of ${total} files have passed\n`);
  }
  return code || (parts.flatMap(listRemaining).length === 0 ? 0 : 1);
}

await runScript(async () => {
  const [command, ...parts] = process.argv.slice(2);
  if (command === 'release' && parts.length === 0) return await runRelease(PARTS);
  if (parts.length === 0 || parts.some((part) => !PARTS.includes(part)))
    throw new SetupError(`name one or more of these parts: ${PARTS.join(', ')}`);
  return await (command === 'release' ? runRelease(parts) : runParts(parts));
});
