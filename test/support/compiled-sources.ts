/**
 * Runs before all tests and compiles the changed sources, file by file. The test runner's own loader turns each use of an import into a
 * call, which makes simulations up to 50 % slower.
 */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build, type OutputFile } from 'esbuild';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

export const COMPILED = join(ROOT, 'node_modules', '.cache', 'quoin-tested');
const VERSIONS = join(COMPILED, 'versions.json');

/** Replaces each file atomically, since another test run may be reading it. */
export function replaceFiles(files: readonly Pick<OutputFile, 'path' | 'contents'>[]): void {
  for (const { path, contents } of files) {
    const written = `${path}.${process.pid}`;
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(written, contents);
    renameSync(written, path);
  }
}

/** Returns the version of each source file, by its path. */
function readSourceVersions(): Record<string, string> {
  const paths = ['src', 'sim', 'bench'].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts'))
      .map((name) => join(folder, name)),
  );
  const settings = ['tsconfig.json', 'test/support/compiled-sources.ts'].map(readVersion).join();
  return Object.fromEntries(paths.map((path) => [path, `${readVersion(path)},${settings}`]));
}

function readVersion(path: string): string {
  const { mtimeMs, size } = statSync(join(ROOT, path));
  return `${mtimeMs} ${size}`;
}

export async function setup(): Promise<void> {
  const versions = readSourceVersions();
  const compiled = (
    existsSync(VERSIONS) ? JSON.parse(readFileSync(VERSIONS, 'utf8')) : {}
  ) as typeof versions;
  const { outputFiles } = await build({
    absWorkingDir: ROOT,
    entryPoints: Object.keys(versions).filter((path) => versions[path] !== compiled[path]),
    outdir: COMPILED,
    outbase: ROOT,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    sourcemap: 'inline',
    logLevel: 'warning',
    write: false,
  });
  // The command line reads its version from this file.
  const manifest = {
    path: join(COMPILED, 'package.json'),
    contents: readFileSync(join(ROOT, 'package.json')),
  };
  replaceFiles([
    manifest,
    ...outputFiles,
    { path: VERSIONS, contents: Buffer.from(JSON.stringify(versions)) },
  ]);
}
