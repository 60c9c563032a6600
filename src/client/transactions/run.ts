/**
 * Runs an optimistic transaction. Reads are recorded with their versions and writes are buffered. The commit applies all writes
 * if every key that was read still has its version.
 *
 * Invariant: a result or an error of the callback reaches the caller only if its reads were all current at one moment.
 */

import { invariant, QuoinError } from '../../base/errors.js';
import type { KeyRange } from '../../base/key-range.js';
import { computeSlot } from '../../base/slots.js';
import { checkBucketOptions, checkCallback } from '../bucket/arguments.js';
import type { ChangeOptions } from '../bucket/bucket.js';
import { hasErrorCode, quoteKeyText, toKeyText } from '../bucket/key-errors.js';
import { NEVER } from '../collections/waiting.js';
import { isTransientError } from '../locks/lease.js';
import { sleepOn, unlessAborted } from '../signals.js';
import { defineProcessState } from '../timers.js';
import { TransactionBuffer } from './buffer.js';
import { ConflictQueue, type KeyReservation } from './conflict-queue.js';
import { createTransactionHandle } from './handle.js';
import { rejectOuterCall, runTransactionCallback } from './outer-calls.js';
import { hasEnclosingRun, isReadByEnclosingRun, TrackedRun } from './outer-writes.js';
import { RangeQueue } from './range-queue.js';
import { ExemptSource, type TransactionSource } from './source.js';
import { isReadingStep, isWritingStep, type TransactionStep } from './step.js';
import { IS_OWN_WORK, type TransactionRunOptions } from './structures.js';
import type { Transaction } from './types.js';

const MAX_RUNS = 100;
/** A callback may write outside `tx` once, as to create a missing key, and succeed at its next run. */
const MAX_SELF_CONFLICTS = 3;
const MAX_BACKOFF_MS = 100;
const MAX_NAMED_KEYS = 3;
const CONFLICT = Symbol('conflict');

/** All clients and nodes of a process share the queues, since they usually reach the same cluster. */
const getProcessState = defineProcessState(({ startTimer }) => ({
  keyQueue: new ConflictQueue(startTimer),
  rangeQueue: new RangeQueue(startTimer),
}));

export type TransactionWork<Result> = (tx: Transaction) => Result | Promise<Result>;

export interface TransactionalBucket extends TransactionSource {
  /** Applies all steps atomically. Resolves to false if a key does not have the expected version. */
  commit(steps: readonly TransactionStep[], options: ChangeOptions): Promise<boolean>;
}

function explainCrossSlot(steps: readonly TransactionStep[]): QuoinError {
  const first = steps[0]!.key;
  const stray = steps.find(({ key }) => computeSlot(key) !== computeSlot(first))?.key ?? first;
  return new QuoinError(
    'CROSS_SLOT',
    `the keys ${quoteKeyText(first)} and ${quoteKeyText(stray)} of a transaction are in different slots`,
    {
      remedy: "Use a bucket with keys: 'together', or give the keys the same {tag}.",
    },
  );
}

function explainSelfConflict(key: Buffer): QuoinError {
  return new QuoinError(
    'CONDITION_FAILED',
    `the transaction conflicts with itself: its callback reads key ${quoteKeyText(key)}, and writes it through an outer handle instead of tx; each run has applied that write`,
    {
      key: toKeyText(key),
      remedy: 'Write through tx, and pass it to the functions that the callback calls.',
      hasTakenEffect: true,
    },
  );
}

class TransactionRunner<Result> {
  readonly #bucket: TransactionalBucket;
  readonly #work: TransactionWork<Result>;
  readonly #options: TransactionRunOptions;
  readonly #signal: AbortSignal;
  readonly #process: ReturnType<typeof getProcessState>;
  /** The keys that the latest run has read. */
  #reads: readonly TransactionStep[] = [];
  /** The ranges as far as the latest run has read them, and the keys that it has written. A rerun likely does the same. */
  #ranges: readonly KeyRange[] = [];
  #writes: readonly Buffer[] = [];
  #reservation: KeyReservation | undefined;
  #rangeReservation: KeyReservation | undefined;
  /** The latest run, unless it was the first. */
  #tracked: TrackedRun | undefined;

  constructor(bucket: TransactionalBucket, work: TransactionWork<Result>, options: ChangeOptions) {
    this.#bucket = bucket;
    this.#work = work;
    this.#options = options;
    this.#signal = options.signal ?? NEVER;
    this.#process = getProcessState(bucket.clock.runtime);
  }

  async run(): Promise<Result> {
    let selfConflicts = 0;
    for (let run = 0; run < MAX_RUNS; run++) {
      let isOutage = false;
      try {
        if (run > 0) await this.#waitForKeys(run);
        const result = await this.#runOnce(run === 0);
        if (result !== CONFLICT) return result;
      } catch (error) {
        isOutage = isTransientError(error);
        throw error;
      } finally {
        this.#reservation?.release(isOutage);
        this.#rangeReservation?.release(isOutage);
        this.#rangeReservation = undefined;
      }
      const overwritten = this.#tracked && (await this.#unlessAborted(this.#tracked.findOverwrittenKey()));
      if (overwritten === undefined) selfConflicts = 0;
      else if (++selfConflicts === MAX_SELF_CONFLICTS) throw explainSelfConflict(overwritten);
    }
    const keys = this.#reads.slice(0, MAX_NAMED_KEYS).map(({ key }) => quoteKeyText(key));
    if (this.#reads.length > keys.length) keys.push('…');
    throw new QuoinError(
      'CONDITION_FAILED',
      `others have changed what the transaction reads (${keys.join(', ')}), in each of ${MAX_RUNS} attempts`,
      {
        remedy:
          'Write these keys less often at the same time, or fewer of them in one transaction. The callback itself must write only through tx.',
      },
    );
  }

  async #waitForKeys(conflicts: number): Promise<void> {
    const { runtime } = this.#bucket.clock;
    // A conflict despite a reservation comes from another process. A random pause keeps the two from colliding again.
    if (conflicts > 1)
      await sleepOn(runtime, Math.min(MAX_BACKOFF_MS, 2 ** conflicts) * runtime.random(), this.#signal);
    this.#reservation = this.#process.keyQueue.reserve(this.#toQueueKeys(this.#reads));
    await this.#unlessAborted(this.#reservation.granted);
    if (this.#ranges.length > 0) await this.#reserveRanges(false);
  }

  /** Waits for the commits into the ranges that the run will read, and for the reruns into whose ranges this transaction writes. */
  async #reserveRanges(hasRead: boolean): Promise<void> {
    invariant(this.#rangeReservation === undefined, 'a run reserves ranges once');
    // A nested transaction must not queue behind the run that waits for it.
    if (hasEnclosingRun()) return;
    this.#rangeReservation = this.#process.rangeQueue.reserve(
      this.#bucket.name,
      this.#ranges,
      this.#writes,
      hasRead,
    );
    await this.#unlessAborted(this.#rangeReservation.granted);
  }

  #unlessAborted<Outcome>(outcome: Promise<Outcome>): Promise<Outcome> {
    return this.#signal === NEVER ? outcome : unlessAborted(outcome, this.#signal);
  }

  async #runOnce(isFirstRun: boolean): Promise<Result | typeof CONFLICT> {
    this.#signal.throwIfAborted();
    const { signal } = this.#options;
    const buffer = new TransactionBuffer(new ExemptSource(this.#bucket), signal, isFirstRun);
    // A first run has reserved nothing for which an outer write could wait.
    this.#tracked = isFirstRun ? undefined : new TrackedRun(this.#bucket, buffer);
    let result: Result;
    try {
      result = await (this.#tracked?.track(() => this.#callWork(buffer)) ?? this.#callWork(buffer));
    } catch (error) {
      if (
        this.#signal.aborted ||
        isTransientError(error) ||
        !(buffer.hasConflict || (await this.#haveReadsChanged()))
      )
        throw error;
      return CONFLICT;
    }
    return (await this.#commit(buffer)) ? result : CONFLICT;
  }

  async #callWork(buffer: TransactionBuffer): Promise<Result> {
    try {
      const call = () => this.#work(createTransactionHandle(buffer));
      const result = await this.#unlessAborted(
        this.#options[IS_OWN_WORK] === true
          ? Promise.resolve(call())
          : runTransactionCallback(this.#bucket, call),
      );
      await this.#unlessAborted(buffer.finish());
      return result;
    } catch (error) {
      buffer.close();
      // A callback that has read the wrong store may have failed for that reason.
      await this.#unlessAborted(buffer.checkConditions());
      throw error;
    } finally {
      buffer.close();
      const { steps } = buffer;
      this.#reads = steps.filter(isReadingStep);
      this.#writes = steps.filter(isWritingStep).map(({ key }) => key);
      this.#ranges = steps.flatMap(({ range }) => range ?? []);
    }
  }

  async #haveReadsChanged(): Promise<boolean> {
    const checks = this.#reads.map(({ key, expected, range }) => ({
      range,
      key,
      expected,
      write: undefined,
      commands: [],
    }));
    try {
      return checks.length > 0 && !(await this.#bucket.commit(checks, { signal: this.#options.signal }));
    } catch (error) {
      // Such reads can never be checked, and the callback's own error says more.
      if (
        hasErrorCode(
          error,
          'CROSS_SLOT',
          'READ_MODIFY_WRITE',
          'NOT_PERMITTED',
          'NOT_SUPPORTED',
          'LEVEL_TOO_LOW',
        )
      )
        return false;
      throw error;
    }
  }

  async #commit({ steps, hasConflict, needsCheck }: TransactionBuffer): Promise<boolean> {
    if (hasConflict) return false;
    // A single read is atomic by itself and needs no commit.
    if (steps.length < (needsCheck ? 1 : 2) && !steps.some(isWritingStep)) return true;
    if (this.#reservation === undefined) {
      // A first run must not invalidate the reads of transactions that are already queued.
      const modified = this.#toQueueKeys(this.#reads.filter(isWritingStep));
      if (this.#process.keyQueue.isReserved(modified)) return false;
      if (modified.length > 0) this.#reservation = this.#process.keyQueue.reserve(modified);
    }
    if (this.#rangeReservation === undefined && this.#writes.length > 0) await this.#reserveRanges(true);
    try {
      return await this.#bucket.commit(steps, this.#options);
    } catch (error) {
      throw hasErrorCode(error, 'CROSS_SLOT') ? explainCrossSlot(steps) : error;
    }
  }

  #toQueueKeys(steps: readonly TransactionStep[]): string[] {
    // A nested transaction must not queue behind the run that waits for it.
    return steps
      .filter(({ key, skipsQueue }) => skipsQueue !== true && !isReadByEnclosingRun(this.#bucket, key))
      .map(({ key }) => `${this.#bucket.name} ${key.toString('latin1')}`);
  }
}

/** Runs `work` until nothing that it has read was changed by others meanwhile. */
export function runTransaction<Result>(
  bucket: TransactionalBucket,
  work: TransactionWork<Result>,
  options: ChangeOptions,
): Promise<Result> {
  checkBucketOptions('transaction', options);
  checkCallback('the work of a transaction', work);
  rejectOuterCall(bucket);
  return new TransactionRunner(bucket, work, options).run();
}
