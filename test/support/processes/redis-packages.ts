/** Packages made for Redis, with a program for each: `test/packages`. They are no packages of this project, and are installed when they are first needed. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import { ROOT } from './applications.js';

const PAGE = join(ROOT, 'docs/start/redis-libraries.md');

/** The versions that are installed. */
export function installedVersions(): Readonly<Record<string, string>> {
  const manifest = JSON.parse(readFileSync(join(PACKAGES_FOLDER, 'package.json'), 'utf8')) as {
    readonly dependencies: Readonly<Record<string, string>>;
  };
  return manifest.dependencies;
}

export interface ListedPackage {
  readonly name: string;
  /** The leading numbers of its version. */
  readonly version: string;
  /** Where the keys of its bucket must live. */
  readonly keys: 'together' | 'spread';
}

/** The packages that work, as the documentation lists them. */
export function listedPackages(): readonly ListedPackage[] {
  const rows = readFileSync(PAGE, 'utf8').matchAll(/^\| `([^`]+)` \| ([\d.]+) \| (together|spread) \|/gm);
  return [...rows].map(([, name, version, keys]) => ({
    name: name!,
    version: version!,
    keys: keys === 'together' ? 'together' : 'spread',
  }));
}
