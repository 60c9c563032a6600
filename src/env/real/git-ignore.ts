/**
 * Makes a new data directory ignore itself in Git. Tailwind and other tools that read a project's files follow that, and would
 * otherwise fail on the directory's socket.
 *
 * Only a directory without data may get the file. Where a store is committed, Git would track its old files and miss the new ones.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { RealDisk } from './disk.js';
import { writeOwnedFile } from './permissions.js';

export function ignoreInGit(directory: string): void {
  try {
    writeOwnedFile(join(directory, '.gitignore'), '*\n', { flag: 'wx' });
  } catch {
    // The user's own file stays. The store does not need this one, and its next write reports a fault of the disk.
  }
}

/** Creates the folder for the nodes of a cluster. An existing folder is not ignored, because it may hold the user's files too. */
export function makeIgnoredDirectory(directory: string): void {
  const isNew = !existsSync(directory);
  new RealDisk().makeDirectory(directory);
  if (isNew) ignoreInGit(directory);
}
