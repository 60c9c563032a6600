/** What locks, elections and jobs are given, and what their work gets. */
import { QuoinError } from '../../base/errors.js';
import { KnownOptions } from '../known-options.js';

const DEFAULT_TTL_MS = 10_000;
/** A shorter lease would be lost in any moment in which a process or a node is busy. */
const SHORTEST_TTL_MS = 1000;
const LONGEST_TTL_MS = 3_600_000;

/** What work under a lock gets. */
export interface HeldLock {
  /** Aborted when the lock is lost, before others can have it: stop what needs the lock. */
  readonly signal: AbortSignal;
  /**
   * Greater than that of each earlier holder. Writes of the bucket with `{ token }` are refused once the lock has passed on; other systems can keep the greatest
   * token that they have seen, and refuse lower ones.
   */
  readonly token: number;
}

export interface ElectionOptions {
  /** Ends the call: it no longer waits, and `signal` of the work is aborted. */
  readonly signal?: AbortSignal | undefined;
  /**
   * After what time the lock passes on when its holder cannot be reached any more, in milliseconds, from 1000 to 3600000. Default: 10000. When the holder's
   * process ends, the next one does not wait for that.
   */
  readonly ttlMs?: number | undefined;
}

export interface LockOptions extends ElectionOptions {
  /** How long to wait for the lock, in milliseconds; then the call rejects with TIMEOUT. 0: not at all. Default: as long as it takes. */
  readonly waitMs?: number | undefined;
}

/** What a job gets. */
export interface JobRun extends HeldLock {
  /** When the job should run, which may have been a while ago. */
  readonly time: Date;
}

export interface JobOptions extends ElectionOptions {
  /** Of the expression, such as `Europe/Berlin`. Default: UTC, which is the same in all processes. */
  readonly timeZone?: string;
  /**
   * What happens when the process dies that runs the job, or is paused: with `at-least-once`, another one runs it again; with `at-most-once`, none does.
   * Default: `at-least-once`.
   */
  readonly runs?: 'at-least-once' | 'at-most-once';
  /** A time that was missed by more than this, in milliseconds, is left out. Default: the latest time is never too late. */
  readonly maxDelayMs?: number;
  /** Gets what the job throws. Default: a warning of the process. */
  readonly onError?: (error: unknown) => void;
}

export interface ScheduledJob {
  /** When the job runs next; undefined: never again. */
  readonly next: Date | undefined;
  /** Runs the job no more in this process. Aborts the signal of one that runs, and resolves when it has ended. */
  stop(): Promise<void>;
}

export interface LockChoice {
  readonly ttlMs: number;
  readonly waitMs: number;
  readonly signal: AbortSignal;
}

const OPTIONS = new KnownOptions<LockOptions>('a lock', { ttlMs: true, waitMs: true, signal: true });
const METHOD_OPTIONS = { lock: ['ttlMs', 'waitMs', 'signal'], elect: ['ttlMs', 'signal'] };

/** Throws WRONG_ARGUMENTS. */
export function lockChoiceOf(method: keyof typeof METHOD_OPTIONS, options: LockOptions = {}): LockChoice {
  OPTIONS.checkFor(method, METHOD_OPTIONS[method], options);
  const { ttlMs = DEFAULT_TTL_MS, waitMs = Number.POSITIVE_INFINITY } = options;
  if (!(Number.isInteger(ttlMs) && ttlMs >= SHORTEST_TTL_MS && ttlMs <= LONGEST_TTL_MS))
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `ttlMs must be a whole number of milliseconds from ${SHORTEST_TTL_MS} to ${LONGEST_TTL_MS}`,
    );
  if (!(waitMs >= 0)) throw new QuoinError('WRONG_ARGUMENTS', 'waitMs must be a number of milliseconds');
  return { ttlMs, waitMs, signal: options.signal ?? new AbortController().signal };
}
