/**
 * Checkpoints. At intervals, earlier when much data or work has accumulated, and at a clean stop, all applied changes are written
 * back to the disk engines in one synced transaction, together with the index that each group's state reflects. The log before
 * that index is then dropped.
 * (docs/internals/decisions/storage/checkpoint-every-minute.md explains the interval.)
 *
 * A checkpoint that no operation waits for is spread over half the interval, so that it hardly slows down requests.
 *
 * If the log is synced later than writes are acknowledged (`storage.sync`), it is synced first, because a state on disk must
 * never be ahead of its log.
 *
 * Memory engines of eventual buckets, and the journal from which they are recovered, are written back less often. The same keys
 * are overwritten again and again, and each write-back is a load on all nodes at once.
 */
import { invariant } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { EngineHost } from '../engine/engine-host.js';
import type { Clock } from '../env/env.js';
import type { WriteAheadLog } from '../wal/types.js';
import { encodeGroupNote, type GroupNote, groupNoteName } from './group-note.js';
import { StallWatch } from './stall-watch.js';

/**
 * A checkpoint that no operation waits for is written within this fraction of the time, or of the growth, after which the next
 * one is due.
 */
const SPREAD = 1 / 2;

/**
 * The fraction of the memory budget for new writes that is available at once. The rest becomes available as the checkpoint
 * progresses.
 */
const FREE_SHARE = 1 / 2;
/**
 * While a checkpoint waits for disk space, the changes in memory may grow to this multiple of their limit. New writes are rejected
 * then, but reads wait for those that are in the log already.
 */
const BLOCKED_FACTOR = 3 / 2;
/** Pipelines to eventual buckets may fill this fraction of the limit. */
const PIPELINE_SHARE = 3 / 4;

/**
 * While the next checkpoint gets this near, the changed pages that the key orders may hold go down from all to none. So its start,
 * which has to write the rest at once, is short.
 */
const PREPARE_FROM = 0.7;
const PREPARE_TO = 0.95;
/** The time for that work in each tick. */
const PREPARE_MS = 2;

/** Nodes see the same writes, so each begins its checkpoints earlier by its own part of this fraction, and they drift apart. */
const STAGGER = 0.1;

/** The parts of a replica that the checkpointer uses. */
export interface Checkpointed {
  /** The number of the replica's log, which also determines the name of its note. */
  readonly logNumber: number;
  /** Only for a journal of merged records: returns whether they should be written back now. Otherwise its note stays unchanged. */
  isDue?(nowMs: number): boolean;
  /** Returns the note for the current state. */
  note(): GroupNote;
  /**
   * Called when the state up to this index is durable. Returns the highest index whose log entries are no longer needed. The state
   * up to `readBackIndex` has also been read back intact.
   */
  checkpointed(note: GroupNote, readBackIndex: number): number;
}

/** A part of the node that has its own replicas. */
export interface CheckpointParticipant {
  checkpointed(): Iterable<Checkpointed>;
  /** Called when memory is available again, so that waiting replicas can continue. */
  onMemoryFreed?(): void;
  /** Called after each checkpoint. */
  checkpointDone?(): void;
}

/** Copies of the log and the store in another place, which may need more of the log than this node does. */
interface LogCopies {
  /**
   * Returns the index up to which the log may be dropped. The checkpoint covers the log up to `index`, and this node itself no
   * longer needs the entries up to `compactTo`.
   */
  limit(log: number, index: number, compactTo: number): number;
  /** Calls back when the last checkpoint has been copied, or cannot be. */
  requestCopy(onEnded: () => void): void;
}

export class Checkpointer {
  readonly #clock: Clock;
  readonly #engines: EngineHost;
  readonly #log: WriteAheadLog;
  readonly #participants: CheckpointParticipant[] = [];
  readonly #intervalMs: number;
  readonly #stagger: number;
  readonly #mirror: LogCopies | undefined;
  readonly #onFailure: (error: Error) => void;
  #lastMs: number;
  /** Number of bytes written to the log when the last checkpoint began. */
  #lastLogBytes = 0;
  /** Size of the changes that were in memory at that time. */
  #lastLedgerBytes = 0;
  /** Time spent on applying entries since then. */
  #applyMs = 0;
  /** The fraction of the current checkpoint that is written; 0 if unknown. */
  #doneShare = 0;
  #isHoldingWrites = false;
  #hasHeldPipeline = false;
  #waiting: (() => void)[] = [];
  #isJournalWanted = false;
  #isFirst = true;
  #running = false;
  #failed = false;
  #stopped = false;
  /** Called in place of everything else when a checkpoint ends after the stop. */
  #afterStop: ((error: Error | undefined) => void) | undefined;
  readonly #stall = new StallWatch();
  /** The number of checkpoints that have become durable since the start. */
  completedCount = 0;
  /** The applied indexes of the last durable checkpoint, by the number of their log. */
  durableIndexes: ReadonlyMap<number, number> = new Map();
  /** The `durableIndexes` of a checkpoint that has been read back intact. They hold for the next checkpoint that ends. */
  readBackIndexes: ReadonlyMap<number, number> = new Map();
  /**
   * Writes wait once this much has been applied during a checkpoint. The monitor of the disk sets it: deletions are never rejected, and
   * their log would otherwise take the space that their checkpoint needs.
   */
  maxBacklogBytes = Number.POSITIVE_INFINITY;

  constructor(options: {
    clock: Clock;
    engines: EngineHost;
    log: WriteAheadLog;
    intervalMs: number;
    /** A number from 0 to 1 that differs between nodes. Default: 0. */
    phase?: number;
    mirror?: LogCopies | undefined;
    onFailure: (error: Error) => void;
  }) {
    this.#clock = options.clock;
    this.#engines = options.engines;
    this.#log = options.log;
    this.#intervalMs = options.intervalMs;
    this.#stagger = 1 - STAGGER * (options.phase ?? 0);
    this.#mirror = options.mirror;
    this.#onFailure = options.onFailure;
    this.#lastMs = options.clock.monotonicMs();
    if (options.engines.isInterrupted) this.#resume();
  }

  /** Completes the checkpoint of the last process, without a rate limit. Replicas have started from its notes, so they are not told. */
  #resume(): void {
    this.#running = true;
    this.#lastLedgerBytes = this.#engines.interruptedBytes;
    const dueShare = (doneShare = 0): number => {
      this.#noteDone(doneShare);
      return 1;
    };
    this.#engines.resumeCheckpoint({ dueShare }, (error) => {
      this.#running = false;
      this.#doneShare = 0;
      if (this.#stopped) this.#afterStop?.(error);
      else if (error !== undefined) this.#fail(error);
      else this.#admitWrites();
    });
  }

  /** Includes the replicas of this part in checkpoints from now on. */
  include(participant: CheckpointParticipant): void {
    this.#participants.push(participant);
  }

  /** Returns false when writes must wait, because the changes in memory have reached their limit. */
  mayApply(): boolean {
    return this.#engines.ledgerBytes() < LIMITS.maxLedgerBytes;
  }

  /**
   * Like `mayApply`, for writes whose clients are waiting. A checkpoint of scattered keys may take longer than the request
   * timeout, so these writes do not all wait for its end: they are admitted gradually as it progresses. They also wait while the
   * log is held, because they may depend on the file that it waits for.
   */
  mayApplyNext(): boolean {
    const ledgerBytes = this.#engines.ledgerBytes();
    const mayApply =
      !this.#log.isHeld &&
      ((ledgerBytes < this.#openLedgerBytes && !this.#exceedsBacklog(ledgerBytes)) ||
        (this.#engines.blockingError !== undefined && ledgerBytes < BLOCKED_FACTOR * LIMITS.maxLedgerBytes));
    if (!mayApply) this.#isHoldingWrites = true;
    return mayApply;
  }

  /** Like `mayApply`, with the lower limit of pipelines. If they have to wait, the checkpoint is written at full speed. */
  mayApplyPipeline(): boolean {
    const mayApply = this.#engines.ledgerBytes() < PIPELINE_SHARE * LIMITS.maxLedgerBytes;
    if (!mayApply) this.#hasHeldPipeline = true;
    return mayApply;
  }

  #exceedsBacklog(ledgerBytes: number): boolean {
    return this.#running && ledgerBytes - this.#lastLedgerBytes > this.maxBacklogBytes;
  }

  get #openLedgerBytes(): number {
    const { maxLedgerBytes } = LIMITS;
    if (!this.#running || this.#doneShare === 0) return maxLedgerBytes;
    // The replay needs all the memory that the last process had admitted by its end.
    if (this.#engines.isInterrupted) return maxLedgerBytes;
    // Writes during this checkpoint belong to the next one, and must leave as much memory for the writes that arrive during that
    // one.
    const headroomBytes = Math.max(0, Math.min(maxLedgerBytes - this.#lastLedgerBytes, maxLedgerBytes / 2));
    return this.#lastLedgerBytes + headroomBytes * (FREE_SHARE + (1 - FREE_SHARE) * this.#doneShare);
  }

  /** Records the time that a state machine has spent on an entry. A replay repeats that work, but no replies or reads. */
  noteApplied(tookMs: number): void {
    this.#applyMs += tookMs;
  }

  get isRunning(): boolean {
    return this.#running;
  }

  /** How long writes have been waiting for the current checkpoint. */
  get stalledMs(): number {
    return this.#stall.stalledMs;
  }

  tick(nowMs: number): void {
    const mayApply = this.mayApplyNext();
    this.#stall.tick(nowMs, this.#running && !mayApply);
    if (mayApply) this.#admitWrites();
    const { failure } = this.#engines;
    if (failure !== undefined) this.#fail(failure);
    this.#engines.advanceRecount();
    this.#engines.trimOrders();
    if (this.#running || this.#failed || this.#stopped) return;
    const progress = this.#measureProgress(nowMs) / this.#stagger;
    if (this.#waiting.length > 0 || progress >= 1) this.#start();
    else if (progress > PREPARE_FROM) this.#prepare(progress);
  }

  #prepare(progress: number): void {
    const share = Math.max(0, (PREPARE_TO - progress) / (PREPARE_TO - PREPARE_FROM));
    const untilMs = this.#clock.monotonicMs() + PREPARE_MS;
    this.#engines.prepareCheckpoint(
      share * LIMITS.maxCachedOrderBytes,
      () => this.#clock.monotonicMs() < untilMs,
    );
  }

  /** Returns how near the next checkpoint is. It is due at 1. */
  #measureProgress(nowMs: number): number {
    return Math.max(
      (nowMs - this.#lastMs) / this.#intervalMs,
      this.#engines.ledgerBytes() / (LIMITS.maxLedgerBytes / 2),
      this.#logGrowth() / this.#dueLogBytes,
      this.#applyMs / LIMITS.checkpointApplyMs,
    );
  }

  #admitWrites(): void {
    if (!this.#isHoldingWrites) return;
    this.#isHoldingWrites = false;
    for (const participant of this.#participants) participant.onMemoryFreed?.();
  }

  /**
   * Calls back when a checkpoint that began after this call is durable. Without `includesJournal`, the journal waits until it is due.
   * `includesMirror` is for records that have bypassed the log, from which a mirror could otherwise not restore them.
   */
  request(onDurable: () => void, { includesJournal = false, includesMirror = false } = {}): void {
    const mirror = includesMirror ? this.#mirror : undefined;
    this.#isJournalWanted ||= includesJournal;
    this.#waiting.push(mirror === undefined ? onDurable : () => mirror.requestCopy(onDurable));
    if (!this.#running && !this.#failed && !this.#stopped) this.#start();
  }

  /** Has a mirror copy the store soon, because its last copy and the log no longer add up to the state. */
  renewMirror(): void {
    const mirror = this.#mirror;
    if (mirror === undefined) return;
    // The journal is the only log of a node whose buckets are all eventual.
    this.#isJournalWanted = true;
    this.#waiting.push(() => mirror.requestCopy(() => {}));
  }

  /** Begins no further checkpoint. The current one still completes, but only after the log has been closed, so it changes nothing. */
  stop(): void {
    this.#stopped = true;
  }

  /**
   * Stops, and writes a last checkpoint of everything, so that the next start replays nothing. No entry may be applied any more.
   * Resolves with whether it is durable, after `timeoutMs` at the latest. Replicas are not told, so the log stays as it is.
   */
  finish(timeoutMs: number): Promise<boolean> {
    this.stop();
    if (this.#failed || this.#engines.blockingError !== undefined) return Promise.resolve(false);
    return new Promise((resolve) => {
      const end = (isDurable: boolean): void => {
        timer.cancel();
        this.#afterStop = undefined;
        resolve(isDurable);
      };
      const timer = this.#clock.setTimer(timeoutMs, () => end(false));
      const writeLast = (error: Error | undefined): void => {
        this.#afterStop = (lastError) => end(lastError === undefined);
        try {
          if (error !== undefined) throw error;
          this.#start();
        } catch {
          // The log has everything, and the next start meets the error again if it lasts.
          end(false);
        }
      };
      if (this.#running) this.#afterStop = writeLast;
      else writeLast(undefined);
    });
  }

  #fail(error: Error): void {
    if (this.#failed || this.#stopped) return;
    this.#failed = true;
    this.#onFailure(error);
  }

  #start(): void {
    invariant(!this.#running, 'one checkpoint at a time');
    this.#running = true;
    if (this.#log.syncsLater || this.#log.isHeld) this.#writeBackAfterSync();
    else this.#writeBack();
  }

  /** Commits are acknowledged in order. So when this one is, every entry that may have been applied is durable. */
  #writeBackAfterSync(): void {
    this.#log.demandSync();
    this.#log.commit((error) => {
      if (this.#stopped && this.#afterStop === undefined) return;
      if (error !== undefined) {
        this.#running = false;
        this.#fail(error);
        this.#afterStop?.(error);
      } else if (this.#log.isHeld) this.#writeBackAfterSync();
      else this.#writeBack();
    });
  }

  #writeBack(): void {
    const isFirst = this.#isFirst;
    this.#isFirst = false;
    this.#lastMs = this.#clock.monotonicMs();
    this.#lastLogBytes = this.#log.statistics().bytesWritten;
    this.#lastLedgerBytes = this.#engines.ledgerBytes();
    this.#applyMs = 0;
    this.#doneShare = 0;
    this.#hasHeldPipeline = false;
    const waiting = this.#waiting;
    this.#waiting = [];
    const replicas = this.#participants
      .flatMap((participant) => [...participant.checkpointed()])
      .filter((replica) => (replica.isDue?.(this.#lastMs) ?? true) || this.#isJournalWanted || this.#stopped);
    this.#isJournalWanted = false;
    const includesMerged = replicas.some((replica) => replica.isDue !== undefined);
    const taken = replicas.map((replica) => ({ replica, note: replica.note() }));
    const notes = new Map(
      taken.map(({ replica, note }) => [groupNoteName(replica.logNumber), encodeGroupNote(note)]),
    );
    this.#engines.checkpoint(
      notes,
      (error) => {
        this.#running = false;
        if (this.#stopped) {
          this.#afterStop?.(error);
          return;
        }
        if (error !== undefined) {
          this.#fail(error);
          return;
        }
        this.completedCount++;
        const { readBackIndexes } = this;
        this.readBackIndexes = new Map();
        this.durableIndexes = new Map(
          taken.map(({ replica, note }) => [replica.logNumber, note.appliedIndex]),
        );
        for (const { replica, note } of taken) {
          const unneededTo = replica.checkpointed(note, readBackIndexes.get(replica.logNumber) ?? 0);
          const compactTo =
            this.#mirror?.limit(replica.logNumber, note.appliedIndex, unneededTo) ?? unneededTo;
          if (compactTo > 0) this.#log.compact(replica.logNumber, compactTo);
          // Followers that keep up received these entries long ago.
          this.#log.uncache(replica.logNumber, note.appliedIndex);
        }
        // Unneeded files are removed with the next commit, which an idle node would not make by itself.
        if (this.#log.statistics().segments > 1) this.#log.commit(() => {});
        for (const callback of waiting) callback();
        this.#admitWrites();
        for (const participant of this.#participants) participant.checkpointDone?.();
      },
      {
        includesMerged,
        // The first checkpoint is small and soon complete.
        throttle: {
          dueShare: (doneShare = 0) => {
            this.#noteDone(doneShare);
            return isFirst || waiting.length > 0 ? 1 : this.#dueShare();
          },
        },
      },
    );
  }

  #noteDone(doneShare: number): void {
    if (doneShare <= this.#doneShare) return;
    this.#doneShare = doneShare;
    this.#stall.progressed();
  }

  /**
   * Returns the fraction of the current checkpoint that should be written by now. It follows the elapsed time and how much of
   * their budgets of log, memory and work new writes have used. It is 1 when a caller waits for the next checkpoint, or writes or
   * a stop wait for this one.
   */
  #dueShare(): number {
    if (this.#waiting.length > 0 || this.#isHoldingWrites || this.#hasHeldPipeline || this.#stopped) return 1;
    const timeShare = (this.#clock.monotonicMs() - this.#lastMs) / this.#intervalMs;
    const logShare = this.#logGrowth() / LIMITS.checkpointLogBytes;
    const headroomBytes = Math.max(1, LIMITS.maxLedgerBytes - this.#lastLedgerBytes);
    const ledgerShare = (this.#engines.ledgerBytes() - this.#lastLedgerBytes) / headroomBytes;
    const applyShare = this.#applyMs / LIMITS.checkpointApplyMs;
    return Math.max(timeShare, logShare, ledgerShare, applyShare) / SPREAD;
  }

  /** Growth of the log after which a checkpoint is due. */
  get #dueLogBytes(): number {
    const { checkpointLogBytes, firstCheckpointLogBytes } = LIMITS;
    return this.#isFirst ? Math.min(firstCheckpointLogBytes, checkpointLogBytes) : checkpointLogBytes;
  }

  /** Bytes written to the log since the last checkpoint began. */
  #logGrowth(): number {
    return this.#log.statistics().bytesWritten - this.#lastLogBytes;
  }
}
