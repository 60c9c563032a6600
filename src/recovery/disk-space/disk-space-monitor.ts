/**
 * Monitors the free space on the disk of a node's data directory.
 *
 * A node stops accepting writes while there is still space for those that must continue: votes, deletions, and the checkpoint
 * that writes back data from memory and lets the log shrink. In case other processes fill the disk in the meantime, there are two
 * reserve files. One is removed when any write is rejected, and must be recreated before the disk counts as having space again.
 * This proves that there is space even under a quota, which the system does not report. The other one provides space for the
 * small files that a node must replace to continue, which hardly grow. A start borrows the first one in advance.
 *
 * Free pages of the store count as free space, so deleting keys ends a full disk. They only stand in for what the store would grow by: the
 * log, redo files and spools need space of the file system. While that is short, frequent checkpoints keep these small.
 */
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/logger.js';
import type { EngineHost } from '../../engine/engine-host.js';
import type { StoreFile } from '../../engine/types.js';
import type { Clock, Disk, DiskSpace } from '../../env/env.js';
import { isOutOfDescriptors } from '../../env/system-errors.js';
import type { Checkpointer } from '../../replication/checkpointer.js';
import type { WriteAheadLog } from '../../wal/types.js';
import { Reserve } from './reserve.js';
import { RetryingDisk } from './retrying-disk.js';

/**
 * `low`: the disk will soon be full, and the log keeps only the necessary entries. `full`: only writes that need hardly any space
 * are accepted.
 */
export type DiskSpaceState = 'ample' | 'low' | 'full';

const MEASURE_MS = 1000;
/**
 * A full disk counts as having space again only when the free space exceeds the limit by this factor. Otherwise the state could
 * flap.
 */
const REGAINED_SHARE = 5 / 4;
/** Free pages can stand in for this fraction of the minimum of free space. */
const REUSABLE_SHARE = 3 / 4;
/**
 * A write can need its size four times: in the log, in a redo file, and on half-empty pages. Once the log has grown by the first
 * fraction of the free space, its segment ends and the space is measured again. At the second, a checkpoint is requested.
 */
const MEASURE_SHARE = 1 / 16;
const CHECKPOINT_SHARE = 1 / 8;
/** With less free space, a new segment could block the log. */
const NEW_SEGMENT_BYTES = 384 * 1024;
/** A write copies about two pages, whose originals are not reused for two transactions. That may take a quarter of the free space. */
const FREE_BYTES_PER_WRITE = 64 * 1024;
const MIN_TRANSACTION_WRITES = 16;

function countAffordableWrites(space: DiskSpace | undefined): number {
  const freeBytes = space?.freeBytes ?? Number.POSITIVE_INFINITY;
  return Math.max(MIN_TRANSACTION_WRITES, Math.floor(freeBytes / FREE_BYTES_PER_WRITE));
}

/** Fits the transactions of a store to the free space, for a recovery that runs before the monitor does. */
export async function limitTransactions(file: StoreFile, disk: Disk, directory: string): Promise<void> {
  const space = await new Promise<DiskSpace | undefined>((resolve) => disk.measureSpace(directory, resolve));
  file.maxTransactionWrites = countAffordableWrites(space);
}

export interface DiskSpaceMonitorOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The node's data directory. */
  readonly directory: string;
}

/** The parts of the node that fill the disk. */
export interface DiskSpaceUser {
  readonly engines: Pick<EngineHost, 'ledgerBytes' | 'blockingError' | 'storeFile' | 'usesOnlyStoreFile'>;
  readonly log: Pick<WriteAheadLog, 'statistics' | 'shrink'>;
  readonly checkpointer: Pick<Checkpointer, 'request' | 'maxBacklogBytes'>;
}

export class DiskSpaceMonitor {
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #directory: string;
  readonly #reserve: Reserve;
  readonly #smallReserve: Reserve;
  #user: DiskSpaceUser | undefined;
  #retryingDisk: RetryingDisk | undefined;
  #space: DiskSpace | undefined;
  #state: DiskSpaceState = 'ample';
  #floorBytes = 0;
  /** Size of large writes that were accepted since the last measurement. */
  #reservedBytes = 0;
  #nextMeasureMs = 0;
  /** Size of the free pages that are left for large writes. */
  #reusableBytes = 0;
  /** The bytes that the log had written at the last measurement, and at the last request for a checkpoint. */
  #measuredLogBytes = 0;
  #checkpointedLogBytes = 0;
  #isCheckpointing = false;
  /** The number of operations that use the space of the small reserve. */
  #borrowers = 0;
  /** The error of the last rejected write. It is cleared once the reserve exists again. */
  #rejection: Error | undefined;
  #isStopped = false;

  constructor({ disk, clock, logger, directory }: DiskSpaceMonitorOptions) {
    this.#disk = disk;
    this.#clock = clock;
    this.#logger = logger;
    this.#directory = directory;
    this.#reserve = new Reserve(disk, `${directory}/reserve`);
    this.#smallReserve = new Reserve(disk, `${directory}/reserve-small`);
  }

  /**
   * Returns the disk that the node writes to, which retries while the disk is full. `disk` is the same disk, possibly with a
   * mirror.
   */
  guard(disk: Disk): Disk {
    this.#retryingDisk = new RetryingDisk({
      disk,
      clock: this.#clock,
      onRefused: (error) => this.#refused(error),
      lendSpace: () => this.#lendSpace(),
    });
    return this.#retryingDisk;
  }

  /** Creates the reserve for small files. Throws DISK_FULL if there is no space for it. */
  requireSmallReserve(): void {
    this.#smallReserve.makeOrThrow(LIMITS.smallDiskReserveBytes);
  }

  /**
   * Frees the reserve for a start, and returns the function that reserves what is left of it. Nothing would free it for a store that
   * waits during its recovery, and a node that does not serve cannot delete keys.
   */
  lendReserveToStart(): () => void {
    const { sizeBytes } = this.#reserve;
    this.#reserve.release();
    return () => {
      if (sizeBytes > 0 && this.#rejection === undefined) this.#reserve.makeNow(sizeBytes);
    };
  }

  /** Sets the node whose data fills the disk. */
  serve(user: DiskSpaceUser): void {
    this.#user = user;
  }

  get state(): DiskSpaceState {
    return this.#state;
  }

  /** The last measurement, or undefined if the system does not report free space. */
  get space(): DiskSpace | undefined {
    return this.#space;
  }

  /**
   * Returns whether there is space for a write of this size, in the log and in the store. If so, the space is counted as used
   * until the next measurement.
   */
  hasSpaceFor(sizeBytes: number): boolean {
    if (this.#space === undefined) return true;
    const leftBytes = this.#space.freeBytes - this.#floorBytes - this.#reservedBytes;
    const reusedBytes = Math.min(sizeBytes, this.#reusableBytes);
    if (2 * sizeBytes - reusedBytes > leftBytes) return false;
    this.#reservedBytes += 2 * sizeBytes - reusedBytes;
    this.#reusableBytes -= reusedBytes;
    return true;
  }

  /** Call this in every tick. */
  tick(nowMs: number): void {
    const user = this.#user;
    if (user === undefined || this.#isStopped) return;
    const logBytes = user.log.statistics().bytesWritten;
    const hasGrown =
      logBytes - this.#measuredLogBytes > Math.max(NEW_SEGMENT_BYTES, this.#freeBytes) * MEASURE_SHARE;
    if (nowMs < this.#nextMeasureMs && !hasGrown) return;
    this.#measuredLogBytes = logBytes;
    this.#nextMeasureMs = nowMs + MEASURE_MS;
    const rejection = user.engines.blockingError;
    if (rejection !== undefined) this.#refused(rejection);
    this.#disk.measureSpace(this.#directory, (space) => {
      if (this.#isStopped) return;
      this.#space = space;
      this.#reservedBytes = 0;
      const { storeFile } = user.engines;
      if (storeFile !== undefined) storeFile.maxTransactionWrites = countAffordableWrites(space);
      this.#updateState(user);
      user.checkpointer.maxBacklogBytes = Math.max(NEW_SEGMENT_BYTES, this.#freeBytes / 2);
      this.#shrinkLog(this.#freeBytes * MEASURE_SHARE);
      // On a full disk any entry may be a deletion.
      const dueBytes = this.#state === 'full' ? 0 : this.#freeBytes * CHECKPOINT_SHARE;
      if (this.#isShort && logBytes - this.#checkpointedLogBytes > dueBytes) this.#checkpoint();
    });
  }

  /** Fails all operations that wait for free space. Later operations do not wait. */
  stop(): void {
    this.#isStopped = true;
    this.#retryingDisk?.stop();
  }

  get #freeBytes(): number {
    return this.#space?.freeBytes ?? Number.POSITIVE_INFINITY;
  }

  /** A checkpoint frees the pages of deleted keys, and lets the log shrink. */
  #checkpoint(): void {
    const user = this.#user;
    if (user === undefined || this.#isCheckpointing || this.#isStopped) return;
    this.#isCheckpointing = true;
    this.#checkpointedLogBytes = user.log.statistics().bytesWritten;
    const onDurable = (): void => {
      this.#isCheckpointing = false;
      if (this.#state !== 'ample') this.#shrinkLog(0);
    };
    // The journal of eventual buckets would otherwise keep all segments for a minute.
    user.checkpointer.request(onDurable, { includesJournal: true });
  }

  /** Whether the usual sizes of segments and checkpoints are too large. On a small disk that is so from the start. */
  get #isShort(): boolean {
    return this.#state !== 'ample' || this.#freeBytes < LIMITS.lowDiskBytes;
  }

  #shrinkLog(minBytes: number): void {
    if (this.#isShort && this.#freeBytes >= NEW_SEGMENT_BYTES) this.#user?.log.shrink(minBytes);
  }

  #updateState(user: DiskSpaceUser): void {
    const { freeBytes, totalBytes } = this.#space ?? {
      freeBytes: Number.POSITIVE_INFINITY,
      totalBytes: Number.POSITIVE_INFINITY,
    };
    // A large checkpoint first writes the data to files, and then to its final place.
    const ledgerBytes = user.engines.ledgerBytes();
    const unwrittenBytes = 2 * ledgerBytes;
    const minFreeBytes = Math.min(LIMITS.minFreeDiskBytes, totalBytes / 16);
    const { storeFile, usesOnlyStoreFile } = user.engines;
    const reusableBytes = storeFile?.usage.measureReusableBytes() ?? 0;
    const storeShareBytes = minFreeBytes * REUSABLE_SHARE + (usesOnlyStoreFile ? ledgerBytes : 0);
    const creditedBytes = Math.min(reusableBytes, storeShareBytes);
    this.#reusableBytes = usesOnlyStoreFile ? reusableBytes - creditedBytes : 0;
    this.#floorBytes = minFreeBytes + unwrittenBytes - creditedBytes;
    const lowBytes = Math.min(LIMITS.lowDiskBytes, totalBytes / 8) + unwrittenBytes;
    const neededBytes = this.#state === 'full' ? this.#floorBytes * REGAINED_SHARE : this.#floorBytes;
    const isRefused = user.engines.blockingError !== undefined || this.#retryingDisk?.isWaiting === true;
    if (isRefused || freeBytes < neededBytes) {
      this.#enter('full');
      return;
    }
    this.#smallReserve.make(LIMITS.smallDiskReserveBytes, () => {});
    const isLow = freeBytes < lowBytes;
    if (this.#reserve.exists) this.#rejection = undefined;
    if (isLow || this.#rejection !== undefined || this.#reserve.exists) {
      const sizeBytes = Math.floor(Math.min(LIMITS.diskReserveBytes, totalBytes / 32));
      this.#reserve.make(sizeBytes, (error) => {
        if (error !== undefined) this.#refused(error);
      });
    }
    if (this.#rejection === undefined) this.#enter(isLow ? 'low' : 'ample');
  }

  #enter(state: DiskSpaceState): void {
    if (state === this.#state) return;
    // A rejected write reports from within its caller, and the log must not be entered again in the middle of a batch.
    if (this.#state === 'ample' && this.#user !== undefined) this.#clock.defer(() => this.#checkpoint());
    this.#state = state;
    const facts = { directory: this.#directory, freeBytes: this.#space?.freeBytes };
    if (state === 'full') {
      const reason = this.#rejection === undefined ? {} : { error: this.#rejection.message };
      if (isOutOfDescriptors(this.#rejection))
        this.#logger.error(
          { ...facts, ...reason },
          'the process has too many open files, so this node treats its disk as full: close some, or raise ulimit -n',
        );
      else
        this.#logger.error(
          { ...facts, ...reason },
          'the disk is full: this node rejects writes except deletions; enlarge the disk, or delete keys',
        );
    } else if (state === 'low')
      this.#logger.warn(facts, 'little space is left on the disk: free some, or writes will be refused');
    else this.#logger.info(facts, 'there is free space on the disk again');
  }

  #refused(error: Error): boolean {
    this.#rejection = error;
    const isSpaceFreed = this.#reserve.release();
    this.#enter('full');
    return isSpaceFreed;
  }

  #lendSpace(): () => void {
    this.#borrowers++;
    this.#smallReserve.release();
    return () => {
      if (--this.#borrowers === 0) this.#smallReserve.makeNow(LIMITS.smallDiskReserveBytes);
    };
  }
}
