/**
 * Names the files that Quoin finds by computed paths: the scripts of its threads, the dashboard's page and the binary of `lmdb`.
 * A file tracer, as behind `output: 'standalone'` of Next.js, copies only what it finds in the text of the modules.
 *
 * Invariant: none of this code runs. The entries name the list as an asset, which tracers follow and bundlers do not.
 */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, posix } from 'node:path';

const FOLDER = 'dist/src';
const NAME = 'traced-files.js';
export const TRACED_FILES = `${FOLDER}/${NAME}`;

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
    "import { readFileSync } from 'node:fs';",
    "import { createRequire } from 'node:module';",
    ...scripts.map((path) => `import ${quote(path)};`),
    'const require = createRequire(import.meta.url);',
    ...assets.map((path) => `readFileSync(new URL(${quote(path)}, import.meta.url));`),
    // Tracers do not recognize the `require` that the banner of the chunks creates.
    "require('lmdb');",
    // Within `try`, the files of other platforms are optional.
    ...listLmdbFiles().map((name) => `try { require('${name}'); } catch {}`),
  ];
  writeFileSync(join(root, TRACED_FILES), `${lines.join('\n')}\n`);
  const references = {
    'index.js': `new URL('./${NAME}', import.meta.url)`,
    'index.cjs': `require('node:path').join(__dirname, '${NAME}')`,
  };
  for (const [entry, reference] of Object.entries(references))
    appendFileSync(join(root, FOLDER, entry), `function locateTracedFiles() { return ${reference}; }\n`);
}
