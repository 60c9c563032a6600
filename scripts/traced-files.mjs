/**
 * Names the files that Quoin finds by computed paths: the scripts of its threads, the dashboard's page and the binary of `lmdb`.
 * A file tracer, as behind `output: 'standalone'` of Next.js, copies only what it finds in the text of the modules.
 *
 * Invariant: none of this code runs, and no bundler reaches the list, because it would fail on the binaries. Turbopack follows the
 * same references when it bundles as when it traces. Only bundlers set the condition `module`, for which `imports` in `package.json`
 * leads to an empty module instead of the list.
 */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, posix } from 'node:path';

const FOLDER = 'dist/src';
const NAME = 'traced-files.cjs';
/** The list is CommonJS, so that tracers resolve its packages as the node's thread does. */
const LIST_NAME = 'traced-list.cjs';
/** The condition `module` must lead to an ES module. */
const EMPTY_LIST_NAME = 'traced-list-empty.mjs';

/** The package of each platform has some of these. They serve every version of Node.js. */
const BINARIES = ['node.napi.glibc.node', 'node.napi.musl.node', 'node.napi.node'];

function listLmdbFiles() {
  const manifest = join(dirname(createRequire(import.meta.url).resolve('lmdb')), '../package.json');
  const { optionalDependencies } = JSON.parse(readFileSync(manifest, 'utf8'));
  // `lmdb` resolves the package itself, and then lists its folder.
  return Object.keys(optionalDependencies).flatMap((name) => [
    name,
    ...BINARIES.map((binary) => `${name}/${binary}`),
  ]);
}

/** The paths of `scripts` and `assets` are relative to `root`. */
export function writeTracedFiles(root, { scripts, assets }) {
  const quote = (path) => `'./${posix.relative(FOLDER, path)}'`;
  const lines = [
    '// File tracers read this list. It is never run.',
    ...scripts.map((path) => `import(${quote(path)});`),
    ...assets.map(
      (path) => `require('node:fs').readFileSync(require('node:path').join(__dirname, ${quote(path)}));`,
    ),
    // Tracers do not recognize the `require` that the banner of the chunks creates.
    "require('lmdb');",
    // Within `try`, the files of other platforms are optional.
    ...listLmdbFiles().map((name) => `try { require('${name}'); } catch {}`),
  ];
  writeFileSync(join(root, FOLDER, LIST_NAME), `${lines.join('\n')}\n`);
  writeFileSync(join(root, FOLDER, EMPTY_LIST_NAME), 'export {};\n');
  writeFileSync(join(root, FOLDER, NAME), "require('#traced-list');\n");
  // `@vercel/nft` follows the path, and Turbopack the argument of `fork`.
  const references = {
    'index.js': [
      "import { fork as forkForTracers } from 'node:child_process';",
      `function nameTracedFiles() { return [new URL('./${NAME}', import.meta.url), forkForTracers('./${NAME}')]; }`,
    ],
    'index.cjs': [
      `function nameTracedFiles() { return [require('node:path').join(__dirname, '${NAME}'), require('node:child_process').fork('./${NAME}')]; }`,
    ],
  };
  for (const [entry, added] of Object.entries(references))
    appendFileSync(join(root, FOLDER, entry), `${added.join('\n')}\n`);
}
