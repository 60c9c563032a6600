/**
 * Frees the disk space that a cluster's only node does not need: its log, which no member will ask for, and the free pages of
 * its data file. That happens while the node is unused, and when it stops.
 *
 * The steps are a checkpoint, a compaction, reading the store back, and a second checkpoint. After that one both meta pages of the
 * store reflect the released entries, so a start that falls back to the older page does not need them.
 *
 * Invariants:
 * - the log can repair a damaged record, so an entry is released only after a store that reflects it has been read back intact;
 * - each step is safe by itself, so a stop or a crash may cut it off;
 * - the work is proportional to the space that it frees, and at a stop also to what this process has written.
 */
import { asError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/logger.js';
import type { EngineHost, HostedTable } from '../../engine/engine-host.js';
import type { Clock } from '../../env/env.js';
import type { Checkpointer } from '../../replication/checkpointer.js';
import type { ConditionWaiter } from '../../replication/condition-waiter.js';
import type { WriteAheadLog } from '../../wal/types.js';
import { Scrubber, type ScrubberOptions } from '../scrubber.js';
import type { Compactor } from './compactor.js';

/** The store is read back only for a log of at least this share of its size. */
const MIN_LOG_SHARE = 1 / 8;
/** A compacted file is this sparse again only after it has changed by a good part, so all copies together cost little for each write. */
const MIN_RECLAIMED_SHARE = 1 / 4;
/** About what the data file needs for a record besides its key and value. */
const RECORD_OVERHEAD_BYTES = 64;
const READ_STEP_MS = 5;
/** The pause after each step of reading while the node may get requests. */
const READ_PAUSE_MS = 15;
/** Old segments are removed in the background, which a stop waits for this long. */
const REMOVAL_WAIT_MS = 200;

interface TidierParts {
  readonly clock: Clock;
  readonly engines: Pick<EngineHost, 'storeFile' | 'storedTables' | 'blockingError'>;
  readonly log: Pick<WriteAheadLog, 'statistics' | 'shrink'>;
  readonly checkpointer: Pick<Checkpointer, 'request' | 'durableIndexes' | 'readBackIndexes'>;
  readonly compactor: Pick<Compactor, 'run'>;
  readonly conditions: Pick<ConditionWaiter, 'until' | 'isStopped'>;
  readonly logger: Logger;
  readonly onDamaged: ScrubberOptions['onDamaged'];
  /** The shortest time between two rounds of an unused node. */
  readonly intervalMs: number;
}

export class Tidier {
  readonly #parts: TidierParts;
  #isRunning = false;
  #isStopping = false;
  #nextRoundMs = 0;
  /** The bytes that had been written to the log when the last round ended, or undefined before the first. */
  #roundAtBytes: number | undefined;
  /** What the last compaction did not free, because it failed or the estimate is too high. It is no reason for another. */
  #unreclaimedBytes = 0;

  constructor(parts: TidierParts) {
    this.#parts = parts;
  }

  /** Call it regularly while the node is unused. */
  tick(nowMs: number): void {
    if (this.#isRunning || nowMs < this.#nextRoundMs) return;
    this.#nextRoundMs = nowMs + this.#parts.intervalMs;
    if (this.#isWorthwhile()) this.#begin();
  }

  /** Tidies up before a stop. Resolves after `timeoutMs` at the latest. */
  async finish(timeoutMs: number): Promise<void> {
    const { clock, conditions, engines, log } = this.#parts;
    const affordableBytes = Math.max(LIMITS.minTidiedBytes, log.statistics().bytesWritten) / MIN_LOG_SHARE;
    if (this.#estimateStoreBytes() > Math.min(affordableBytes, LIMITS.maxTidiedAtStopBytes)) return;
    this.#isStopping = true;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const isOver = (): boolean => !this.#isRunning || engines.blockingError !== undefined;
    const waitForRound = () => conditions.until(isOver, deadlineMs - clock.monotonicMs());
    await waitForRound();
    if (this.#isRunning || !this.#isWorthwhile()) return;
    this.#begin();
    await waitForRound();
  }

  #measureFileBytes(): number {
    return this.#parts.engines.storeFile?.usage.measureFileBytes() ?? 0;
  }

  #estimateRecordBytes(): number {
    let bytes = 0;
    for (const { engine } of this.#parts.engines.storedTables().values())
      bytes += engine.dataBytes() + RECORD_OVERHEAD_BYTES * engine.keyCount();
    return bytes;
  }

  /** How much has to be read back. The engines `memory` and `rocksdb` keep their records outside the data file. */
  #estimateStoreBytes(): number {
    return Math.max(this.#measureFileBytes(), this.#estimateRecordBytes());
  }

  #estimateReclaimableBytes(): number {
    return this.#parts.engines.storeFile?.usage.estimateReclaimableBytes() ?? 0;
  }

  #isSparse(): boolean {
    const minBytes = Math.max(LIMITS.minTidiedBytes, MIN_RECLAIMED_SHARE * this.#measureFileBytes());
    return this.#estimateReclaimableBytes() - this.#unreclaimedBytes >= minBytes;
  }

  /** The file shows deletions only after a checkpoint, but the engines count them at once. */
  #isMostlyDeleted(): boolean {
    const fileBytes = this.#measureFileBytes() - this.#unreclaimedBytes;
    return fileBytes > 4 * this.#estimateRecordBytes() + 2 * LIMITS.minTidiedBytes;
  }

  #isWorthwhile(): boolean {
    const { sizeBytes, bytesWritten } = this.#parts.log.statistics();
    // What the last round has left is kept for a reason, and another round would leave it too.
    const newBytes = this.#roundAtBytes === undefined ? sizeBytes : bytesWritten - this.#roundAtBytes;
    const minBytes = Math.max(LIMITS.minTidiedBytes, MIN_LOG_SHARE * this.#estimateStoreBytes());
    if (Math.min(sizeBytes, newBytes) >= minBytes) return true;
    return newBytes > 0 && (this.#isSparse() || this.#isMostlyDeleted());
  }

  #begin(): void {
    const { log, logger } = this.#parts;
    this.#isRunning = true;
    void this.#tidy()
      .catch((error: unknown) => {
        logger.warn({ error: asError(error).message }, 'the log is kept: check the disk for faults');
      })
      .finally(() => {
        this.#roundAtBytes = log.statistics().bytesWritten;
        this.#isRunning = false;
      });
  }

  async #tidy(): Promise<void> {
    const { checkpointer, compactor, conditions, log } = this.#parts;
    await this.#checkpoint();
    if (this.#isSparse()) {
      await compactor.run();
      this.#unreclaimedBytes = this.#estimateReclaimableBytes();
    }
    const indexes = checkpointer.durableIndexes;
    if (!(await this.#readBack())) return;
    checkpointer.readBackIndexes = indexes;
    await this.#checkpoint();
    log.shrink(0);
    await conditions.until(() => log.statistics().sizeBytes < LIMITS.minTidiedBytes, REMOVAL_WAIT_MS);
  }

  /** Never resolves if the node stops first. */
  #checkpoint(): Promise<void> {
    return new Promise((resolve) => this.#parts.checkpointer.request(resolve, { includesJournal: true }));
  }

  /** Resolves to whether all records are intact. Damage is repaired as after any scrub. */
  async #readBack(): Promise<boolean> {
    const { clock, engines, onDamaged } = this.#parts;
    const loaded = new Set<string>();
    for (const [name, table] of engines.storedTables()) if (await this.#loadsIntact(table)) loaded.add(name);
    const storedTables = () => new Map([...engines.storedTables()].filter(([name]) => !loaded.has(name)));
    let isIntact = true;
    const scrubber = new Scrubber({
      clock,
      engines: { storedTables },
      intervalMs: 0,
      share: 1,
      onDamaged: (...damage) => {
        isIntact = false;
        onDamaged(...damage);
      },
    });
    for (const _ of scrubber.readAll()) if (!(await this.#pause())) return false;
    return isIntact && [...engines.storedTables().values()].every(({ engine }) => engine.damage.size === 0);
  }

  /** Reads the files of a `memory` table once, as a start does. The scrubber would read a whole file for each of its slots. */
  async #loadsIntact({ disk }: HostedTable): Promise<boolean> {
    let isIntact = true;
    const skip = (): void => {};
    const fail = (): void => {
      isIntact = false;
    };
    const blocks = disk?.load?.({ put: skip, remove: skip, clear: skip, damaged: fail, unreadable: fail });
    if (blocks === undefined || this.#parts.conditions.isStopped) return false;
    let pauseAtMs = this.#parts.clock.monotonicMs() + READ_STEP_MS;
    for (const _ of blocks) {
      if (this.#parts.clock.monotonicMs() < pauseAtMs) continue;
      if (!(await this.#pause())) return false;
      pauseAtMs = this.#parts.clock.monotonicMs() + READ_STEP_MS;
    }
    return isIntact;
  }

  /** Resolves to whether the node still runs. */
  async #pause(): Promise<boolean> {
    const { clock, conditions } = this.#parts;
    await new Promise<void>((resolve) => clock.setTimer(this.#isStopping ? 0 : READ_PAUSE_MS, resolve));
    return !conditions.isStopped;
  }
}
