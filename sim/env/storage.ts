/**
 * The storage of one machine's disk engines, several stores together. Its contents outlive the processes that open it.
 *
 * A commit becomes durable at one instant, and its process is informed slightly later. So a process that is killed in between has
 * committed more than it knows.
 */
import { invariant } from '../../src/base/errors.js';
import { DiskStores } from '../../src/engine/disk/disk-stores.js';
import { REDO_FILES_NOTE, RedoFiles } from '../../src/engine/disk/redo-files.js';
import { RetryingSideStore } from '../../src/engine/disk/retrying-side-store.js';
import { RetryingStore } from '../../src/engine/disk/retrying-store.js';
import type { TransactionSize } from '../../src/engine/disk/write-splitter.js';
import { SIDE_ENGINES } from '../../src/engine/engines.js';
import type { RebuildReport } from '../../src/engine/repair/salvaged-store.js';
import { SequentialStore } from '../../src/engine/sequential/sequential-store.js';
import type { DiskBatch, DiskStore, DiskTable, EngineKind } from '../../src/engine/types.js';
import type { Clock } from '../../src/env/env.js';
import type { DiskImage, SimulatedDisk } from './disk.js';
import { SimulatedDiskContents, SimulatedDiskStore } from './disk-store.js';
import type { CrashMode } from './inode.js';
import type { SeededRandom } from './random.js';
import { rebuildContents } from './salvage.js';
import type { SimulatedProcess } from './scheduler.js';
import { SimulatedSideStore } from './side-store.js';

/** Space that a commit needs. */
const COMMIT_BYTES = 50_000;

/** What the stores held at one moment. */
export interface StorageImage {
  readonly home: SimulatedDiskContents;
  readonly sides: ReadonlyMap<EngineKind, SimulatedDiskContents>;
  readonly files: DiskImage;
}

/** Small, so that files are rewritten within a run. */
const SLACK_BYTES = 4096;
/** The size of a checkpoint's first transaction. It is small, so that even checkpoints of a few records need a redo. */
const FIRST_TRANSACTION: TransactionSize = { writes: 2, bytes: 4096 };

export class NodeStorage {
  readonly #contents = new SimulatedDiskContents();
  readonly #sideContents = new Map(
    SIDE_ENGINES.map((kind): [EngineKind, SimulatedDiskContents] => [kind, new SimulatedDiskContents()]),
  );
  /** Contains the files of memory engines. */
  readonly #files: SimulatedDisk;
  readonly #random: SeededRandom;
  readonly #meanLatencyMs: number;
  readonly #disk: SimulatedDisk;
  #store: SimulatedDiskStore | undefined;
  #sides: SimulatedSideStore[] = [];
  /** See `Swarm.coldReadMs`. */
  coldReadMs = 0;
  commits = 0;
  rebuilds = 0;

  constructor(random: SeededRandom, meanLatencyMs: number, disk: SimulatedDisk, files: SimulatedDisk) {
    this.#disk = disk;
    this.#files = files;
    files.onBlockingSync = (path) => disk.onBlockingSync?.(path);
    this.#random = random;
    this.#meanLatencyMs = meanLatencyMs;
  }

  /** Opens the storage for a process, whose clock determines when commits end. */
  open(clock: Clock, process: SimulatedProcess): DiskStore {
    const latencyMs = (): number => 0.1 + this.#random.exponential(this.#meanLatencyMs);
    const isFull = (): boolean => this.#disk.freeBytes < COMMIT_BYTES;
    this.#store = new SimulatedDiskStore(this.#contents, { clock, commitLatencyMs: latencyMs, isFull });
    if (this.coldReadMs > 0)
      this.#store.fileCache.drawLoadMs = () =>
        this.#random.chance(0.5) ? this.#random.exponential(this.coldReadMs) : 0;
    const transactionSize = { ...FIRST_TRANSACTION };
    const store = new LateStore(this.#store, clock, latencyMs, ({ notes }, error) => {
      this.commits++;
      if (error !== undefined) return;
      // Each transaction takes as long as a real one of thousands of writes, so they grow until the checkpoint's notes end it.
      // Small ones throughout would make a checkpoint on a slow disk take minutes.
      const { writes, bytes } = transactionSize;
      Object.assign(
        transactionSize,
        notes.size > 0 ? FIRST_TRANSACTION : { writes: 2 * writes, bytes: 2 * bytes },
      );
    });
    const home = new RetryingStore({ store, clock });
    const existingEngines = SIDE_ENGINES.filter(
      (kind) => (this.#sideContents.get(kind)?.tables.size ?? 0) > 0,
    );
    const openSide = (kind: EngineKind): RetryingSideStore => {
      const contents = this.#sideContents.get(kind);
      invariant(contents !== undefined, `${kind} has a store of its own`);
      const side = new SimulatedSideStore(contents, { clock, commitLatencyMs: latencyMs, kind, isFull });
      this.#sides.push(side);
      return new RetryingSideStore({ store: side, clock });
    };
    const disk = this.#files.view(process);
    const redoFiles = new RedoFiles({ directory: '/redo', disk, clock });
    const stores = new DiskStores({
      clock,
      home,
      openSide,
      existingSides: existingEngines,
      redoFiles,
      transactionSize,
    });
    return new SequentialStore(stores, { directory: '/memory', clock, disk, slackBytes: SLACK_BYTES });
  }

  /** Rebuilds the store for a process that cannot use it as it is. */
  rebuild(clock: Clock, process: SimulatedProcess): Promise<RebuildReport> {
    this.rebuilds++;
    return rebuildContents(this.#contents, this.#sideContents, { clock, disk: this.#files.view(process) });
  }

  /** Whether a checkpoint has reached its commit point, and the stores are still applying its redo. */
  get hasRedo(): boolean {
    return this.#contents.notes.has(REDO_FILES_NOTE);
  }

  /** All stores, each of which may be damaged. */
  get stores(): readonly SimulatedDiskContents[] {
    return [this.#contents, ...this.#sideContents.values()];
  }

  /** Ends the process, or the machine. */
  crash(mode: CrashMode): void {
    this.#files.crash(mode);
    this.#store?.crash();
    this.#store = undefined;
    for (const side of this.#sides) side.crash();
    this.#sides = [];
  }

  image(): StorageImage {
    const sides = new Map([...this.#sideContents].map(([kind, contents]) => [kind, contents.copy()]));
    return { home: this.#contents.copy(), sides, files: this.#files.image() };
  }

  /** Restores an image. The store must not be open. */
  putBack({ home, sides, files }: StorageImage): void {
    this.#files.putBack(files, { copied: false });
    this.#contents.putBack(home);
    for (const [kind, contents] of sides) this.#sideContents.get(kind)?.putBack(contents);
  }

  wipe(): void {
    this.crash('lose');
    this.#files.wipe();
    this.#contents.wipe();
    for (const contents of this.#sideContents.values()) contents.wipe();
  }
}

type CommitListener = (batch: DiskBatch, error: Error | undefined) => void;

class LateStore implements DiskStore {
  readonly kind: EngineKind;
  readonly #store: DiskStore;
  readonly #clock: Clock;
  readonly #latencyMs: () => number;
  readonly #committed: CommitListener;

  constructor(store: DiskStore, clock: Clock, latencyMs: () => number, committed: CommitListener) {
    this.kind = store.kind;
    this.#store = store;
    this.#clock = clock;
    this.#latencyMs = latencyMs;
    this.#committed = committed;
  }

  tables(): string[] {
    return this.#store.tables();
  }

  openTable(name: string): DiskTable {
    return this.#store.openTable(name);
  }

  dropTable(name: string): void {
    this.#store.dropTable(name);
  }

  note(name: string): Buffer | undefined {
    return this.#store.note(name);
  }

  commit(batch: DiskBatch, onDurable: (error: Error | undefined) => void): void {
    this.#store.commit(batch, (error) => {
      this.#committed(batch, error);
      this.#clock.setTimer(this.#latencyMs(), () => onDurable(error));
    });
  }

  close(): Promise<void> {
    return this.#store.close();
  }
}
