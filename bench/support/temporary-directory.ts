/** Directories that are removed when this process ends, in whatever way. */
import { mkdtempSync, rmSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const directories = new Set<string>();
process.on('exit', () => {
  for (const path of directories) rmSync(path, { recursive: true, force: true });
});

export interface TemporaryDirectory {
  readonly path: string;
  /** Removes the directory before the process ends. */
  remove(): Promise<void>;
}

export function temporaryDirectory(prefix: string): TemporaryDirectory {
  const path = mkdtempSync(join(tmpdir(), prefix));
  directories.add(path);
  return {
    path,
    remove: async () => {
      await rm(path, { recursive: true, force: true });
      directories.delete(path);
    },
  };
}
