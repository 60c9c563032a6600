/** Engines set up as in a node, for the conformance tests. */
import { expect } from 'vitest';
import { SimulatedDiskContents, SimulatedDiskStore } from '../../../sim/env/disk-store.js';
import { SimulatedSideStore } from '../../../sim/env/side-store.js';
import { DiskStores } from '../../../src/engine/disk/disk-stores.js';
import { openStores } from '../../../src/engine/disk/open-stores.js';
import { RedoFiles } from '../../../src/engine/disk/redo-files.js';
import { EngineHost, type HostedBucket } from '../../../src/engine/engine-host.js';
import type { DiskStore } from '../../../src/engine/types.js';
import { RealClock } from '../../../src/env/real/clock.js';
import { RealDisk } from '../../../src/env/real/disk.js';
import { NAME_AT } from '../../../src/keyspace/element-keys.js';
import type { EngineHarness } from './conformance.js';
import { removeDirectory, temporaryDirectory } from './lmdb.js';
import { memoryDisk } from './machine.js';

const clock = new RealClock();

export interface StoreSource {
  open(): DiskStore;
  /** Ends the process that has opened the stores. */
  crash(): void;
  destroy(): void;
}

/** Stores in memory. Their content outlives them. */
export function simulatedStores(disk = new SimulatedDiskContents()): StoreSource {
  const [sideDisk, files] = [new SimulatedDiskContents(), memoryDisk()];
  let home: SimulatedDiskStore | undefined;
  const open = (): DiskStore => {
    home = new SimulatedDiskStore(disk, { clock });
    return new DiskStores({
      clock,
      home,
      openSide: (kind) => new SimulatedSideStore(sideDisk, { clock, kind }),
      redoFiles: new RedoFiles({ directory: '/redo', disk: files, clock }),
      transactionSize: { writes: 2, bytes: 1000 },
    });
  };
  return { open, crash: () => home?.crash(), destroy: () => {} };
}

/** Returns simulated stores, and the list to which they add each key of an element that is looked up. */
export function spyOnSearches(): { stores: StoreSource; searched: Buffer[] } {
  const stores = simulatedStores();
  const searched: Buffer[] = [];
  const note = (key: Buffer): void => {
    // The keys of the order's pages are shorter.
    if (key.length > NAME_AT) searched.push(key);
  };
  const open = (): DiskStore => {
    const store = stores.open();
    const openTable = store.openTable.bind(store);
    store.openTable = (...call) => {
      const table = openTable(...call);
      const [summary, get] = [table.summary.bind(table), table.get.bind(table)];
      table.summary = (keyHash, key) => {
        note(key);
        return summary(keyHash, key);
      };
      table.get = (keyHash, key, scratch) => {
        note(key);
        return get(keyHash, key, scratch);
      };
      return table;
    };
    return store;
  };
  return { stores: { ...stores, open }, searched };
}

export function storesOnFiles(): StoreSource {
  const directory = temporaryDirectory();
  return {
    open: () => openStores({ directory, clock, disk: new RealDisk() }),
    crash: () => expect.fail('only simulated stores can crash'),
    destroy: () => removeDirectory(directory),
  };
}

export interface HostedHarness extends Required<EngineHarness> {
  /** Drops the bucket. `engine` opens it again. */
  drop(): void;
  /** Ends the process and starts the next one. */
  crash(): Promise<void>;
}

/** Opens an engine as a node does: through the engine host, with checkpoints. */
export function hosted(bucket: HostedBucket, stores: StoreSource): HostedHarness {
  const openDiskStore = (): DiskStore => stores.open();
  let host = new EngineHost({ openDiskStore, clock });
  let running: Promise<void> | undefined;
  const beginCheckpoint = (): void => {
    running ??= new Promise<void>((resolve, reject) => {
      const done = (error: Error | undefined): void => {
        running = undefined;
        if (error === undefined) resolve();
        else reject(error);
      };
      host.checkpoint(new Map(), done, { throttle: { dueShare: () => 1 } });
    });
  };
  const endCheckpoint = async (): Promise<void> => {
    await running;
  };
  return {
    engine: () => host.open(bucket),
    beginCheckpoint,
    endCheckpoint,
    drop: () => host.drop(bucket),
    crash: async (): Promise<void> => {
      stores.crash();
      running?.catch(() => {});
      running = undefined;
      host = new EngineHost({ openDiskStore, clock });
      await host.recover();
    },
    restart: async (): Promise<void> => {
      await endCheckpoint();
      beginCheckpoint();
      await endCheckpoint();
      await host.close();
      host = new EngineHost({ openDiskStore, clock });
      await host.recover();
    },
    close: async (): Promise<void> => {
      await endCheckpoint();
      await host.close();
      stores.destroy();
    },
  };
}
