/** The client of the last release, for tests in which it works beside today's. */
import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll } from 'vitest';
import { LAST_RELEASE, unpackRelease } from '../../bench/support/releases.js';
import type { connect } from '../../src/client/index.js';

/** Returns that release's `connect`, for use in later hooks and in tests. It has today's types, but not the newer methods. */
export function beforeAllWithReleasedClient(): typeof connect {
  let directory: string;
  let client: { readonly connect: typeof connect };
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'quoin-test-'));
    const { folder } = unpackRelease(LAST_RELEASE, join(directory, 'released'));
    // The test runner would transform the modules of an `import`.
    client = createRequire(import.meta.url)(join(folder, 'dist/src/client/index.js')) as typeof client;
  });
  afterAll(() => rmSync(directory, { recursive: true, force: true }));
  return (...args) => client.connect(...args);
}
