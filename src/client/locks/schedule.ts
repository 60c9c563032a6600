/**
 * Implements `Bucket.once`: a scheduled job that runs in only one of the processes that schedule it.
 *
 * When a run is due, all processes wait for the lock `NAME:last`. The first one runs the job; the others find the run's time in
 * the key of that name, or take over if the first one has died. The key holds the latest settled time: that of a run that has
 * finished (at least once), or that is about to start (at most once). Runs that were missed while no process was running are made
 * up for by a single run.
 */
import { asError, QuoinError } from '../../base/errors.js';
import type { Bucket } from '../bucket/bucket.js';
import { KnownOptions } from '../known-options.js';
import { abortableDelay, linkSignals } from '../signals.js';
import { CronTimes } from './cron-times.js';
import { isTransientError } from './lease.js';
import { withLock } from './lock.js';
import type { LockQueues } from './lock-queue.js';
import type { HeldLock, JobOptions, JobRun, ScheduledJob } from './options.js';

/** The longest sleep between checks of the wall clock, which may be adjusted while the job waits. */
const MAX_BACKOFF_MS = 30_000;
/** The delay between retries while the cluster does not respond. */
const RETRY_MS = 1000;

export type Job = (run: JobRun) => unknown;

const OPTIONS = new KnownOptions<JobOptions>('a job', {
  ttlMs: true,
  signal: true,
  timeZone: true,
  runs: true,
  maxDelayMs: true,
  onError: true,
});

function warn(error: unknown): void {
  const runtime: { readonly process?: Partial<NodeJS.Process> } = globalThis;
  if (runtime.process?.emitWarning === undefined) console.warn(error);
  else runtime.process.emitWarning(asError(error));
}

export class Schedule implements ScheduledJob {
  readonly #bucket: Bucket;
  readonly #locks: LockQueues;
  readonly #key: string;
  readonly #times: CronTimes;
  readonly #job: Job;
  readonly #options: JobOptions;
  readonly #stopping = new AbortController();
  readonly #signal: AbortSignal;
  readonly #ended: Promise<void>;
  #settledMs: number;

  /** Throws WRONG_ARGUMENTS. */
  constructor(
    bucket: Bucket,
    locks: LockQueues,
    name: string,
    times: string,
    job: Job,
    options: JobOptions = {},
  ) {
    OPTIONS.check(options);
    const { runs = 'at-least-once', timeZone = 'UTC', signal } = options;
    if (runs !== 'at-least-once' && runs !== 'at-most-once')
      throw new QuoinError('WRONG_ARGUMENTS', 'runs must be at-least-once or at-most-once');
    this.#bucket = bucket;
    this.#locks = locks;
    this.#settledMs = this.#nowMs;
    this.#key = `${name}:last`;
    this.#times = new CronTimes(times, timeZone);
    this.#job = job;
    this.#options = options;
    this.#signal = this.#stopping.signal;
    const unlink = linkSignals(this.#stopping, [signal]);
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

  /** Never rejects. */
  async #run(): Promise<void> {
    const signal = this.#signal;
    while (!signal.aborted) {
      try {
        this.#settledMs = await this.#settle();
        const nextMs = this.#times.nextAfter(this.#settledMs);
        if (nextMs === undefined) return;
        await this.#waitUntil(nextMs);
      } catch (error) {
        if (signal.aborted) return;
        if (!isTransientError(error) && !(error instanceof QuoinError && error.code === 'LOCK_LOST')) {
          this.#report(error);
          return;
        }
        await abortableDelay(RETRY_MS, signal);
      }
    }
  }

  async #waitUntil(timeMs: number): Promise<void> {
    const { startTimer } = this.#locks.clock;
    while (this.#nowMs < timeMs && !this.#signal.aborted)
      await abortableDelay(Math.min(timeMs - this.#nowMs, MAX_BACKOFF_MS), this.#signal, startTimer);
  }

  get #nowMs(): number {
    return this.#locks.clock.wallMs();
  }

  /** Runs the job if its time has come and no other process has done so. Returns the latest time that is settled. */
  async #settle(): Promise<number> {
    const signal = this.#signal;
    const entry = await this.#bucket.getEntry(this.#key, { signal });
    if (entry === undefined) {
      // This is the first process ever to schedule the job, so earlier times do not count.
      const nowMs = this.#nowMs;
      await this.#recordTime('absent', nowMs);
      return nowMs;
    }
    if (this.#dueSince(entry.value) === undefined) return parseSettledTime(entry.value, this.#nowMs);
    const { ttlMs } = this.#options;
    return await withLock(this.#locks, this.#key, (held) => this.#settleUnderLock(held), { signal, ttlMs });
  }

  async #settleUnderLock(held: HeldLock): Promise<number> {
    const entry = await this.#bucket.getEntry(this.#key, { signal: this.#signal });
    if (entry === undefined) return this.#nowMs;
    const dueMs = this.#dueSince(entry.value);
    if (dueMs === undefined) return parseSettledTime(entry.value, this.#nowMs);
    const { runs, maxDelayMs = Number.POSITIVE_INFINITY } = this.#options;
    const isTooLate = this.#nowMs - dueMs > maxDelayMs;
    if (isTooLate || runs === 'at-most-once') {
      const isNoted = await this.#recordTime(entry.version, dueMs);
      if (isNoted && !isTooLate) await this.#work(held, dueMs);
    } else if (await this.#work(held, dueMs)) await this.#recordTime(entry.version, dueMs);
    return dueMs;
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

  #dueSince(value: Buffer): number | undefined {
    return this.#times.latestBetween(parseSettledTime(value, this.#nowMs), this.#nowMs);
  }

  /** Records a settled time. Returns false if another process has recorded one in the meantime. */
  async #recordTime(expected: number | 'absent', timeMs: number): Promise<boolean> {
    const value = new Date(timeMs).toISOString();
    return (await this.#bucket.compareAndSet(this.#key, expected, value, { ttlMs: 0 })) !== undefined;
  }

  #report(error: unknown): void {
    (this.#options.onError ?? warn)(error);
  }
}

/** Parses a settled time. A value that is not a time, such as one written by hand, counts as now. */
function parseSettledTime(value: Buffer, nowMs: number): number {
  const timeMs = Date.parse(value.toString('utf8'));
  return Number.isNaN(timeMs) ? nowMs : timeMs;
}
