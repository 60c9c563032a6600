/**
 * Makes the names in a directory durable. Windows can only flush files, and Node.js returns EPERM for a directory; NTFS keeps its
 * own journal of names.
 */
import { closeSync, fsyncSync, openSync } from 'node:fs';
import { open } from 'node:fs/promises';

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

export async function syncDirectory(path: string): Promise<void> {
  if (!canSync()) return;
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}
