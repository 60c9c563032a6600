/** Compacts the store in the directory of a stopped node. */

import { existsSync } from 'node:fs';
import { QuoinError } from '../../base/errors.js';
import { openCheckedStores } from '../../engine/disk/open-stores.js';
import { parseBucketId } from '../../engine/disk/table-names.js';
import { EngineHost } from '../../engine/engine-host.js';
import { dataFilePath } from '../../engine/lmdb/data-file.js';
import type { DiskStore } from '../../engine/types.js';
import { RealClock } from '../../env/real/clock.js';
import { RealDisk } from '../../env/real/disk.js';
import { checkPathAccess } from '../../env/real/permissions.js';
import { requireReadable } from '../../node/directory/identity.js';
import { checkNoRecovery } from '../../node/directory/new-cluster/marker.js';
import { DAMAGED_STORE_FILE } from '../../recovery/damaged-store.js';
import type { CompactionResult } from '../../recovery/disk-space/compactor.js';
import { limitTransactions } from '../../recovery/disk-space/disk-space-monitor.js';
import { hasRemovalMarker, isElementsTable } from '../../recovery/disk-space/pending-deletions.js';

/** Only a leader can delete the elements of removed collections, so a stopped node keeps them. Nothing is written here. */
async function detectPendingDeletions(stores: DiskStore): Promise<boolean> {
  const engines = new EngineHost({ openDiskStore: () => stores, clock: new RealClock() });
  for (const name of stores.file!.listTables().filter(isElementsTable))
    if (await hasRemovalMarker(engines.open({ id: parseBucketId(name)!, name, engine: 'lmdb' }))) return true;
  return false;
}

export async function compactDirectory(directory: string): Promise<CompactionResult> {
  const store = `${directory}/store`;
  checkPathAccess(dataFilePath(store));
  if (!existsSync(`${directory}/node.json`) || !existsSync(dataFilePath(store)))
    throw new QuoinError('FOREIGN_DIRECTORY', `${directory} is not the data directory of a node`, {
      remedy: 'Name the directory that has node.json: node.dataDir, or .quoin/n1 in a local cluster.',
    });
  if (existsSync(`${directory}/${DAMAGED_STORE_FILE}`))
    throw new QuoinError('CHECKPOINT_DAMAGED', `the store in ${directory} is damaged`, {
      remedy: 'Start the node, which rebuilds its store.',
    });
  const disk = new RealDisk();
  requireReadable(disk, directory);
  checkNoRecovery(disk, directory);
  const lock = disk.lock(directory, 'tool');
  // The timers of the stores do not keep the process alive.
  const keepAlive = setInterval(() => {}, 60_000);
  try {
    const stores = openCheckedStores({ disk, clock: new RealClock(), directory: store });
    try {
      stores.stopWaiting?.();
      await limitTransactions(stores.file!, disk, directory);
      // An interrupted checkpoint may have the deletions whose space is wanted.
      await stores.recover?.();
      const hasPendingDeletions = await detectPendingDeletions(stores);
      return { ...(await stores.file!.compact()), hasPendingDeletions };
    } finally {
      await stores.close();
    }
  } finally {
    clearInterval(keepAlive);
    lock.release();
  }
}
