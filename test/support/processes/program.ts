/**
 * A program of the tests' own as one file of JavaScript, for tests that start it many times: through a loader for TypeScript each start
 * takes a second of a processor.
 */
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { replaceFiles } from '../compiled-sources.js';

/** Its packages are looked up from here. */
const PROGRAMS = fileURLToPath(new URL('../../../node_modules/.cache/quoin-programs', import.meta.url));

/** Resolves with the path of what `node` runs. */
export async function buildProgram(source: URL): Promise<string> {
  const outfile = join(PROGRAMS, basename(source.pathname).replace(/\.ts$/, '.mjs'));
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(source)],
    outfile,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: 'node26',
    logLevel: 'warning',
    write: false,
  });
  replaceFiles(outputFiles);
  return outfile;
}
