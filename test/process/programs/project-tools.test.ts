/** A directory among the tools of a project: Git, nodemon, and the file tracer behind standalone builds. */
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { build } from 'esbuild';
import { afterEach, beforeAll, expect, test } from 'vitest';
import { installPackages, PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import { waitFor } from '../../../bench/support/wait.js';
import {
  cleanUp,
  newDirectory,
  quoin,
  ROOT,
  runNode,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';
import { runIn } from '../../support/processes/installation.js';
import { requireTools } from '../../support/tools.js';

requireTools('git', 'redis-packages');

interface Tracer {
  nodeFileTrace(
    entries: readonly string[],
    options: { readonly base: string },
  ): Promise<{ fileList: Set<string>; reasons: Map<string, { parents: Set<string> }> }>;
}

beforeAll(installPackages);
afterEach(cleanUp);

test('Git ignores the directories of a new store and a new cluster', async () => {
  const project = newDirectory();
  await runIn(project, 'git', 'init', '-q');
  writeFileSync(join(project, 'app.js'), '');
  await using _store = await quoin.open(join(project, 'data'), { shared: true });
  await using _cluster = await quoin.startCluster({ nodes: 1, dir: join(project, 'cluster') });
  expect(await runIn(project, 'git', 'status', '--porcelain')).toBe('?? app.js\n');
});

test('a folder with only a .gitignore opens and keeps it, and an existing store gets none', async () => {
  const directory = newDirectory();
  const path = join(directory, '.gitignore');
  writeFileSync(path, '*\n!.gitignore\n');
  await (await quoin.open(directory)).close();
  expect(readFileSync(path, 'utf8')).toBe('*\n!.gitignore\n');
  rmSync(path);
  await (await quoin.open(directory)).close();
  expect(existsSync(path)).toBe(false);
});

test("nodemon starts the README's program once, and once more for a change", async () => {
  const directory = newDirectory();
  const modules = join(directory, 'node_modules');
  mkdirSync(modules);
  symlinkSync(ROOT, join(modules, 'quoin'));
  for (const name of ['tsx', 'zod']) symlinkSync(join(ROOT, 'node_modules', name), join(modules, name));
  const [, code = ''] = /^```ts\n(.*?)^```/ms.exec(readFileSync(join(ROOT, 'README.md'), 'utf8')) ?? [];
  writeFileSync(join(directory, 'shop.mts'), code);
  // Creating a file and filling it are two changes to nodemon, while a rename is one.
  const settings = join(newDirectory(), 'settings.json');
  writeFileSync(settings, '{}');
  const script = join(PACKAGES_FOLDER, 'node_modules/nodemon/bin/nodemon.js');
  const flags = ['--no-update-notifier', '--ext', 'mts,json', '--exec', `"${process.execPath}" --import tsx`];
  const nodemon = await runNode([script, ...flags, 'shop.mts'], { directory });
  const count = (text: string): number => nodemon.output().split(text).length - 1;
  const countStartsAfter = async (runs: number): Promise<number> => {
    const isDecided = (): boolean => count('clean exit') >= runs || count('] starting') > runs;
    await waitFor('the program to end', TIMEOUT_MS, () => isDecided() || undefined);
    return count('] starting');
  };
  try {
    expect(await countStartsAfter(1)).toBe(1);
    renameSync(settings, join(directory, 'settings.json'));
    expect(await countStartsAfter(2)).toBe(2);
    expect(count('welcome, ada')).toBe(2);
  } finally {
    // This signal lets nodemon end its child.
    await nodemon.stop('SIGTERM');
  }
});

test('a copy of the traced files serves a shared directory and its dashboard', async () => {
  const tracer = createRequire(`${PACKAGES_FOLDER}/`)('@vercel/nft') as Tracer;
  const entries = ['dist/src/index.cjs', 'dist/src/index.js'];
  const { fileList, reasons } = await tracer.nodeFileTrace(
    entries.map((entry) => join(ROOT, entry)),
    { base: ROOT },
  );
  expect([...(reasons.get('dist/src/traced-files.cjs')?.parents ?? [])]).toEqual(
    expect.arrayContaining(entries),
  );
  // Only a node with peers starts this thread.
  expect(fileList).toContain('dist/src/env/real/pulse-worker.js');
  const directory = newDirectory();
  for (const path of fileList)
    cpSync(
      join(ROOT, path),
      join(directory, path.startsWith('node_modules/') ? '' : 'node_modules/quoin', path),
    );
  const code = `import { open } from 'quoin';
    const store = await open('./.data');
    setInterval(() => {}, 60_000);
    console.log('visits:', await store.bucket().increment('visits'));`;
  writeFileSync(join(directory, 'server.mjs'), code);
  const server = await runNode(['server.mjs'], { directory, environment: { NODE_PATH: '' } });
  await server.line((text) => text === 'visits: 1', TIMEOUT_MS);
  // The command only relays the page of the server's node.
  const tool = await runNode([join(ROOT, 'dist/src/cli/main.js'), 'dashboard', '--url', './.data'], {
    directory,
  });
  const url = await waitFor('the address', TIMEOUT_MS, () => /(http\S+)\n/.exec(tool.output())?.[1]);
  expect(await (await fetch(url)).text()).toContain('<title>Quoin</title>');
});

test('a bundler that follows the reference for tracers, as Turbopack does, takes in no other file', async () => {
  const entry = 'dist/src/traced-files.cjs';
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: [entry],
    bundle: true,
    platform: 'node',
    write: false,
    metafile: true,
    logLevel: 'silent',
  });
  expect(Object.keys(metafile.inputs).sort()).toEqual([entry, 'dist/src/traced-list-empty.mjs']);
});
