/** A machine for tests of engines: one disk with two stores, and one process at a time with a host on it. */
import type { DiskView } from '../../../sim/env/disk.js';
import { SimulatedDiskContents, SimulatedDiskStore } from '../../../sim/env/disk-store.js';
import { SimulatedSideStore } from '../../../sim/env/side-store.js';
import { DiskStores } from '../../../src/engine/disk/disk-stores.js';
import { RedoFiles } from '../../../src/engine/disk/redo-files.js';
import { EngineHost } from '../../../src/engine/engine-host.js';
import { RealClock } from '../../../src/env/real/clock.js';
import { quietDisk } from '../../support/fakes/manual-env.js';

export const clock = new RealClock();
/** A disk in memory for the real clock: its syncs end without a simulation that advances the time. */
export function memoryDisk(): DiskView {
  const disk = quietDisk();
  const open = disk.open.bind(disk);
  disk.open = (path, options) => {
    const file = open(path, options);
    file.sync = (callback) => {
      file.syncBlocking();
      setImmediate(callback, undefined);
    };
    return file;
  };
  disk.syncDirectoryInBackground = (path, callback) => {
    disk.syncDirectory(path);
    setImmediate(callback, undefined);
  };
  return disk;
}

export const NO_NOTES: ReadonlyMap<string, Buffer | undefined> = new Map();

export class Machine {
  readonly disk = new SimulatedDiskContents();
  readonly sideDisk = new SimulatedDiskContents();
  readonly files = memoryDisk();
  store!: SimulatedDiskStore;
  #side: SimulatedSideStore | undefined;
  host!: EngineHost;

  constructor() {
    this.start();
  }

  /** Starts a process; one that ran before is dead. Before buckets of the side store are read: `host.recover()`. */
  start(): void {
    this.store?.crash();
    this.#side?.crash();
    this.host = new EngineHost({
      openDiskStore: () => {
        this.store = new SimulatedDiskStore(this.disk, { clock });
        return new DiskStores({
          clock,
          home: this.store,
          openSide: (kind) => {
            this.#side = new SimulatedSideStore(this.sideDisk, { clock, kind });
            return this.#side;
          },
          redoFiles: new RedoFiles({ directory: '/redo', disk: this.files, clock }),
          transactionSize: { writes: 3, bytes: 1000 },
        });
      },
      clock,
    });
  }

  checkpoint(notes = NO_NOTES): Promise<void> {
    return new Promise((resolve, reject) => {
      const done = (error: Error | undefined): void => (error === undefined ? resolve() : reject(error));
      this.host.checkpoint(notes, done, { throttle: { dueShare: () => 1 } });
    });
  }
}
