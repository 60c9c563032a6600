/**
 * Clears a data directory or a mirror, so that its node starts like a new one.
 *
 * Invariants:
 * - what is set aside stays, and a file that the node has not written is never deleted;
 * - the file with the owner's identity goes last, so that after a crash the directory is still recognized as a damaged one.
 */
import { SET_ASIDE_FOLDER } from '../../base/set-aside-folder.js';
import type { Disk } from '../../env/env.js';
import { IDENTITY_FILE } from './identity.js';

const OWN_FOLDER = /^(log|history|spool|local|store(-[12])?)$/;
const OWN_FILE = /^(reserve(-small)?|log\.end|store\.damaged)$/;
/** This also matches the drafts that a crash leaves behind. */
const OWN_JSON =
  /^(node|cluster|founding|second-cluster|newest-map|log|starts|clock|epochs|recovery|local-login|store-copy)\.json(\.new|[.\d]+tmp)?$/;

function clear(disk: Disk, directory: string, takeAway: (name: string) => void): void {
  const names = disk.list(directory).filter((name) => !name.startsWith('LOCK') && name !== SET_ASIDE_FOLDER);
  for (const name of names) if (OWN_FOLDER.test(name)) takeAway(name);
  for (const name of names) if (!OWN_FOLDER.test(name) && name !== IDENTITY_FILE) takeAway(name);
  disk.syncDirectory(directory);
  if (names.includes(IDENTITY_FILE)) takeAway(IDENTITY_FILE);
  disk.syncDirectory(directory);
}

/** Returns the first of `PREFIX-1`, `PREFIX-2` and so on that is not taken. */
export function findFreePath(prefix: string, isTaken: (path: string) => boolean): string {
  let number = 1;
  while (isTaken(`${prefix}-${number}`)) number++;
  return `${prefix}-${number}`;
}

/** Deletes what the node has stored. Other files are set aside, because no new node starts beside them. */
export function emptyDirectory(disk: Disk, directory: string): void {
  const aside = findFreePath(`${directory}/${SET_ASIDE_FOLDER}/files`, (path) => disk.exists(path));
  clear(disk, directory, (name) => {
    const path = `${directory}/${name}`;
    if (OWN_FOLDER.test(name)) disk.removeDirectory(path);
    else if (OWN_FILE.test(name) || OWN_JSON.test(name)) disk.remove(path);
    else {
      disk.makeDirectory(aside);
      disk.move(path, `${aside}/${name}`);
    }
  });
}

/** Deletes the directory of a node whose data is elsewhere. It stays if it has files that are set aside. */
export function removeNodeDirectory(disk: Disk, directory: string): void {
  if (!disk.exists(directory)) return;
  emptyDirectory(disk, directory);
  if (disk.list(`${directory}/${SET_ASIDE_FOLDER}`).length === 0) disk.removeDirectory(directory);
}

/** Moves all files into a folder below, which also works on a mount point. Returns that folder, which is a whole data directory. */
export function setDirectoryAside(disk: Disk, directory: string): string {
  // The folder of an interrupted attempt is continued, since it has none of the remaining names.
  const names = disk.list(directory);
  const aside = findFreePath(`${directory}/${SET_ASIDE_FOLDER}/directory`, (path) =>
    disk.list(path).some((name) => names.includes(name)),
  );
  disk.makeDirectory(aside);
  clear(disk, directory, (name) => disk.move(`${directory}/${name}`, `${aside}/${name}`));
  return aside;
}
