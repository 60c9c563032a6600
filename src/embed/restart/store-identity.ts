/**
 * Tells whether a path still leads to the store that this process has opened. A copy has the same cluster identity and older data,
 * so the files themselves are compared. The last two rows need a node that this process has run:
 *
 * | evidence | reveals |
 * |---|---|
 * | the inode of `log.end`, which is never replaced | a new store, or a copy |
 * | the position in `log.end`, which only grows | an older copy that was written over the files |
 * | the content of `log.end` since the node has ended | any copy that was written over the files |
 * | the number in `starts.json`, and `LOCK` | another process that has run a node meanwhile |
 */
import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { freeLockOfDeadThread } from '../../env/real/directory-lock.js';
import { diskError } from '../../env/real/disk-errors.js';
import { findLockLoss, type LockIdentity, readLockIdentity } from '../../env/real/locking/held-lock.js';
import { isMissingPath, LOCK_FILE, readLock } from '../../env/real/locking/lock-file.js';
import { readWholeFile, retryWhileBusy } from '../../env/real/platform/busy-files.js';
import { readNewestMarker } from '../../wal/end-marker.js';

/** A store that is `away` may come back, and one that is `gone` cannot. Another process has opened one that is `used`. */
type StoreState = 'unchanged' | 'away' | 'used' | 'gone';

/** Evidence that cannot be read is left out. The node itself reports the fault. */
function tryReading<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

function readOpenFile(descriptor: number): Buffer {
  const bytes = Buffer.alloc(fstatSync(descriptor).size);
  return bytes.subarray(0, readSync(descriptor, bytes, 0, bytes.length, 0));
}

export class StoreIdentity {
  /** If it is set, nothing can be compared, and the store counts as gone. */
  readonly openFailure: Error | undefined;
  readonly #directory: string;
  /** The open file keeps its inode from being reused, and stays readable wherever the directory is moved. */
  readonly #descriptor: number | undefined;
  #highestSequence = 0;
  /** It is final, because the copy's log may grow past the original's. */
  #wasOverwritten = false;
  #lock: LockIdentity | undefined;
  #startNumber: number | undefined;
  /** It is undefined while a node of this process writes to the log. */
  #logEnd: Buffer | undefined;

  /** A node must be running on the store, in this process or in another. */
  constructor(directory: string) {
    this.#directory = directory;
    try {
      this.#descriptor = retryWhileBusy(() => openSync(join(directory, 'log.end'), 'r'));
    } catch (error) {
      this.openFailure = diskError(error, 'open', directory);
    }
    this.#noteSequence();
  }

  /** Call this once a node of this process runs on the store, whichever handle has started it. */
  noteRunning(): void {
    // The start may have repaired the log.
    this.#highestSequence = 0;
    this.#noteSequence();
    this.noteLocked(tryReading(() => readLockIdentity(this.#directory)));
    this.noteStarted();
  }

  /** Whether the path no longer leads to the lock. The node may not have noticed that yet. */
  get hasLostLock(): boolean {
    return this.#lock !== undefined && findLockLoss(this.#lock) !== undefined;
  }

  noteLocked(lock: LockIdentity | undefined): void {
    this.#lock = lock;
    this.#startNumber = undefined;
    this.#logEnd = undefined;
  }

  /** Call this with the lock held, also after a failed start. */
  noteStarted(): void {
    if (!this.hasLostLock) this.#startNumber = tryReading(() => this.#readStartNumber());
  }

  noteEnded(): void {
    this.#logEnd = tryReading(() => readOpenFile(this.#descriptor!));
  }

  /** Compares the files at the path with those that the node has left. Throws DISK_FAILED if they cannot be read. */
  compare(): StoreState {
    if (this.#descriptor === undefined) return 'gone';
    try {
      const own = fstatSync(this.#descriptor, { bigint: true });
      this.#noteSequence();
      if (own.nlink === 0n || this.#wasOverwritten) return 'gone';
      const found = statSync(join(this.#directory, 'log.end'), { bigint: true });
      if (found.dev !== own.dev || found.ino !== own.ino) return 'away';
      const laterStarts = this.#startNumber === undefined ? 0 : this.#readStartNumber() - this.#startNumber;
      if (laterStarts !== 0) return laterStarts > 0 ? 'used' : 'gone';
      if (this.#logEnd?.equals(readOpenFile(this.#descriptor)) !== false) return 'unchanged';
      // A starting node writes `log.end` before it records its start.
      return this.findOtherLockUse() === undefined ? 'gone' : 'used';
    } catch (error) {
      if (isMissingPath(error)) return 'away';
      throw diskError(error, 'look at', this.#directory);
    }
  }

  /** Whether the path is known to lead to another store, or to none. */
  get isLost(): boolean {
    const state = tryReading(() => this.compare());
    return state === 'away' || state === 'gone';
  }

  /** Returns the `LockRecord.use` of another process's lock file, or undefined if there is none. */
  findOtherLockUse(): string | undefined {
    const record = readLock(join(this.#directory, LOCK_FILE));
    return record?.pid === process.pid ? undefined : record?.use;
  }

  /** A node cannot remove its lock file from a directory that is away. No node of this process may be running. */
  freeOwnLock(): void {
    if (this.#lock !== undefined && !this.hasLostLock) freeLockOfDeadThread(this.#directory);
  }

  /** Call it once. */
  release(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
  }

  #noteSequence(): void {
    const sequence = tryReading(() => readNewestMarker('log.end', readOpenFile(this.#descriptor!)))?.sequence;
    if (sequence === undefined) return;
    this.#wasOverwritten ||= sequence < this.#highestSequence;
    this.#highestSequence = sequence;
  }

  #readStartNumber(): number {
    const text = readWholeFile(join(this.#directory, 'starts.json')).toString();
    return (JSON.parse(text) as { readonly number: number }).number;
  }
}
