/**
 * Runs before all tests and compiles the sources, file by file. The test runner's own loader turns each use of an import into a
 * call, which makes simulations up to 50 % slower.
 */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build, type OutputFile } from 'esbuild';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

export const COMPILED = join(ROOT, 'node_modules', '.cache', 'quoin-tested');

/** Replaces each file atomically, since another test run may be reading it. */
export function replaceFiles(files: readonly Pick<OutputFile, 'path' | 'contents'>[]): void {
  for (const { path, contents } of files) {
    const written = `${path}.${process.pid}`;
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(written, contents);
    renameSync(written, path);
  }
}

export async function setup(): Promise<void> {
  const { outputFiles } = await build({
    absWorkingDir: ROOT,
    entryPoints: ['src/**/*.ts', 'sim/**/*.ts', 'bench/**/*.ts'],
    outdir: COMPILED,
    outbase: ROOT,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    sourcemap: 'inline',
    logLevel: 'warning',
    write: false,
  });
  // The command line reads its version from this file.
  const manifest = {
    path: join(COMPILED, 'package.json'),
    contents: readFileSync(join(ROOT, 'package.json')),
  };
  replaceFiles([manifest, ...outputFiles]);
}
