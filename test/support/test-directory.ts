import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

/** Returns an empty directory, which is removed after the running test and its `afterEach` hooks. */
export function createTestDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'quoin-test-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
