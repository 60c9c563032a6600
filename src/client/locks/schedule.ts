/**
 * Implements `Bucket.once`: a scheduled job that runs in only one of the processes that schedule it.
 *
 * When a run is due, all processes wait for the lock `NAME:last`. The first one runs the job; the others find the run's time in
 * its record (`last-run.ts`), or take over if the first one has died. That holds the latest settled time: that of a run that has
 * finished (at least once), or that is about to start (at most once). Runs that were missed while no process was running are made
 * up for by a single run.
 *
 * Invariants:
 * - only a stop, a closed store or the last scheduled time ends the loop;
 * - a process retries the record of a run that it has finished, never the run.
 */

import { QuoinError } from '../../base/errors.js';
import { checkCallback } from '../bucket/arguments.js';
import type { Bucket } from '../bucket/bucket.js';
import type { BucketIdentity } from '../bucket/identity.js';
import { hasErrorCode, quoteKeyText } from '../bucket/key-errors.js';
import { callHook, emitErrorWarning, KnownOptions } from '../known-options.js';
import { linkSignals, sleepOn } from '../signals.js';
import { runOutside } from '../transactions/outer-calls.js';
import { CronTimes } from './cron-times.js';
import { LastRun, type RunRecord } from './last-run.js';
import { isTransientError } from './lease.js';
import { withLock } from './lock.js';
import type { LockQueues } from './lock-queue.js';
import type { HeldLock, ScheduledJob, ScheduledRun, ScheduleOptions } from './options.js';
import { runHoldingLock } from './running-jobs.js';

/** The longest sleep between checks of the wall clock, which may be adjusted while the job waits. */
const MAX_BACKOFF_MS = 30_000;
/** The delay between retries while the cluster does not respond. */
const RETRY_MS = 1000;
/** A recorded time that is further ahead than this is not explained by the clocks of the processes. */
const MAX_CLOCK_SKEW_MS = 60_000;

export type Job = (run: ScheduledRun) => unknown;

const OPTIONS = new KnownOptions<ScheduleOptions>('a job', {
  ttlMs: true,
  signal: true,
  timeZone: true,
  runs: true,
  maxDelayMs: true,
  onError: true,
});

export class Schedule implements ScheduledJob {
  readonly #locks: LockQueues;
  readonly #lastRun: LastRun;
  readonly #times: CronTimes;
  readonly #job: Job;
  readonly #options: ScheduleOptions;
  readonly #stopping = new AbortController();
  readonly #signal: AbortSignal;
  readonly #ended: Promise<void>;
  #settledMs: number;
  /** The time of a run that this process has finished, but has not been able to record. */
  #unrecordedMs: number | undefined;
  /** The errors since the last success, without transient ones. */
  #failures = 0;

  /** Throws WRONG_ARGUMENTS. */
  constructor(
    bucket: Bucket & BucketIdentity,
    locks: LockQueues,
    name: string,
    times: string,
    job: Job,
    options: ScheduleOptions = {},
  ) {
    OPTIONS.check(options);
    const { runs = 'at-least-once', timeZone = 'UTC', signal } = options;
    if (runs !== 'at-least-once' && runs !== 'at-most-once')
      throw new QuoinError('WRONG_ARGUMENTS', 'runs must be at-least-once or at-most-once');
    // All jobs without a name would share one record, and only one of them would run.
    if (name === undefined || name === null) throw new QuoinError('WRONG_ARGUMENTS', 'a job needs a name');
    checkCallback('a job', job);
    if (options.maxDelayMs === null || !((options.maxDelayMs ?? 0) >= 0))
      throw new QuoinError('WRONG_ARGUMENTS', 'maxDelayMs must be a number of milliseconds');
    this.#locks = locks;
    this.#settledMs = this.#nowMs;
    this.#lastRun = new LastRun(bucket, name, (error) => this.#report(error));
    this.#times = new CronTimes(times, timeZone);
    // A run is no part of a transaction whose callback has scheduled the job.
    this.#job = (run) => runOutside(() => runHoldingLock(bucket, this.#lastRun.key, () => job(run)));
    this.#options = options;
    this.#signal = this.#stopping.signal;
    const unlink = linkSignals(this.#stopping, [signal, locks.closing]);
    this.#ended = this.#run().finally(unlink);
  }

  get next(): Date | undefined {
    const nextMs = this.#signal.aborted ? undefined : this.#times.nextAfter(this.#settledMs);
    return nextMs === undefined ? undefined : new Date(nextMs);
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new QuoinError('CLOSED', 'the job was stopped'));
    await this.#ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const signal = this.#signal;
    while (!signal.aborted) {
      try {
        this.#settledMs = await this.#settle();
        this.#failures = 0;
        const nextMs = this.#times.nextAfter(this.#settledMs);
        if (nextMs === undefined) return;
        await this.#waitUntil(nextMs);
      } catch (error) {
        await this.#pauseAfter(error, signal);
      }
    }
  }

  /** A bucket or a right may be missing for long, so only the first error is reported, and the pauses grow. */
  async #pauseAfter(error: unknown, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    const isTransient = isTransientError(error) || hasErrorCode(error, 'LOCK_LOST');
    const pauseMs = isTransient ? RETRY_MS : Math.min(RETRY_MS * 2 ** this.#failures, MAX_BACKOFF_MS);
    if (!isTransient && this.#failures++ === 0) this.#report(error);
    // Some stores have no signal. With one, CLOSED may also come from a single node that has stopped.
    if (this.#locks.closing === undefined && hasErrorCode(error, 'CLOSED')) this.#stopping.abort(error);
    else await sleepOn(this.#locks.clock, pauseMs, signal);
  }

  async #waitUntil(timeMs: number): Promise<void> {
    while (this.#nowMs < timeMs && !this.#signal.aborted)
      await sleepOn(this.#locks.clock, Math.min(timeMs - this.#nowMs, MAX_BACKOFF_MS), this.#signal);
  }

  get #nowMs(): number {
    return this.#locks.clock.wallMs();
  }

  /** Runs the job if its time has come and no other process has done so. Returns the latest time that is settled. */
  async #settle(): Promise<number> {
    const signal = this.#signal;
    const lastRun = this.#lastRun;
    const record = await lastRun.read(this.#nowMs, signal);
    const { timeMs } = record;
    if (timeMs === undefined && record.key === lastRun.key) {
      // This is the first process ever to schedule the job, so earlier times do not count.
      const nowMs = this.#nowMs;
      await lastRun.write(record, nowMs);
      return nowMs;
    }
    if (timeMs !== undefined && timeMs > this.#nowMs + MAX_CLOCK_SKEW_MS) {
      // Either clock may be the wrong one, and a guess could run the job twice. The loop reads the record again after a pause.
      this.#settledMs = timeMs;
      throw new QuoinError(
        'WRONG_TYPE',
        `a job does not run before ${new Date(timeMs).toISOString()}, the time in the key ${quoteKeyText(record.key)}`,
        { key: record.key, remedy: "Set this machine's clock, or delete the key if its time is wrong." },
      );
    }
    if (timeMs !== undefined && this.#times.latestBetween(timeMs, this.#nowMs) === undefined) return timeMs;
    const { ttlMs } = this.#options;
    return await withLock(this.#locks, lastRun.key, (held) => this.#settleUnderLock(held), { signal, ttlMs });
  }

  async #settleUnderLock(held: HeldLock): Promise<number> {
    const lastRun = this.#lastRun;
    const record = await lastRun.read(this.#nowMs, this.#signal);
    // After a pause during the read, another process may hold the lock and run the job.
    held.signal.throwIfAborted();
    const { runs, maxDelayMs = Number.POSITIVE_INFINITY } = this.#options;
    const isAtMostOnce = runs === 'at-most-once';
    // If the application has overwritten the time, a run that is due may have happened or not.
    const settledMs =
      record.timeMs ?? (isAtMostOnce || record.key === lastRun.key ? this.#nowMs : this.#settledMs);
    const dueMs = this.#times.latestBetween(settledMs, this.#nowMs);
    if (dueMs === undefined) {
      if (record.timeMs === undefined) await lastRun.write(record, settledMs);
      return settledMs;
    }
    if (this.#nowMs - dueMs > maxDelayMs) {
      await lastRun.write(record, dueMs);
      return dueMs;
    }
    if (isAtMostOnce && !(await lastRun.write(record, dueMs))) return dueMs;
    if (dueMs !== this.#unrecordedMs && !(await this.#work(held, dueMs))) return dueMs;
    if (!isAtMostOnce && (await this.#recordRun(held, record, dueMs))) return dueMs;
    if (!held.signal.aborted) await this.#checkRecord(isAtMostOnce ? dueMs : settledMs, dueMs);
    return dueMs;
  }

  /** Keeps the lock while it retries, because the next holder would repeat the run. Returns false if the record has changed. */
  async #recordRun({ signal }: HeldLock, record: RunRecord, dueMs: number): Promise<boolean> {
    this.#unrecordedMs = dueMs;
    for (;;)
      try {
        const isWritten = await this.#lastRun.write(record, dueMs);
        if (isWritten) this.#unrecordedMs = undefined;
        return isWritten;
      } catch (error) {
        if (signal.aborted || this.#times.latestBetween(dueMs, this.#nowMs) !== undefined) throw error;
        await this.#pauseAfter(error, signal);
      }
  }

  /**
   * Moves the record if the run has written its key. Other processes write only scheduled times after `settledMs`: one that took the
   * job over, or a former holder of the lock, whose record of an earlier run has arrived late.
   */
  async #checkRecord(settledMs: number, dueMs: number): Promise<void> {
    const lastRun = this.#lastRun;
    const record = await lastRun.read(this.#nowMs);
    const { key, timeMs } = record;
    const isDeleted = timeMs === undefined && key === lastRun.key;
    if (isDeleted || timeMs === dueMs) return;
    if (timeMs === undefined || timeMs <= settledMs || this.#times.nextAfter(timeMs - 1) !== timeMs)
      await lastRun.move(dueMs);
    else if (timeMs < dueMs) await lastRun.write(record, dueMs);
  }

  /** Runs the job. Returns false if it was interrupted. */
  async #work({ signal, token: fencingToken }: HeldLock, timeMs: number): Promise<boolean> {
    try {
      await this.#job({ signal, token: fencingToken, time: new Date(timeMs) });
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      // A failed run counts as done. Otherwise it might fail the same way in one process after another.
      this.#report(error);
      return true;
    }
  }

  #report(error: unknown): void {
    callHook(() => (this.#options.onError ?? emitErrorWarning)(error), emitErrorWarning);
  }
}
