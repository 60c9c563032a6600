/**
 * Second half of the build: puts the sources and the packages that they use into few files in `dist`. Node.js takes about a
 * millisecond to find and load a module, and a node needs more than a thousand: bundled it starts in half the time.
 *
 * Modules end up in other files than their own. What must find a file by its path asks `src/base/source-folder.ts`.
 *
 * Packages with native code, and those that the user brings along, stay outside: they are the package's dependencies. The
 * licences of the others are gathered in `dist/THIRD-PARTY-LICENSES.txt`.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { buildDashboard } from './dashboard.mjs';

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '..');
const OUTPUT = join(ROOT, 'dist');

/** What is imported or run by its path. */
const ENTRIES = [
  'src/index.ts',
  'src/cli/main.ts',
  'src/embed/worker.ts',
  'src/testing/index.ts',
  'src/testing/worker.ts',
  'sim/main.ts',
  'bench/main.ts',
  'bench/apply.ts',
  'bench/bare-resp-server.ts',
  'bench/memory-engine.ts',
  'bench/minimal-server.ts',
  'bench/slow-node.ts',
  'bench/slow-sync.ts',
  'bench/without.ts',
];

const { dependencies, peerDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));

/** What all that Node.js runs has in common. */
const SHARED = {
  absWorkingDir: ROOT,
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node20',
  inject: ['scripts/node-globals.mjs'],
  external: Object.keys({ ...dependencies, ...peerDependencies }),
  // Packages in the older module format ask for Node's own modules by `require`, which ES modules do not have.
  banner: {
    js: "import { createRequire as createRequireOfChunk } from 'node:module'; const require = createRequireOfChunk(import.meta.url);",
  },
  sourcemap: true,
  sourcesContent: false,
  logLevel: 'warning',
};

const { metafile } = await build({
  ...SHARED,
  entryPoints: ENTRIES,
  outdir: OUTPUT,
  outbase: ROOT,
  chunkNames: 'src/chunks/[name]-[hash]',
  splitting: true,
  metafile: true,
});

/**
 * The command line with the commands on keys alone, in one file: they are over sooner than Node.js loads the many files that their parts share with
 * other commands. `bin/quoin` chooses it.
 */
const KEY_COMMANDS = 'dist/src/cli/keys.js';
await build({
  ...SHARED,
  entryPoints: ['src/cli/main.ts'],
  outfile: KEY_COMMANDS,
  plugins: [
    {
      name: 'commands-on-keys',
      setup({ onResolve }) {
        onResolve({ filter: /^\.\/commands\// }, ({ path, kind }) =>
          kind === 'dynamic-import' && !/\/(get|put|del|scan)\.js$/.test(path)
            ? { path, external: true }
            : undefined,
        );
      },
    },
  ],
});

/** The pulse thread shares no chunks, so that it loads only what it needs. */
const PULSE_WORKER = 'dist/src/env/real/pulse-worker.js';
await build({
  ...SHARED,
  entryPoints: ['src/env/real/pulse-worker.ts'],
  outfile: PULSE_WORKER,
  sourcemap: false,
});

/** Applications bundle the client, so each of its builds is one file without `import.meta` or `createRequire`. */
const CLIENTS = [
  { outfile: 'dist/src/client/index.js', format: 'esm', platform: 'node', inject: SHARED.inject },
  // These two import nothing, because browsers and edge runtimes have none of Node.js's modules.
  { outfile: 'dist/src/client/portable.js', format: 'esm', platform: 'neutral' },
  { outfile: 'dist/src/client/index.cjs', format: 'cjs', platform: 'neutral' },
];
for (const client of CLIENTS)
  await build({
    absWorkingDir: ROOT,
    entryPoints: ['src/client/index.ts'],
    bundle: true,
    target: 'es2022',
    logLevel: 'warning',
    ...client,
  });

/** Jest loads only CommonJS unless it is configured otherwise. The nodes' threads still run the ES modules. */
await build({
  ...SHARED,
  entryPoints: ['src/index.ts', 'src/testing/index.ts'],
  outdir: OUTPUT,
  outbase: ROOT,
  outExtension: { '.js': '.cjs' },
  format: 'cjs',
  define: { 'import.meta.url': 'urlOfThisFile' },
  banner: { js: "'use strict'; const urlOfThisFile = require('node:url').pathToFileURL(__filename).href;" },
  sourcemap: false,
});

/** Copies the declarations that the entries reach to `.d.cts` files, from which TypeScript learns that they can be required. */
function writeCommonJsDeclarations() {
  const modules = new Set(
    ['index', 'client/index', 'testing/index'].map((name) => join(OUTPUT, 'src', name)),
  );
  for (const module of modules) {
    const text = readFileSync(`${module}.d.ts`, 'utf8').replace(
      /(?<=(?:from |import[ (])['"])(\.[^'"]*)\.js(?=['"])/g,
      (_, path) => {
        modules.add(join(dirname(module), path));
        return `${path}.cjs`;
      },
    );
    writeFileSync(`${module}.d.cts`, text);
  }
}

const dashboard = await buildDashboard(ROOT);

/** Removes what earlier builds have left. */
function removeStaleFiles() {
  const written = new Set(
    [
      ...Object.keys(metafile.outputs),
      PULSE_WORKER,
      KEY_COMMANDS,
      `${KEY_COMMANDS}.map`,
      ...CLIENTS.map(({ outfile }) => outfile),
    ].map((path) => join(ROOT, path)),
  );
  for (const entry of readdirSync(OUTPUT, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile() && /\.(js(\.map)?|d\.cts)$/.test(entry.name) && !written.has(path)) rmSync(path);
  }
}

/** The folders of the packages that were bundled. */
function bundledPackages() {
  const folders = new Set();
  for (const { inputs } of [metafile, dashboard].flatMap(({ outputs }) => Object.values(outputs)))
    for (const path of Object.keys(inputs)) {
      const folder = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0];
      if (folder !== undefined) folders.add(folder);
    }
  return [...folders].sort();
}

function licenceOf(folder) {
  const { name, version, license } = JSON.parse(readFileSync(join(ROOT, folder, 'package.json'), 'utf8'));
  const texts = readdirSync(join(ROOT, folder))
    .filter((file) => /^(licen[cs]e|notice|copying)/i.test(file))
    .map((file) => readFileSync(join(ROOT, folder, file), 'utf8').trim());
  return [`${name} ${version} (${license})`, ...texts].join('\n\n');
}

removeStaleFiles();
writeCommonJsDeclarations();
writeFileSync(
  join(OUTPUT, 'THIRD-PARTY-LICENSES.txt'),
  `${bundledPackages()
    .map(licenceOf)
    .join(`\n\n${'-'.repeat(80)}\n\n`)}\n`,
);
