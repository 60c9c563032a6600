/** The options of locks, elections and jobs, and the arguments that their callbacks receive. */
import { QuoinError } from '../../base/errors.js';
import { KnownOptions } from '../known-options.js';

const DEFAULT_TTL_MS = 10_000;
/** A shorter lease would be lost whenever a process or a node is briefly busy. */
const SHORTEST_TTL_MS = 1000;
const LONGEST_TTL_MS = 3_600_000;

/** The argument of a callback that runs under a lock. */
export interface HeldLock {
  /** Aborted when the lock is lost, before others can acquire it. Stop any work that needs the lock. */
  readonly signal: AbortSignal;
  /**
   * The fencing token, greater than that of every earlier holder. Writes to the bucket with `{ token }` are rejected once the
   * lock has passed on. Other systems can remember the highest token that they have seen and reject lower ones.
   */
  readonly token: number;
}

/** A lock that is held until it is released or disposed. */
export interface AcquiredLock extends HeldLock, AsyncDisposable {
  /** Releases the lock. Rejects with LOCK_LOST if it was lost before. Further calls do nothing. */
  release(): Promise<void>;
}

export interface ElectionOptions {
  /** Aborts the call: it stops waiting, and the `signal` passed to the work is aborted. */
  readonly signal?: AbortSignal | undefined;
  /**
   * The lease in milliseconds, from 1000 to 3600000: the lock passes on when its holder has been unreachable for this long.
   * Default: 10000. If the holder's process exits, the lock passes on without this delay.
   */
  readonly ttlMs?: number | undefined;
}

export interface LockOptions extends ElectionOptions {
  /** How long to wait for the lock, in milliseconds; then the call rejects with TIMEOUT. 0: not at all. Default: as long as it takes. */
  readonly waitMs?: number | undefined;
}

/** The argument of a job's callback. */
export interface ScheduledRun extends HeldLock {
  /** The scheduled time of this run, which may be a while ago. */
  readonly time: Date;
}

export interface ScheduleOptions extends ElectionOptions {
  /** The time zone of the cron expression, such as `Europe/Berlin`. Default: UTC, which is the same in all processes. */
  readonly timeZone?: string;
  /**
   * What happens when the process running the job dies or is paused: with `at-least-once`, another one runs it again; with
   * `at-most-once`, none does. Default: `at-least-once`.
   */
  readonly runs?: 'at-least-once' | 'at-most-once';
  /** A run that is late by more than this many milliseconds is skipped. Default: the latest missed run always happens. */
  readonly maxDelayMs?: number;
  /** Receives errors that the job throws, and the first one that holds up the schedule. Default: they are emitted as process warnings. */
  readonly onError?: (error: unknown) => unknown;
}

export interface ScheduledJob extends AsyncDisposable {
  /** When the job runs next, or undefined if it never runs again. */
  readonly next: Date | undefined;
  /** Stops scheduling the job in this process. Aborts the signal of a run in progress, and resolves when that run has ended. */
  stop(): Promise<void>;
}

export interface LockSettings {
  readonly ttlMs: number;
  readonly waitMs: number;
  readonly signal: AbortSignal;
}

const OPTIONS = new KnownOptions<LockOptions>('a lock', { ttlMs: true, waitMs: true, signal: true });
const METHOD_OPTIONS = { lock: ['ttlMs', 'waitMs', 'signal'], elect: ['ttlMs', 'signal'] };

/** Throws WRONG_ARGUMENTS. */
export function parseLockOptions(
  method: keyof typeof METHOD_OPTIONS,
  options: LockOptions = {},
): LockSettings {
  OPTIONS.checkFor(method, METHOD_OPTIONS[method], options);
  const { ttlMs = DEFAULT_TTL_MS, waitMs = Number.POSITIVE_INFINITY } = options;
  if (!(Number.isInteger(ttlMs) && ttlMs >= SHORTEST_TTL_MS && ttlMs <= LONGEST_TTL_MS))
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `ttlMs must be a whole number of milliseconds from ${SHORTEST_TTL_MS} to ${LONGEST_TTL_MS}`,
    );
  if (!(waitMs >= 0)) throw new QuoinError('WRONG_ARGUMENTS', 'waitMs must be a number of milliseconds');
  // Text from an environment variable would be appended to the time instead of added to it.
  return { ttlMs, waitMs: Number(waitMs), signal: options.signal ?? new AbortController().signal };
}
