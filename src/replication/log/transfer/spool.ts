/**
 * A spool is a file that collects data from another member until it is complete, so that it overwrites nothing before.
 *
 *   record = length u32 | CRC-32 of the payload u32 | payload
 *
 * Invariants:
 * - after any error the spool has a `failure`, and accepts and returns no records. An error of the disk is never thrown;
 * - the data that waits for a sync is bounded, as long as the writer respects `isBehind`.
 */
import { crc32 } from 'node:zlib';
import { invariant, QuoinError } from '../../../base/errors.js';
import type { Disk, DiskFile } from '../../../env/env.js';

const HEADER_BYTES = 8;
/** A zeroed header must not pass for an empty record, whose plain CRC-32 is 0. */
const CHECKSUM_SEED = 1;
/** Small syncs keep the log's own syncs from waiting behind a large one. */
const SYNC_BYTES = 8 * 1024 * 1024;
const MAX_UNSYNCED_BYTES = 4 * SYNC_BYTES;

/** One loop iteration reads about this much of a spool. */
const STEP_BYTES = 512 * 1024;

/** One loop iteration frees this much, because truncating a large file at once blocks for long. */
const TRIM_BYTES = 8 * 1024 * 1024;

export interface SpoolOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly name: string;
  readonly isNew: boolean;
  readonly onFailure: (error: Error) => void;
  readonly onClose: () => void;
}

export class Spool {
  readonly name: string;
  readonly #options: SpoolOptions;
  readonly #path: string;
  #file: DiskFile | undefined;
  #sizeBytes = 0;
  #syncedBytes = 0;
  /** Where the file ends, if it has discarded records beyond `sizeBytes`. */
  #discardedEndBytes = 0;
  /** What the running sync covers, or undefined if none runs. */
  #syncingBytes: number | undefined;
  #unsyncedDirectories = 0;
  #failure: Error | undefined;

  constructor(options: SpoolOptions) {
    const { disk, directory, name, isNew } = options;
    this.name = name;
    this.#options = options;
    this.#path = `${directory}/${name}`;
    this.#attempt(() => {
      if (isNew) disk.makeDirectory(directory, { sync: false });
      this.#file = disk.open(this.#path, { create: isNew });
      this.#sizeBytes = this.#file.sizeBytes();
      this.#syncedBytes = this.#sizeBytes;
      if (isNew)
        for (const path of [directory, directory.slice(0, directory.lastIndexOf('/'))])
          this.#syncDirectory(path);
    });
  }

  #syncDirectory(path: string): void {
    this.#unsyncedDirectories++;
    this.#options.disk.syncDirectoryInBackground(path, (error) => {
      if (error === undefined) this.#unsyncedDirectories--;
      else if (this.#file !== undefined && this.#failure === undefined) this.#fail(error);
    });
  }

  get failure(): Error | undefined {
    return this.#failure;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  get isBehind(): boolean {
    return this.#sizeBytes - this.#syncedBytes >= MAX_UNSYNCED_BYTES;
  }

  get isSynced(): boolean {
    return (
      this.#failure === undefined && this.#unsyncedDirectories === 0 && this.#syncedBytes === this.#sizeBytes
    );
  }

  append(payload: Buffer): void {
    const header = Buffer.alloc(HEADER_BYTES);
    header.writeUInt32LE(payload.length, 0);
    header.writeUInt32LE(crc32(payload, CHECKSUM_SEED), 4);
    this.#attempt(() => {
      this.#openFile.writeAt(this.#sizeBytes, header);
      this.#openFile.writeAt(this.#sizeBytes + HEADER_BYTES, payload);
      this.#sizeBytes += HEADER_BYTES + payload.length;
    });
    this.#syncIfDue();
  }

  /** Discards the records from this position on. `trimStep` frees their space. */
  rewind(position: number): void {
    invariant(position <= this.#sizeBytes, 'a spool is rewound to a position that it has had');
    this.#discardedEndBytes = Math.max(this.#discardedEndBytes, this.#sizeBytes);
    this.#sizeBytes = position;
    this.#syncedBytes = Math.min(this.#syncedBytes, position);
    if (this.#syncingBytes !== undefined) this.#syncingBytes = Math.min(this.#syncingBytes, position);
  }

  /** Frees some of the space of discarded records. Returns false if there was none. */
  trimStep(): boolean {
    if (this.#discardedEndBytes <= this.#sizeBytes) return false;
    this.#discardedEndBytes = Math.max(this.#sizeBytes, this.#discardedEndBytes - TRIM_BYTES);
    this.#attempt(() => this.#openFile.truncate(this.#discardedEndBytes));
    return true;
  }

  #syncIfDue(): void {
    if (this.#sizeBytes - this.#syncedBytes >= SYNC_BYTES) this.sync();
  }

  /** Starts a sync in the background, unless one is running. */
  sync(): void {
    if (this.#syncingBytes !== undefined || this.#failure !== undefined) return;
    if (this.#syncedBytes === this.#sizeBytes) return;
    this.#syncingBytes = this.#sizeBytes;
    this.#openFile.sync((error) => {
      const sizeBytes = this.#syncingBytes!;
      this.#syncingBytes = undefined;
      if (this.#file === undefined) return;
      if (error === undefined) this.#syncedBytes = sizeBytes;
      else this.#fail(error);
      this.#syncIfDue();
    });
  }

  /**
   * Passes the records from the position `from` on to `visit`, up to `to` or for one loop iteration. Returns the position of the
   * first record that was not visited.
   */
  readStep(from: number, to: number, visit: (payload: Buffer) => void): number {
    let position = from;
    while (position < Math.min(to, from + STEP_BYTES)) {
      const payload = this.#attempt(() => this.#read(position));
      if (payload === undefined) break;
      position += HEADER_BYTES + payload.length;
      visit(payload);
    }
    return position;
  }

  #read(position: number): Buffer {
    const header = this.#openFile.readAt(position, HEADER_BYTES);
    const start = position + HEADER_BYTES;
    if (header.length === HEADER_BYTES && start + header.readUInt32LE(0) <= this.#sizeBytes) {
      const payload = this.#openFile.readAt(start, header.readUInt32LE(0));
      if (crc32(payload, CHECKSUM_SEED) === header.readUInt32LE(4)) return payload;
    }
    throw new QuoinError('CHECKPOINT_DAMAGED', `${this.#path} is damaged at byte ${position}`);
  }

  close(): void {
    this.#file?.close();
    this.#file = undefined;
    this.#options.onClose();
  }

  /** A file that cannot be removed now is removed at the next start. */
  remove(): void {
    const { disk } = this.#options;
    this.close();
    if (disk.exists(this.#path)) disk.removeInBackground(this.#path, () => {});
  }

  get #openFile(): DiskFile {
    invariant(this.#file !== undefined, 'a spool is used only while it is open');
    return this.#file;
  }

  #attempt<Result>(work: () => Result): Result | undefined {
    if (this.#failure !== undefined) return undefined;
    try {
      return work();
    } catch (error) {
      if (!(error instanceof QuoinError)) throw error;
      this.#fail(error);
      return undefined;
    }
  }

  #fail(error: Error): void {
    this.#failure = error;
    this.#options.onFailure(error);
  }
}
