/** CI runs every test file of the repository exactly once. */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { choosePart, chooseProject, PARTS, TEST_FILES } from '../tiers.js';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const TEST_FILE = /\.(test|spec)\.[cm]?[jt]sx?$/;
const GENERATED_FOLDERS = new Set(['.git', 'dist', 'node_modules']);

function findTestFiles(folder = ''): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) return GENERATED_FOLDERS.has(entry.name) ? [] : findTestFiles(path);
    return TEST_FILE.test(entry.name) ? [path] : [];
  });
}

/** Asks the test runner itself which files the tiers and the campaign have. A file in two projects is listed twice. */
async function listTierFiles(): Promise<string[]> {
  const runner = join(ROOT, 'node_modules', 'vitest', 'vitest.mjs');
  const args = [
    runner,
    'list',
    '--filesOnly',
    '--project=quick:*',
    '--project=full:*',
    '--project=virtual:*',
    '--project=campaign:*',
    '--project=conventions',
    '--json',
  ];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: ROOT });
  return (JSON.parse(stdout) as { file: string }[]).map(({ file }) => relative(ROOT, file));
}

test('every test file is in exactly one tier', async () => {
  expect((await listTierFiles()).sort()).toEqual(findTestFiles().sort());
});

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

const findInProjects = (projects: RegExp, pattern: RegExp): string[] =>
  TEST_FILES.filter(({ path, project }) => projects.test(project) && pattern.test(read(path))).map(
    ({ path }) => path,
  );

test.each([
  ['test/base/new.test.ts', 'quick:in-process', 'quick'],
  ['test/base/new.full.test.ts', 'full:in-process', 'components'],
  ['test/wal/new.virtual.test.ts', 'virtual:in-process', 'protocols'],
  ['test/node/new.test.ts', 'virtual:in-process', 'nodes'],
  ['test/sim/new.test.ts', 'virtual:in-process', 'simulator'],
  ['test/process/cluster/new.test.ts', 'full:process', 'operating'],
  ['test/process/data/new.quick.test.ts', 'quick:process', 'quick'],
  ['test/process/data/new.heavy.test.ts', 'full:process-heavy', 'data'],
  ['test/process/drills/new.campaign.test.ts', 'campaign:process', 'drills'],
])('%s belongs to the project %s and the part %s', (path, project, part) => {
  expect([chooseProject(path), choosePart(path)]).toEqual([project, part]);
});

test('no file of the quick or the virtual tier needs a tool', () => {
  expect(findInProjects(/^(quick|virtual):/, /requireTools\(/)).toEqual([]);
});

test('no file of the virtual tier uses real sockets or timers', () => {
  const realTime =
    /node:(net|http|timers)|\/env\/real\/|\/(resp-socket|simulated-cluster|test-server)\.js|expect\.poll/;
  expect(findInProjects(/^virtual:/, realTime)).toEqual([]);
});

test('tests of the campaign use campaignTest, so that other runs report them as skipped', () => {
  expect(findInProjects(/:/, /if \(IS_CAMPAIGN.*\)[\s{]+(test|it|describe)\b/)).toEqual([]);
});

test('.ci/run accepts each part, and the workflow runs each', () => {
  expect(read('.ci/run')).toContain(`parts='${PARTS.join(' ')}'`);
  const { jobs } = parse(read('.github/workflows/ci.yml')) as {
    jobs: Record<string, { steps: { run?: string }[]; strategy?: { matrix: { part?: string[] } } }>;
  };
  const called = Object.values(jobs).flatMap(({ steps, strategy }) =>
    steps.flatMap(({ run = '' }) =>
      run.startsWith('.ci/run ') ? (strategy?.matrix.part ?? run.split(' ')[1]) : [],
    ),
  );
  expect(called).toEqual(PARTS);
});

test('CI runs all tiers whole', () => {
  const lines = read('.ci/run')
    .split('\n')
    .map((line) => line.trim());
  expect(lines).toEqual(
    expect.arrayContaining([
      'set -euo pipefail',
      '(nice npm run check:structure && nice npm run check:lint) >"$checks_log" 2>&1 &',
      'npm run check:conventions',
      'wait "$checks"',
      'npm test',
      'npm run test:full',
    ]),
  );
  expect(JSON.parse(read('package.json'))).toMatchObject({
    scripts: { test: 'node scripts/test.mjs quick', 'test:full': 'node scripts/test.mjs full' },
  });
});
