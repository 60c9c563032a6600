/** Quoin as a project gets it from npm, as a packed file or from a Git URL. Needs npm's registry. */

import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build, transformSync } from 'esbuild';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { campaignTest } from '../../support/campaign-test.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { cleanUp, newDirectory, ROOT } from '../../support/processes/applications.js';
import { createTestStore } from '../../support/processes/built-testing.js';
import {
  EXAMPLE_OUTPUT,
  embeddedExample,
  INSTALL,
  INSTALL_TIMEOUT_MS,
  type Manifest,
  newProject,
  packPackage,
  runIn,
} from '../../support/processes/installation.js';
import { requireTools } from '../../support/tools.js';

requireTools('git', 'npm-registry');

let tarball: string;
let project: string;

/** Returns a copy of the checkout in which nothing is built, so that npm has to build it. */
async function copySources(): Promise<string> {
  const directory = newDirectory();
  const listed = await runIn(ROOT, 'git', 'ls-files', '-z', '--cached', '--others', '--exclude-standard');
  const sources = listed.split('\0').filter((path) => /^(bin|src|sim|bench|scripts|proto|[^/]+$)/.test(path));
  for (const path of sources) cpSync(join(ROOT, path), join(directory, path));
  return directory;
}

beforeAll(async () => {
  // `npm ci` has built the checkout with the script that `npm pack` would run in a copy.
  const sources = IS_CAMPAIGN ? await copySources() : ROOT;
  if (IS_CAMPAIGN) symlinkSync(join(ROOT, 'node_modules'), join(sources, 'node_modules'));
  tarball = await packPackage(sources);
  project = newProject();
  const { devDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as Manifest;
  const packages = ['@types/node', 'zod'].map((name) => `${name}@${devDependencies[name]}`);
  await runIn(project, 'npm', ...INSTALL, tarball, ...packages);
}, INSTALL_TIMEOUT_MS);
afterAll(cleanUp);

const COMMONJS_PROGRAM = `import { open } from 'quoin';
import { QuoinError } from 'quoin/client';
import { createTestStore, type TestStore } from 'quoin/testing';
void createTestStore().then(async (testStore: TestStore) => {
  const store = await open('./required-data');
  for (const bucket of [store.bucket(), testStore.bucket()]) {
    await bucket.list('list').push('a');
    console.log(await bucket.get('list').catch((error: unknown) => error instanceof QuoinError));
  }
  await Promise.all([store.close(), testStore.close()]);
});
`;

const runNode = (...args: string[]): Promise<string> => runIn(project, process.execPath, ...args);

/** Rejects unless the exit code is 0. */
const runTool = (directory: string, name: string, ...args: string[]): Promise<string> =>
  runIn(directory, join(directory, 'node_modules/.bin', name), ...args);

test('the installed package works with strict TypeScript, with CommonJS alone, and with a program written for 0.9', async () => {
  writeFileSync(join(project, 'example.mts'), embeddedExample());
  writeFileSync(join(project, 'required.cts'), COMMONJS_PROGRAM);
  cpSync(join(ROOT, 'test/process/fixtures/program-0.9.mts'), join(project, 'released.mts'));
  const compiler = [
    join(ROOT, 'node_modules/typescript-native/bin/tsc'),
    '--singleThreaded',
    '--strict',
    '--target',
    'es2022',
  ];
  const bundler = ['--noEmit', '--skipLibCheck', '--module', 'esnext', '--moduleResolution', 'bundler'];
  await runNode(...compiler, ...bundler, 'example.mts');
  const files = ['example.mts', 'required.cts', 'released.mts'];
  await runNode(...compiler, '--skipLibCheck', 'false', '--module', 'node16', ...files);
  expect(await runNode('--no-experimental-require-module', 'required.cjs')).toBe('true\ntrue\n');
  expect(await runNode('released.mjs')).toBe('all of it works\n');
});

test('the installed package provides the command `quoin`', async () => {
  expect(await runTool(project, 'quoin', 'put', '--help')).toContain('quoin put greeting');
});

async function runBundled(entry: string): Promise<string> {
  await using store = await createTestStore();
  const outfile = join(newDirectory(), 'bundle.cjs');
  const { warnings } = await build({ entryPoints: [entry], bundle: true, platform: 'node', outfile });
  expect(warnings).toEqual([]);
  return await runNode(outfile, store.url);
}

test('the installed client can be bundled with esbuild', async () => {
  const entry = join(project, 'client.mjs');
  const code = `import { open } from 'quoin/client';
    open(process.argv[2]).then((store) => store.bucket().increment('n').then(console.log).then(() => store.close()));`;
  writeFileSync(entry, code);
  expect(await runBundled(entry)).toBe('1\n');
});

campaignTest(
  'the package works with jest and superjson, and passes publint and are-the-types-wrong',
  async () => {
    const directory = newProject();
    cpSync(join(ROOT, 'test/process/fixtures/toolchain'), directory, { recursive: true });
    await runIn(directory, 'npm', ...INSTALL, '--ignore-scripts', tarball);
    await runTool(directory, 'publint', '--strict', tarball);
    await runTool(directory, 'attw', tarball);
    await runTool(directory, 'jest', '--cacheDirectory', join(directory, 'cache'));
    expect(await runBundled(join(directory, 'bundled.mjs'))).toBe('1970-01-01T00:00:00.005Z\n');
  },
);

campaignTest('the package installs from a Git URL', async () => {
  const repository = await copySources();
  await runIn(repository, 'git', 'init', '-q');
  await runIn(repository, 'git', 'add', '--force', '.');
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost', '-c', 'commit.gpgsign=false'];
  await runIn(repository, 'git', ...author, 'commit', '-q', '-m', 'sources');
  const directory = newProject();
  await runIn(directory, 'npm', ...INSTALL, `git+file://${repository}`);
  expect(await runTool(directory, 'quoin', 'put', '--help')).toContain('quoin put greeting');
  const { code } = transformSync(embeddedExample(), { loader: 'ts', target: 'node20' });
  writeFileSync(join(directory, 'example.mjs'), code);
  expect(await runIn(directory, process.execPath, 'example.mjs')).toBe(EXAMPLE_OUTPUT);
});
