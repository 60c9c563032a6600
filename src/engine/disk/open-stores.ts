/** Opens the disk stores of a node. The list of engines is in `engines.ts`, so that a caller who needs only the names loads no library. */

import { invariant } from '../../base/errors.js';
import type { RevisionWriter } from '../../base/key-revisions.js';
import type { Clock, Disk } from '../../env/env.js';
import { isSideEngine, SIDE_ENGINES, type SideEngine } from '../engines.js';
import { requireIntactNotes } from '../lmdb/find-damage.js';
import { LmdbDiskStore } from '../lmdb/lmdb-disk-store.js';
import { loadRocksDb } from '../rocksdb/library.js';
import { RocksDbStore } from '../rocksdb/rocksdb-store.js';
import { SequentialStore } from '../sequential/sequential-store.js';
import type { DiskStore, EngineKind } from '../types.js';
import { DiskStores } from './disk-stores.js';
import { RedoFiles } from './redo-files.js';
import { RetryingSideStore } from './retrying-side-store.js';
import { RetryingStore } from './retrying-store.js';
import type { SideStore } from './side-store.js';

export interface StoreOptions {
  /** Created when missing. */
  readonly directory: string;
  readonly clock: Clock;
  readonly disk: Disk;
  readonly revisions?: RevisionWriter | undefined;
}

interface SideStoreFactory {
  /** Throws when a package is not installed, or does not run on this machine. Absent: the engine needs none. */
  readonly check?: () => void;
  readonly open: (options: StoreOptions) => SideStore;
}

const SIDE_STORES: Readonly<Record<SideEngine, SideStoreFactory>> = {
  rocksdb: { check: loadRocksDb, open: (options) => new RocksDbStore(options) },
};

export function openSideStore(kind: SideEngine, options: StoreOptions): SideStore {
  return SIDE_STORES[kind].open({ ...options, directory: `${options.directory}/${kind}` });
}

/** The home store is in the directory itself, every other store in a subdirectory with its name. */
export function openStores(options: StoreOptions): DiskStore {
  const store = new LmdbDiskStore(options);
  const { clock } = options;
  const home = new RetryingStore({ store, clock, hasFreeSpace: () => store.hasFreeSpace() });
  const existing = SIDE_ENGINES.filter((kind) => options.disk.exists(`${options.directory}/${kind}`));
  const openSide = (kind: EngineKind): SideStore => {
    invariant(isSideEngine(kind), `${kind} has a store of its own`);
    return new RetryingSideStore({ store: openSideStore(kind, options), clock });
  };
  const redoFiles = new RedoFiles({ ...options, directory: `${options.directory}/redo` });
  const stores = new DiskStores({ clock, home, openSide, existingSides: existing, redoFiles });
  const all = new SequentialStore(stores, { ...options, directory: `${options.directory}/memory` });
  return new RetryingStore({ store: all, clock });
}

/** Like `openStores`, for a node's stores, whose notes are checked first. */
export function openCheckedStores(options: StoreOptions): DiskStore {
  requireIntactNotes(options.disk, options.directory);
  return openStores(options);
}

/** Throws when this installation cannot run the engine. */
export function checkEngine(kind: EngineKind): void {
  if (isSideEngine(kind)) SIDE_STORES[kind].check?.();
}
