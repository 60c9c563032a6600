/**
 * Keeps the checkout as the package of its version, from which the tests in `test/process/releases` update real clusters:
 *
 *   node scripts/release-fixture.mjs
 *
 * The file has what a node, an embedding application and a client load: no source maps, declarations, docs, simulator or benchmarks, and the
 * code is minified. Run it for a release, and not in between: the tests are there to meet code that no longer changes.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { brotliCompressSync, constants } from 'node:zlib';
import { transformSync } from 'esbuild';
import { ensureBuilt, ROOT, runScript, SetupError } from './ensure.mjs';

const { name, version, type, license, dependencies } = JSON.parse(
  readFileSync(join(ROOT, 'package.json'), 'utf8'),
);
const FIXTURE = `test/process/fixtures/release-${version}.tar.br`;
const ENTRIES = [
  'index.js',
  'client/index.js',
  'cli/main.js',
  'embed/worker.js',
  'env/real/pulse-worker.js',
].map((path) => join('dist/src', path));
const AS_THEY_ARE = ['LICENSE', 'dist/THIRD-PARTY-LICENSES.txt'];
/** Chunks that only `quoin sim` and `quoin bench` load. */
const TOOLS = /\/chunks\/(sim|bench)-\w+\.js$/;
const IMPORT = /(?:from|import)\s*\(?"(\.{1,2}\/[^"]+\.js)"/g;
/** The same sources give the same bytes. */
const TAR = ['--create', '--sort=name', '--mtime=@0', '--owner=0', '--group=0', '--numeric-owner'];

/** Returns the contents of the files, by path. */
function listPackageFiles() {
  const files = new Map([['package.json', JSON.stringify({ name, version, type, license, dependencies })]]);
  for (const path of AS_THEY_ARE) files.set(path, readFileSync(join(ROOT, path)));
  const modules = new Set(ENTRIES);
  for (const path of modules) {
    const source = readFileSync(join(ROOT, path), 'utf8');
    const { code } = transformSync(source, {
      minify: true,
      format: 'esm',
      target: 'node20',
      legalComments: 'none',
    });
    files.set(path, code);
    for (const [, imported] of code.matchAll(IMPORT)) {
      const next = join(dirname(path), imported);
      if (!TOOLS.test(next)) modules.add(next);
    }
  }
  return files;
}

function createArchive(files) {
  const directory = mkdtempSync(join(tmpdir(), 'quoin-release-'));
  try {
    for (const [path, content] of files) {
      mkdirSync(dirname(join(directory, path)), { recursive: true });
      writeFileSync(join(directory, path), content);
    }
    return execFileSync('tar', [...TAR, '--directory', directory, '.'], { maxBuffer: 64 * 1024 * 1024 });
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

await runScript(async () => {
  if (!/^\d+\.\d+\.\d+$/.test(version)) throw new SetupError(`${version} is not the version of a release`);
  await ensureBuilt();
  const params = { [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS };
  const fixture = brotliCompressSync(createArchive(listPackageFiles()), { params });
  writeFileSync(join(ROOT, FIXTURE), fixture);
  process.stdout.write(`${FIXTURE}: ${Math.round(fixture.length / 1000)} kB\n`);
  return 0;
});
