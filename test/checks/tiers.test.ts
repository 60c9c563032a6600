/** CI runs every test file of the repository exactly once. */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { chooseProject, LISTED_FILES } from '../tiers.js';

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

test('the lists of the tiers name only files that exist', () => {
  const files = findTestFiles();
  expect(LISTED_FILES.filter((path) => !files.includes(path))).toEqual([]);
});

test('a file that declares a tool is in the full tier', () => {
  expect(chooseProject('test/base/new.test.ts', '')).toBe('quick:in-process');
  expect(chooseProject('test/base/new.test.ts', "requireTools('curl');")).toBe('full:in-process');
});

test('a long file is in the virtual tier unless it depends on real time', () => {
  const simulates = "import { NodeWorld } from '../support/nodes/nodes.js';";
  expect(chooseProject('test/node/new.test.ts', simulates)).toBe('virtual:in-process');
  expect(chooseProject('test/node/new.test.ts', `${simulates} import 'node:net';`)).toBe('full:in-process');
  expect(chooseProject('test/api/new.test.ts', simulates)).toBe('full:in-process');
});

test('CI runs all tiers whole', () => {
  const lines = readFileSync(join(ROOT, '.ci', 'run'), 'utf8').split('\n');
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
  expect(JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))).toMatchObject({
    scripts: { test: 'node scripts/test.mjs quick', 'test:full': 'node scripts/test.mjs full' },
  });
});
