/** Removes everything that a node has stored, so that it starts like a new one. Files that it has set aside stay. */
import { SET_ASIDE_FOLDER } from '../../base/set-aside-folder.js';
import type { Disk } from '../../env/env.js';

/** The file with the owner's identity is removed last, so that after a crash the directory is still recognized as a damaged one. */
export function emptyDirectory(disk: Disk, directory: string): void {
  const names = disk.list(directory).filter((name) => !name.startsWith('LOCK') && name !== SET_ASIDE_FOLDER);
  const isFile = (name: string): boolean => /^reserve|\.(json|end)$/.test(name);
  for (const name of names) if (!isFile(name)) disk.removeDirectory(`${directory}/${name}`);
  for (const name of names) if (isFile(name) && name !== 'node.json') disk.remove(`${directory}/${name}`);
  disk.syncDirectory(directory);
  if (names.includes('node.json')) disk.remove(`${directory}/node.json`);
  disk.syncDirectory(directory);
}
