/** The builds that the part `tail` compares: this one, and in a checkout also an earlier release. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { QUOIN } from '../support/checkout.js';
import { findReleasePackage, unpackRelease } from '../support/releases.js';
import { temporaryDirectory } from '../support/temporary-directory.js';

export const COMPARED_RELEASE = '0.4.0';

export interface Build {
  readonly name: string;
  /** The script of its command `quoin`. */
  readonly script: string;
}

export async function withBuilds<T>(work: (builds: readonly Build[]) => Promise<T>): Promise<T> {
  const builds = [{ name: 'quoin', script: QUOIN }];
  const directory = temporaryDirectory('quoin-bench-release-');
  if (existsSync(findReleasePackage(COMPARED_RELEASE))) {
    const { program } = unpackRelease(COMPARED_RELEASE, join(directory.path, 'release'));
    builds.push({ name: `release ${COMPARED_RELEASE}`, script: program });
  }
  return await work(builds).finally(() => directory.remove());
}
