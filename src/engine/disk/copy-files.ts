/** Copies files of a store while the store is in use, yielding to the event loop between steps. */

import { makeDurableDirectory, syncFile, syncNames } from '../../env/background-syncs.js';
import type { Disk } from '../../env/env.js';
import type { WriteSlices } from './write-slices.js';

/** Bytes copied in one step. */
const COPIED_BYTES = 1 << 20;

/** Copies files to a directory, which is created when there are files. The caller makes sure that no needed one is removed meanwhile. */
export async function copyFiles(
  disk: Disk,
  paths: Iterable<string>,
  target: string,
  slices: WriteSlices,
): Promise<void> {
  for (const path of paths) {
    if (!disk.exists(target) && disk.exists(path)) await makeDurableDirectory(disk, target);
    // The removal of an obsolete file may have begun before the copy.
    if (!disk.exists(path)) continue;
    await copyFile(disk, path, `${target}/${path.slice(path.lastIndexOf('/') + 1)}`, slices);
  }
  if (disk.exists(target)) await syncNames(disk, target);
}

async function copyFile(disk: Disk, from: string, to: string, slices: WriteSlices): Promise<void> {
  const source = disk.open(from, { create: false });
  const target = disk.open(to, { create: true });
  try {
    const sizeBytes = source.sizeBytes();
    for (let at = 0; at < sizeBytes; at += COPIED_BYTES) {
      target.writeAt(at, source.readAt(at, Math.min(COPIED_BYTES, sizeBytes - at)));
      await slices.pause();
    }
    await syncFile(target);
  } finally {
    source.close();
    target.close();
  }
}
