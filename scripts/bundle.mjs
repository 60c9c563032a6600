/**
 * Second half of the build: puts the sources and the packages that they use into few files in `dist`. Node.js takes about a
 * millisecond to find and load a module, and a node needs more than a thousand: bundled it starts in half the time.
 *
 * Modules end up in other files than their own. What must find a file by its path asks `src/base/source-folder.ts`.
 *
 * Packages with native code, and those that the user brings along, stay outside: they are the package's dependencies. The
 * licences of the others are gathered in `dist/THIRD-PARTY-LICENSES.txt`, and `dist/bom.cdx.json` lists them.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { buildDashboard, DASHBOARD } from './dashboard.mjs';
import { writeTracedFiles } from './traced-files.mjs';

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '..');
const OUTPUT = join(ROOT, 'dist');
/** The compiler writes here, also declarations that the package does not need. */
const DECLARATIONS = join(OUTPUT, '.declarations');

const readManifest = (folder) => JSON.parse(readFileSync(join(ROOT, folder, 'package.json'), 'utf8'));
const { dependencies, peerDependencies } = readManifest('.');

/** Fastify requires these for schemas, `inject` and its own log, none of which Quoin's servers use. */
const UNUSED_BY_FASTIFY = /^(@fastify\/(ajv|fast-json-stringify)-compiler|light-my-request|pino)$/;

/** A thread parses and keeps the whole text of each file that it loads, including code that never runs. */
const omitUnusedPackages = {
  name: 'omit-unused-packages',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: UNUSED_BY_FASTIFY }, ({ path, importer }) =>
      /node_modules[\\/]fastify[\\/]/.test(importer) ? { path, namespace: 'omitted' } : undefined,
    );
    onLoad({ filter: /./, namespace: 'omitted' }, ({ path }) => ({
      contents: `throw new Error('the build of Quoin omits ${path}');`,
    }));
    // This package does not declare that importing it has no effect, so it would stay where nothing calls it.
    onResolve({ filter: /^yaml$/ }, ({ path }) => ({
      path: fileURLToPath(import.meta.resolve(path)),
      sideEffects: false,
    }));
  },
};

/**
 * These load faster by `require`. The CommonJS build of `lmdb` has fewer files. An import of a module of Node.js calls all its getters,
 * which load the root certificates, Web Crypto and the WebSocket client.
 */
const REQUIRED_MODULES = /^(lmdb|node:(crypto|http|tls))$/;

const preferRequire = {
  name: 'prefer-require',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: REQUIRED_MODULES }, ({ path, kind }) =>
      kind === 'import-statement' ? { path, namespace: 'required' } : undefined,
    );
    onLoad({ filter: /./, namespace: 'required' }, ({ path }) => ({
      contents: `module.exports = require('${path}');`,
    }));
  },
};

/** Leaves the other commands out of a build of the command line. */
function keepCommands(names) {
  return {
    name: 'keep-commands',
    setup({ onResolve }) {
      // Only a command on a directory needs this program, and `start` has no `--url`.
      onResolve({ filter: /^\.\/attach-tool\.js$/ }, () => ({
        path: names.includes('start') ? 'omitted:attach-tool' : './directory/attach-tool.js',
        external: true,
      }));
      onResolve({ filter: /^\.\/commands\// }, ({ path, kind }) =>
        kind === 'dynamic-import' && !names.includes(basename(path, '.js'))
          ? { path: `omitted:${path}`, external: true }
          : undefined,
      );
    },
  };
}

/** These are loaded only beside a node. */
const NODE_ADDITIONS =
  /[\\/](api[\\/](servers|grpc[\\/]index|resp[\\/]server)|grpc-clients|bench[\\/](checkpoint-signal|lifecycle-probe|without))\.ts$/;

/** Each of them uses other modules of the node, which would cut it into dozens of chunks. If they import all of it, it stays whole. */
const keepNodeWhole = {
  name: 'keep-node-whole',
  setup({ onLoad }) {
    onLoad({ filter: NODE_ADDITIONS }, ({ path }) => ({
      contents: `${readFileSync(path, 'utf8')}import ${JSON.stringify(join(ROOT, 'src/api/serve.ts'))};`,
      loader: 'ts',
    }));
  },
};

/** An embedded node, or its handle, loads these while the application runs. */
const isLoadedLate = (source) =>
  NODE_ADDITIONS.test(`/${source}`) ||
  /^src\/(embed\/(configuration-check|sharing\/shared-store)|access\/rules)\.ts$/.test(source);

/** If `require` fails, the `import` after it does the work or reports the error. */
const REQUIRE_CHUNK =
  'function requireChunk(path) { if (process.features.require_module && !process.versions.pnp) try { require(path); } catch {} }';

/**
 * `import()` reads through the thread pool of Node.js, which the application may fill for seconds. So `require` loads each late
 * chunk first, and the import finds it in the cache. The import stays for tracers, and for versions that cannot require an ES module.
 */
function requireLateChunks({ outputs }) {
  for (const [output, { imports }] of Object.entries(outputs)) {
    const late = imports.filter(
      ({ kind, path }) => kind === 'dynamic-import' && isLoadedLate(outputs[path]?.entryPoint),
    );
    if (late.length === 0) continue;
    const names = new Set(late.map(({ path }) => basename(path)));
    const file = join(ROOT, output);
    const text = readFileSync(file, 'utf8').replace(/\bimport\(\s*"([^"]+)"\s*\)/g, (call, path) =>
      names.has(basename(path)) ? `(requireChunk("${path}"),${call})` : call,
    );
    writeFileSync(file, text.replace(/^(?=\/\/# sourceMappingURL=)/m, `${REQUIRE_CHUNK}\n`));
  }
}

/** What all that Node.js runs has in common. */
const SHARED = {
  absWorkingDir: ROOT,
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node26',
  define: { Buffer: '$Buffer' },
  inject: ['scripts/node-globals.mjs'],
  external: Object.keys({ ...dependencies, ...peerDependencies }),
  // Packages in the older module format ask for Node's own modules by `require`, which ES modules do not have.
  banner: {
    js: "import { createRequire as createRequireOfChunk } from 'node:module'; const require = createRequireOfChunk(import.meta.url);",
  },
  plugins: [omitUnusedPackages],
  // Names stay for stack traces, and lines stay short because Node.js prints the line of an uncaught error.
  minifyWhitespace: true,
  lineLimit: 120,
  sourcemap: true,
  sourcesContent: false,
  logLevel: 'warning',
};

const KEY_COMMANDS = ['get', 'put', 'del', 'scan'];
const toCommandLine = (name) => ({ in: 'src/cli/main.ts', out: `src/cli/${name}` });

/**
 * The files that are imported or run by their paths. Entries of one program share their modules, in a chunk for each set of entries
 * and dynamic imports that use them. So whatever must start quickly is a program of its own, which has few chunks.
 */
const PROGRAMS = [
  { entryPoints: ['src/index.ts', 'src/testing/index.ts'] },
  {
    // Benchmarks preload the last three into a node, whose modules they change.
    entryPoints: [
      toCommandLine('start'),
      'src/embed/worker.ts',
      'bench/checkpoint-signal.ts',
      'bench/lifecycle-probe.ts',
      'bench/without.ts',
    ],
    plugins: [omitUnusedPackages, preferRequire, keepNodeWhole, keepCommands(['start'])],
  },
  {
    entryPoints: [toCommandLine('keys')],
    plugins: [omitUnusedPackages, keepCommands(KEY_COMMANDS)],
    splitting: false,
  },
  { entryPoints: ['src/cli/directory/attach-tool.ts'], splitting: false },
  { entryPoints: ['src/env/real/pulse-worker.ts'] },
  { entryPoints: ['bench/application-main.ts'] },
  {
    entryPoints: [
      toCommandLine('all'),
      'src/testing/worker.ts',
      'sim/main.ts',
      'bench/main.ts',
      'bench/apply.ts',
      'bench/bare-resp-server.ts',
      'bench/lifecycle.ts',
      'bench/cold/slow-file-server.ts',
      'bench/memory-engine.ts',
      'bench/minimal-server.ts',
      'bench/slow-node.ts',
      'bench/slow-sync.ts',
    ],
  },
];

const metafiles = [];
for (const program of PROGRAMS) {
  const { metafile } = await build({
    ...SHARED,
    outdir: OUTPUT,
    outbase: ROOT,
    chunkNames: 'src/chunks/[name]-[hash]',
    splitting: true,
    metafile: true,
    ...program,
  });
  requireLateChunks(metafile);
  metafiles.push(metafile);
}

const COMMAND_LINE = 'dist/src/cli/main.js';
writeFileSync(
  join(ROOT, COMMAND_LINE),
  `const command = process.argv[2];
if (command === 'start') await import('./start.js');
else if (${JSON.stringify(KEY_COMMANDS)}.includes(command)) await import('./keys.js');
else await import('./all.js');
`,
);

/** Applications bundle the client, so each of its builds is one file without `import.meta` or `createRequire`. */
const CLIENTS = [
  {
    outfile: 'dist/src/client/index.js',
    format: 'esm',
    platform: 'node',
    define: SHARED.define,
    inject: SHARED.inject,
  },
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
    mainFields: ['module', 'main'],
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
  define: { ...SHARED.define, 'import.meta.url': 'urlOfThisFile' },
  banner: { js: "'use strict'; const urlOfThisFile = require('node:url').pathToFileURL(__filename).href;" },
  sourcemap: false,
});

/** Copies the declarations that the entries reach. From a second copy, in `.d.cts` files, TypeScript learns that they can be required. */
function writeDeclarations() {
  const modules = new Set(['index', 'client/index', 'testing/index'].map((name) => join('src', name)));
  for (const module of modules) {
    const text = readFileSync(join(DECLARATIONS, `${module}.d.ts`), 'utf8');
    const commonJs = text.replace(/(?<=(?:from |import[ (])['"])(\.[^'"]*)\.js(?=['"])/g, (_, path) => {
      modules.add(join(dirname(module), path));
      return `${path}.cjs`;
    });
    mkdirSync(join(OUTPUT, dirname(module)), { recursive: true });
    writeFileSync(join(OUTPUT, `${module}.d.ts`), text);
    writeFileSync(join(OUTPUT, `${module}.d.cts`), commonJs);
  }
}

const dashboard = await buildDashboard(ROOT);

/** Matches the scripts that the threads of an embedded node run. */
const THREAD_SCRIPT = /^dist\/src\/(embed|env)\/.*\.js$/;
writeTracedFiles(ROOT, {
  scripts: metafiles
    .flatMap(({ outputs }) => Object.keys(outputs))
    .filter((path) => THREAD_SCRIPT.test(path)),
  assets: [DASHBOARD],
});

/** Removes what earlier builds have left. */
function removeStaleFiles() {
  const written = new Set(
    [
      ...metafiles.flatMap(({ outputs }) => Object.keys(outputs)),
      COMMAND_LINE,
      ...CLIENTS.map(({ outfile }) => outfile),
    ].map((path) => join(ROOT, path)),
  );
  for (const entry of readdirSync(OUTPUT, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (
      entry.isFile() &&
      /\.(js(\.map)?|d\.c?ts)$/.test(entry.name) &&
      !path.startsWith(DECLARATIONS) &&
      !written.has(path)
    )
      rmSync(path);
  }
}

/** The folders of the packages that were bundled. */
function bundledPackages() {
  const folders = new Set();
  for (const { inputs } of [...metafiles, dashboard].flatMap(({ outputs }) => Object.values(outputs)))
    for (const path of Object.keys(inputs)) {
      const folder = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0];
      if (folder !== undefined) folders.add(folder);
    }
  return [...folders].sort();
}

function licenceOf(folder) {
  const { name, version, license } = readManifest(folder);
  const texts = readdirSync(join(ROOT, folder))
    .filter((file) => /^(licen[cs]e|notice|copying)/i.test(file))
    .map((file) => readFileSync(join(ROOT, folder, file), 'utf8').trim());
  return [`${name} ${version} (${license})`, ...texts].join('\n\n');
}

function toComponent(folder) {
  const { name, version, license } = readManifest(folder);
  const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`;
  return { type: 'library', name, version, purl, licenses: [{ expression: license }] };
}

/** A user's `npm audit` sees no bundled package, so scanners get this list in the format CycloneDX. */
function writeBillOfMaterials() {
  const components = new Map(
    bundledPackages()
      .map(toComponent)
      .map((one) => [one.purl, one]),
  );
  const bill = {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { component: toComponent('.') },
    components: [...components.values()],
  };
  writeFileSync(join(OUTPUT, 'bom.cdx.json'), `${JSON.stringify(bill, undefined, 2)}\n`);
}

removeStaleFiles();
writeBillOfMaterials();
writeDeclarations();
writeFileSync(
  join(OUTPUT, 'THIRD-PARTY-LICENSES.txt'),
  `${bundledPackages()
    .map(licenceOf)
    .join(`\n\n${'-'.repeat(80)}\n\n`)}\n`,
);
