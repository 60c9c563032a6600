/**
 * Makes the names in a directory durable. Windows can only flush files, and Node.js returns EPERM for a directory; NTFS keeps its
 * own journal of names.
 */
import { closeSync, fsyncSync, openSync } from 'node:fs';
import { POOL_FILES } from './background/background-files.js';

const canSync = (): boolean => process.platform !== 'win32';

export function syncDirectoryBlocking(path: string): void {
  if (!canSync()) return;
  const descriptor = openSync(path, 'r');
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

export async function syncDirectory(path: string, files = POOL_FILES): Promise<void> {
  if (!canSync()) return;
  const directory = await files.open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}
