/** Quoin as a project gets it from the packed file, installed by npm into a project that has nothing else. Needs npm's registry. */

import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { cleanUp, ROOT } from '../../support/processes/applications.js';
import { createTestStore } from '../../support/processes/built-testing.js';
import {
  EXAMPLE_OUTPUT,
  embeddedExample,
  INSTALL,
  INSTALL_TIMEOUT_MS,
  type Manifest,
  newProject,
  runIn,
} from '../../support/processes/installation.js';
import { requireTools } from '../../support/tools.js';

requireTools('npm-registry');

let tarball: string;

beforeAll(async () => {
  const directory = newProject();
  const packed = await runIn(ROOT, 'npm', 'pack', '--silent', '--pack-destination', directory);
  tarball = join(directory, packed.trim().split('\n').at(-1)!);
}, INSTALL_TIMEOUT_MS);
afterAll(cleanUp);

const TESTING_PROGRAM = `import { createTestStore, type TestStore } from 'quoin/testing';
const store: TestStore = await createTestStore();
console.log(String(await store.bucket().increment('visits', 1, { ttlMs: 60_000 })));
await store.stop();
`;

test(
  'installs from the packed file, for strict TypeScript, as an ES module, and for a program of version 0.2',
  async () => {
    const project = newProject();
    const { devDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as Manifest;
    const types = `@types/node@${devDependencies['@types/node']}`;
    await runIn(project, 'npm', ...INSTALL, tarball, types);

    writeFileSync(join(project, 'example.mts'), embeddedExample());
    const compiler = join(ROOT, 'node_modules/typescript-native/bin/tsc');
    const strict = ['--strict', '--target', 'es2022', '--skipLibCheck', 'false'];
    const bundler = ['--noEmit', '--module', 'esnext', '--moduleResolution', 'bundler'];
    await runIn(project, process.execPath, compiler, ...strict, ...bundler, 'example.mts');
    await runIn(project, process.execPath, compiler, ...strict, '--module', 'nodenext', 'example.mts');
    expect(await runIn(project, process.execPath, 'example.mjs')).toBe(EXAMPLE_OUTPUT);

    writeFileSync(join(project, 'testing.mts'), TESTING_PROGRAM);
    await runIn(project, process.execPath, compiler, ...strict, '--module', 'nodenext', 'testing.mts');
    expect(await runIn(project, process.execPath, 'testing.mjs')).toBe('1\n');

    cpSync(join(ROOT, 'test/process/fixtures/program-0.2.mts'), join(project, 'released.mts'));
    await runIn(project, process.execPath, compiler, ...strict, '--module', 'nodenext', 'released.mts');
    expect(await runIn(project, process.execPath, 'released.mjs')).toBe('all of it works\n');
  },
  INSTALL_TIMEOUT_MS,
);

test(
  'works with jest and esbuild, and passes publint and are-the-types-wrong',
  async () => {
    const project = newProject();
    cpSync(join(ROOT, 'test/process/fixtures/toolchain'), project, { recursive: true });
    await runIn(project, 'npm', ...INSTALL, '--ignore-scripts', tarball);
    // Each tool fails the test by its exit code.
    const runTool = (name: string, ...args: string[]) =>
      runIn(project, join(project, 'node_modules/.bin', name), ...args);
    await runTool('publint', '--strict', tarball);
    await runTool('attw', tarball);
    await runTool('jest', '--cacheDirectory', join(project, 'cache'));

    await using store = await createTestStore();
    const outfile = join(project, 'bundle.js');
    const { warnings } = await build({
      entryPoints: [join(project, 'bundled.mjs')],
      bundle: true,
      platform: 'node',
      outfile,
    });
    expect(warnings).toEqual([]);
    expect(await runIn(project, process.execPath, outfile, store.url)).toBe('1970-01-01T00:00:00.005Z\n');
  },
  INSTALL_TIMEOUT_MS,
);
