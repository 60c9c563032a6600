/**
 * The recipes of `docs/develop/frameworks.md` in new projects, from the dev server to a copied build. `lifecycle.test.ts` and
 * `test/client/lazy` prove the promises of `Quoin` on which they rest.
 */
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { type RunningProcess, startProcess } from '../../../bench/support/processes.js';
import { waitFor } from '../../../bench/support/wait.js';
import { freePorts } from '../../../src/embed/ports.js';
import { cleanUp, end, newDirectory, ROOT, TIMEOUT_MS } from '../../support/processes/applications.js';
import { INSTALL, INSTALL_TIMEOUT_MS, runIn } from '../../support/processes/installation.js';
import { requireTools } from '../../support/tools.js';

requireTools('npm-registry');

interface Framework {
  readonly name: string;
  /** Creates the project `shop` in a folder. */
  scaffold(parent: string): unknown;
  /** The file that the recipe's block without a file name changes, and the text that it replaces. */
  readonly edit?: readonly [file: string, replaced: RegExp];
  readonly dev: string;
  readonly reloadsWorker: boolean;
  readonly deployed: readonly string[];
  readonly server: string;
  readonly exitCode: number;
}

function writeProjectFile(project: string, file: string, text: string): void {
  mkdirSync(dirname(join(project, file)), { recursive: true });
  writeFileSync(join(project, file), text);
}

function replaceInFile(path: string, pattern: RegExp, replacement: string): void {
  const text = readFileSync(path, 'utf8');
  expect(text).toMatch(pattern);
  writeFileSync(
    path,
    text.replace(pattern, () => replacement),
  );
}

const runGenerator = (command: string) => (parent: string) =>
  runIn(parent, 'npx', '--yes', ...command.split(' '));

/** Nuxt's generator downloads its template from outside the registry, so the minimal project is written here. */
function scaffoldNuxt(parent: string): void {
  const manifest = { type: 'module', scripts: { build: 'nuxt build' }, dependencies: { nuxt: '4.7.1' } };
  writeProjectFile(parent, 'shop/package.json', JSON.stringify(manifest));
  writeProjectFile(
    parent,
    'shop/nuxt.config.ts',
    "export default defineNuxtConfig({ compatibilityDate: '2025-07-15' });",
  );
  writeProjectFile(parent, 'shop/app/app.vue', '<template><NuxtWelcome /></template>');
}

async function scaffoldNext(parent: string): Promise<void> {
  await runGenerator('create-next-app@16.4.3 shop --yes --skip-install --disable-git')(parent);
  // The build would download these fonts.
  replaceInFile(
    join(parent, 'shop/app/layout.tsx'),
    /import .* from "next\/font\/google";/,
    'const Geist = (font: { variable: string; subsets: string[] }) => font, Geist_Mono = Geist;',
  );
}

const FRAMEWORKS: readonly Framework[] = [
  {
    name: 'SvelteKit',
    scaffold: runGenerator(
      'sv@0.17.1 create shop --template minimal --types ts --add sveltekit-adapter=adapter:node --no-install',
    ),
    edit: ['src/lib/server/db.ts', /^export const db = .*/m],
    dev: 'node_modules/.bin/vite dev --host 127.0.0.1 --port PORT',
    reloadsWorker: true,
    deployed: ['build', 'package.json', 'node_modules'],
    server: 'build',
    exitCode: 0,
  },
  {
    name: 'Nuxt',
    scaffold: scaffoldNuxt,
    dev: 'node_modules/.bin/nuxt dev --host 127.0.0.1 --port PORT',
    reloadsWorker: true,
    deployed: ['.output'],
    server: '.output/server/index.mjs',
    exitCode: 0,
  },
  {
    name: 'Next.js',
    scaffold: scaffoldNext,
    edit: ['next.config.ts', /\/\* config options here \*\//],
    dev: 'node_modules/.bin/next dev --hostname 127.0.0.1',
    reloadsWorker: false,
    deployed: ['.next/standalone'],
    server: '.next/standalone/server.js',
    exitCode: 143,
  },
];

/** Returns the path of the module that declares the store. */
function applyRecipe(project: string, { name, edit }: Framework): string {
  const sections = readFileSync(join(ROOT, 'docs/develop/frameworks.md'), 'utf8').split(/^## /m);
  const listBlocks = (text: string) => [...text.matchAll(/^```[tj]s\n(.*?)^```/gms)].map(([, code]) => code!);
  const recipe = sections.find((section) => section.startsWith(name))!;
  const module = /the module as `(.*?)`/.exec(recipe)![1]!;
  writeProjectFile(project, module, listBlocks(sections[0]!)[0]!);
  writeProjectFile(project, 'migrate.mjs', `import { db } from './${module}'; await db.prepare();`);
  for (const code of listBlocks(recipe)) {
    const [, file] = /^\/\/ (\S+)\n/.exec(code) ?? [];
    if (file === undefined) replaceInFile(join(project, edit![0]), edit![1], code);
    else writeProjectFile(project, file, code);
  }
  return join(project, module);
}

interface WebServer {
  readonly program: RunningProcess;
  readonly url: string;
}

async function startServer(command: string, directory: string, variables = {}): Promise<WebServer> {
  const port = String((await freePorts(1))[0]);
  const environment = { ...variables, HOST: '127.0.0.1', HOSTNAME: '127.0.0.1', PORT: port };
  const program = await startProcess('node', command.replace('PORT', port).split(' '), {
    directory,
    environment,
  });
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') process.stderr.write(program.output());
    // This signal lets a dev server end its children.
    await program.stop('SIGTERM');
  });
  return { program, url: `http://127.0.0.1:${port}/users` };
}

/** Resolves to the user's status once the worker has set it. */
function signUp({ url }: WebServer, email: string): Promise<string> {
  const request = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ email }),
  };
  return waitFor(
    `the job of ${email}`,
    TIMEOUT_MS,
    async () => {
      expect((await fetch(url, request)).status).toBe(204);
      return (await listUsers(url)).find((row) => row.email === email && row.status !== 'new')?.status;
    },
    500,
  );
}

async function listUsers(url: string) {
  return ((await (await fetch(url)).json()) as { rows: { email: string; status: string }[] }).rows;
}

beforeAll(() => {
  for (const name of ['NEXT_TELEMETRY_DISABLED', 'NUXT_TELEMETRY_DISABLED']) vi.stubEnv(name, '1');
  // The frameworks behave differently under a test runner.
  for (const name of ['NODE_ENV', 'TEST', 'VITEST', 'QUOIN_URL']) vi.stubEnv(name, undefined);
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await cleanUp();
});

test.each(FRAMEWORKS)(
  'the recipe for $name keeps its data from the dev server through a rebuild to a copied build',
  async (framework) => {
    const parent = newDirectory();
    const project = join(parent, 'shop');
    await framework.scaffold(parent);
    await runIn(project, 'npm', ...INSTALL, '--install-links', ROOT, 'zod@4');
    const module = applyRecipe(project, framework);
    const environment = { QUOIN_URL: join(parent, 'store') };

    await runIn(project, 'npm', 'run', 'build');
    expect(existsSync(join(project, '.data/quoin'))).toBe(false);

    const dev = await startServer(framework.dev, project);
    expect(await signUp(dev, 'ada@example.com')).toBe('welcomed');
    expect((await fetch(new URL('/', dev.url))).status).toBe(200);
    replaceInFile(module, /'welcomed'/, "'greeted'");
    let attempts = 0;
    if (framework.reloadsWorker)
      await waitFor(
        'the new worker',
        TIMEOUT_MS,
        async () => (await signUp(dev, `user${attempts++}@example.com`)) === 'greeted' || undefined,
        3000,
      );
    await dev.program.stop('SIGTERM');

    // The build of a new version must neither migrate the store nor copy it.
    replaceInFile(
      module,
      /key: \['email'\]/,
      "key: ['email'], indexes: { byStatus: ['status'] }, version: 2",
    );
    const readStarts = () => readFileSync(join(project, '.data/quoin/starts.json'), 'utf8');
    const starts = readStarts();
    await runIn(project, 'npm', 'run', 'build');
    expect(readStarts()).toBe(starts);
    await runIn(project, 'node', 'migrate.mjs');

    const image = join(parent, 'image');
    for (const path of framework.deployed)
      cpSync(join(project, path), join(image, path), { recursive: true, verbatimSymlinks: true });
    expect(existsSync(join(image, framework.deployed[0]!, '.data'))).toBe(false);
    renameSync(join(project, '.data/quoin'), environment.QUOIN_URL);
    rmSync(project, { recursive: true });

    for (const email of ['bob@example.com', 'eve@example.com']) {
      const server = await startServer(framework.server, image, environment);
      expect(await signUp(server, email)).toBe('greeted');
      expect(await listUsers(server.url)).toContainEqual({ email: 'ada@example.com', status: 'welcomed' });
      process.kill(server.program.pid, 'SIGTERM');
      expect(await end(server.program)).toBe(framework.exitCode);
    }
  },
  2 * INSTALL_TIMEOUT_MS,
);
