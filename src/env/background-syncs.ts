/** The syncs that run off the event loop, as promises. */
import type { Disk, DiskFile } from './env.js';

function toPromise(start: (callback: (error: Error | undefined) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    start((error) => (error === undefined ? resolve() : reject(error)));
  });
}

export function syncFile(file: DiskFile): Promise<void> {
  return toPromise((callback) => file.sync(callback));
}

/** Makes creations, moves and removals in a directory durable. */
export function syncNames(disk: Disk, directory: string): Promise<void> {
  return toPromise((callback) => disk.syncDirectoryInBackground(directory, callback));
}

export function replaceDurably(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  return toPromise((callback) => disk.replaceInBackground(path, bytes, callback));
}

/** Creates a directory and its missing parents at once, and resolves when they are durable. */
export async function makeDurableDirectory(disk: Disk, path: string): Promise<void> {
  const parents: string[] = [];
  for (let missing = path; !disk.exists(missing) && missing.lastIndexOf('/') > 0; parents.push(missing))
    missing = missing.slice(0, missing.lastIndexOf('/'));
  disk.makeDirectory(path, { sync: false });
  for (const parent of parents) await syncNames(disk, parent);
}
