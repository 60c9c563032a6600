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
  'src/client/index.ts',
  'src/cli/main.ts',
  'src/embed/worker.ts',
  'src/testing/index.ts',
  'src/testing/worker.ts',
  'sim/main.ts',
  'bench/main.ts',
  'bench/apply.ts',
  'bench/bare-resp-server.ts',
  'bench/memory-engine.ts',
  'bench/slow-node.ts',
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

/** The client for browsers and edge runtimes, which have none of Node.js's modules: a file by itself that imports nothing. */
const PORTABLE_CLIENT = 'dist/src/client/portable.js';
await build({
  absWorkingDir: ROOT,
  entryPoints: ['src/client/index.ts'],
  outfile: PORTABLE_CLIENT,
  bundle: true,
  platform: 'neutral',
  format: 'esm',
  target: 'es2022',
  logLevel: 'warning',
});

/** `quoin/testing` for jest, which loads CommonJS only unless it is configured otherwise. The nodes' thread still runs the ES modules. */
await build({
  ...SHARED,
  entryPoints: ['src/testing/index.ts'],
  outfile: 'dist/src/testing/index.cjs',
  format: 'cjs',
  define: { 'import.meta.url': 'urlOfThisFile' },
  banner: { js: "'use strict'; const urlOfThisFile = require('node:url').pathToFileURL(__filename).href;" },
  sourcemap: false,
});

const dashboard = await buildDashboard(ROOT);

/** Removes what earlier builds have left. */
function removeStaleFiles() {
  const written = new Set(
    [...Object.keys(metafile.outputs), KEY_COMMANDS, `${KEY_COMMANDS}.map`, PORTABLE_CLIENT].map((path) =>
      join(ROOT, path),
    ),
  );
  for (const entry of readdirSync(OUTPUT, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile() && /\.js(\.map)?$/.test(entry.name) && !written.has(path)) rmSync(path);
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
writeFileSync(
  join(OUTPUT, 'THIRD-PARTY-LICENSES.txt'),
  `${bundledPackages()
    .map(licenceOf)
    .join(`\n\n${'-'.repeat(80)}\n\n`)}\n`,
);
