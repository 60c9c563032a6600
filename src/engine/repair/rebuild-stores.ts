/**
 * Rebuilds the disk stores of a node that cannot be used as they are. The node continues with everything that can be read, and
 * gets the rest from other replicas. The damaged files stay beside the new ones: they may hold data that no other node has.
 */
import { QuoinError } from '../../base/errors.js';
import { openSideStore, type StoreOptions } from '../disk/open-stores.js';
import type { SideStore } from '../disk/side-store.js';
import { SIDE_ENGINES, type SideEngine } from '../engines.js';
import { LmdbDiskStore } from '../lmdb/lmdb-disk-store.js';
import { readSalvagedNotes, rebuildLmdb } from '../lmdb/rebuild.js';
import { rebuildSide } from './rebuild-side.js';
import type { RebuildReport } from './salvaged-store.js';

export async function rebuildStores(options: StoreOptions): Promise<RebuildReport> {
  const report = await rebuildLmdb(options);
  let { damagedParts } = report;
  for (const kind of SIDE_ENGINES) damagedParts += await rebuildSideEngine(options, kind);
  return { ...report, damagedParts };
}

/** Reads a note of stores that are not open, as `rebuildStores` would leave it. */
export function readKeptNote(options: StoreOptions, name: string): Buffer | undefined {
  return readSalvagedNotes(options).get(name);
}

async function rebuildSideEngine(options: StoreOptions, kind: SideEngine): Promise<number> {
  const { directory, disk } = options;
  const path = `${directory}/${kind}`;
  const aside = `${path}.damaged`;
  // Completes a rebuild that a crash has interrupted between the two moves at its end.
  if (!disk.exists(path) && disk.exists(aside)) disk.move(aside, path);
  if (!disk.exists(path)) return 0;
  const scratch = `${directory}/rebuilt`;
  disk.removeDirectory(scratch);
  const home = new LmdbDiskStore(options);
  let damagedParts: number;
  try {
    const old = await openUnlessDamaged(options, kind);
    try {
      const openFresh = (): SideStore => openSideStore(kind, { ...options, directory: scratch });
      damagedParts = await rebuildSide({ home, kind, old, openFresh });
    } finally {
      await old?.close();
    }
  } finally {
    await home.close();
  }
  if (damagedParts === 0) return 0;
  disk.removeDirectory(aside);
  disk.move(path, aside);
  disk.move(`${scratch}/${kind}`, path);
  disk.removeDirectory(scratch);
  return damagedParts;
}

/** Opens a side store. Returns undefined if it is too damaged to open. */
export async function openUnlessDamaged(
  options: StoreOptions,
  kind: SideEngine,
): Promise<SideStore | undefined> {
  const store = openSideStore(kind, options);
  try {
    await store.opened;
    return store;
  } catch (error) {
    await store.close();
    if (error instanceof QuoinError && error.code === 'CHECKPOINT_DAMAGED') return undefined;
    throw error;
  }
}
