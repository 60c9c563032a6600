/**
 * A disk that retries writes while it is full. For all callers a full disk therefore behaves like one that hangs for a while: it
 * acknowledges nothing, but no request fails (`src/wal/deferred-sync.ts`, `src/replication/stall-watch.ts`).
 *
 * Invariants:
 * - an incomplete write is retried from its beginning, at the same offset, before its caller is informed, so that a torn batch of
 *   the log is never followed by another one;
 * - no write begins in the background while the small reserve is lent to a file, because it would take that space;
 * - a failed sync is never retried, because it is unknown which data was lost.
 *
 * Blocking operations cannot wait. They are retried once with the space freed from a reserve file, and fail otherwise.
 */
import type {
  Clock,
  DirectoryLock,
  Disk,
  DiskFile,
  DiskSpace,
  NameChangeOptions,
  Timer,
} from '../../env/env.js';
import { isTransientDiskError } from '../../env/system-errors.js';

/** The delay between retries of a rejected write. */
const RETRY_MS = 250;

type Callback = (error: Error | undefined) => void;

export interface RetryingDiskOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** Called when the disk has rejected a write. Returns whether space was freed. */
  readonly onRefused: (error: Error) => boolean;
  /** Frees some space for a small operation. Returns the function that reserves it again. */
  readonly lendSpace: () => () => void;
}

export class RetryingDisk implements Disk {
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #onRefused: RetryingDiskOptions['onRefused'];
  readonly #lendSpace: RetryingDiskOptions['lendSpace'];
  /** The retry timers of rejected operations, with the functions that fail them. */
  readonly #waiting = new Map<Timer, () => void>();
  /** The number of replacements in flight that use the small reserve, and the operations that wait for them. */
  #borrowers = 0;
  readonly #deferred: (() => void)[] = [];
  #isStopped = false;

  constructor({ disk, clock, onRefused, lendSpace }: RetryingDiskOptions) {
    this.#disk = disk;
    this.#clock = clock;
    this.#onRefused = onRefused;
    this.#lendSpace = lendSpace;
  }

  /** Whether an operation is waiting for free space. */
  get isWaiting(): boolean {
    return this.#waiting.size > 0 || this.#deferred.length > 0;
  }

  /** Fails all waiting operations. From now on, rejected operations fail at once. */
  stop(): void {
    this.#isStopped = true;
    for (const [timer, fail] of [...this.#waiting]) {
      timer.cancel();
      this.#waiting.delete(timer);
      fail();
    }
  }

  /** Runs a blocking write to part of a file, and retries it once if space could be freed. */
  write(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (!isTransientDiskError(error) || !this.#onRefused(error)) throw error;
      work();
    }
  }

  /** Runs a change to a small file or a directory entry, and retries it once with the space of the small reserve. */
  #change<T>(work: () => T): T {
    try {
      return work();
    } catch (error) {
      if (!isTransientDiskError(error)) throw error;
    }
    const reserveAgain = this.#lendSpace();
    try {
      return work();
    } finally {
      reserveAgain();
    }
  }

  /** Runs an operation in the background, and retries it until there is free space. */
  retryInBackground(work: (callback: Callback) => void, callback: Callback): void {
    const outcome = (error: Error | undefined): void => {
      if (!isTransientDiskError(error) || this.#isStopped) {
        callback(error);
        return;
      }
      const isSpaceFreed = this.#onRefused(error);
      const timer = this.#clock.setTimer(isSpaceFreed ? 0 : RETRY_MS, () => {
        this.#waiting.delete(timer);
        attempt();
      });
      this.#waiting.set(timer, () => callback(error));
    };
    const attempt = (): void => {
      if (this.#borrowers > 0) this.#deferred.push(attempt);
      else work(outcome);
    };
    attempt();
  }

  open(path: string, options: { create: boolean }): DiskFile {
    return new RetryingFile(
      this,
      this.#change(() => this.#disk.open(path, options)),
    );
  }

  makeDirectory(path: string, options?: NameChangeOptions): void {
    this.#change(() => this.#disk.makeDirectory(path, options));
  }

  replace(path: string, bytes: Uint8Array): void {
    this.#change(() => this.#disk.replace(path, bytes));
  }

  replaceInBackground(path: string, bytes: Uint8Array, callback: Callback): void {
    const replace = (done: Callback): void => this.#disk.replaceInBackground(path, bytes, done);
    // A full disk must still take a new map, which may drop the bucket that fills it.
    replace((error) => {
      if (!isTransientDiskError(error) || this.#isStopped) {
        callback(error);
        return;
      }
      const reserveAgain = this.#lendSpace();
      this.#borrowers++;
      replace((secondError) => {
        reserveAgain();
        if (--this.#borrowers === 0) for (const attempt of this.#deferred.splice(0)) attempt();
        if (isTransientDiskError(secondError)) this.retryInBackground(replace, callback);
        else callback(secondError);
      });
    });
  }

  removeInBackground(path: string, callback: Callback): void {
    this.retryInBackground((done) => this.#disk.removeInBackground(path, done), callback);
  }

  list(path: string): string[] {
    return this.#disk.list(path);
  }

  exists(path: string): boolean {
    return this.#disk.exists(path);
  }

  read(path: string): Buffer {
    return this.#disk.read(path);
  }

  remove(path: string): void {
    this.#disk.remove(path);
  }

  move(from: string, to: string, options?: NameChangeOptions): void {
    this.#change(() => this.#disk.move(from, to, options));
  }

  removeDirectory(path: string): void {
    this.#disk.removeDirectory(path);
  }

  readFileIdentity(path: string): readonly string[] {
    return this.#disk.readFileIdentity(path);
  }

  bootId(): string {
    return this.#disk.bootId();
  }

  syncDirectory(path: string): void {
    this.#disk.syncDirectory(path);
  }

  syncDirectoryInBackground(path: string, callback: Callback): void {
    this.#disk.syncDirectoryInBackground(path, callback);
  }

  measureSpace(path: string, callback: (space: DiskSpace | undefined) => void): void {
    this.#disk.measureSpace(path, callback);
  }

  lock(path: string): DirectoryLock {
    return this.#disk.lock(path);
  }
}

class RetryingFile implements DiskFile {
  readonly path: string;
  readonly #disk: RetryingDisk;
  readonly #file: DiskFile;

  constructor(disk: RetryingDisk, file: DiskFile) {
    this.path = file.path;
    this.#disk = disk;
    this.#file = file;
  }

  sizeBytes(): number {
    return this.#file.sizeBytes();
  }

  readAt(position: number, lengthBytes: number): Buffer {
    return this.#file.readAt(position, lengthBytes);
  }

  writeAt(position: number, bytes: Uint8Array): void {
    this.#disk.write(() => this.#file.writeAt(position, bytes));
  }

  writeInBackground(position: number, parts: readonly Uint8Array[], callback: Callback): void {
    this.#disk.retryInBackground((done) => this.#file.writeInBackground(position, parts, done), callback);
  }

  syncBlocking(): void {
    this.#file.syncBlocking();
  }

  sync(callback: Callback): void {
    this.#file.sync(callback);
  }

  truncate(sizeBytes: number): void {
    this.#file.truncate(sizeBytes);
  }

  close(): void {
    this.#file.close();
  }
}
