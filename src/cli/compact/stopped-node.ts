/** Compacts the store in the directory of a stopped node. */
import { existsSync } from 'node:fs';
import { QuoinError } from '../../base/errors.js';
import { openStores } from '../../engine/disk/open-stores.js';
import { dataFilePath } from '../../engine/lmdb/data-file.js';
import type { CompactedSizes } from '../../engine/types.js';
import { RealClock } from '../../env/real/clock.js';
import { RealDisk } from '../../env/real/disk.js';
import { checkPathAccess } from '../../env/real/permissions.js';
import { requireReadable } from '../../node/directory/identity.js';
import { checkNoRecovery } from '../../node/directory/new-cluster/marker.js';
import { DAMAGED_STORE_FILE } from '../../recovery/damaged-store.js';
import { limitTransactions } from '../../recovery/disk-space/disk-space-monitor.js';

export async function compactDirectory(directory: string): Promise<CompactedSizes> {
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
  const lock = disk.lock(directory);
  // The timers of the stores do not keep the process alive.
  const keepAlive = setInterval(() => {}, 60_000);
  try {
    const stores = openStores({ disk, clock: new RealClock(), directory: store });
    try {
      stores.stopWaiting?.();
      await limitTransactions(stores.file!, disk, directory);
      // An interrupted checkpoint may have the deletions whose space is wanted.
      await stores.recover?.();
      return await stores.file!.compact();
    } finally {
      await stores.close();
    }
  } finally {
    clearInterval(keepAlive);
    lock.release();
  }
}
