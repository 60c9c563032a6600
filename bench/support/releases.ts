/** The packages of released versions, which `scripts/release-fixture.mjs` keeps. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { ROOT } from './checkout.js';

export interface Release {
  readonly folder: string;
  readonly version: string;
  /** The script of the command `quoin`. */
  readonly program: string;
}

export function readRelease(folder: string): Release {
  const { version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Release;
  return { folder, version, program: join(folder, 'dist/src/cli/main.js') };
}

export type Version = '0.3.0' | '0.4.0' | '0.5.0' | '0.6.0' | '0.7.0' | '0.8.0' | '0.9.0' | '0.10.0';

/** The release from which users come to this build. */
export const LAST_RELEASE: Version = '0.9.0';

/** Only a checkout has this file. */
export const findReleasePackage = (version: Version): string =>
  join(ROOT, `test/process/fixtures/release-${version}.tar.br`);

export function unpackRelease(version: Version, folder: string): Release {
  const input = brotliDecompressSync(readFileSync(findReleasePackage(version)));
  mkdirSync(folder);
  execFileSync('tar', ['--extract', '--directory', folder], { input });
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  return readRelease(folder);
}
