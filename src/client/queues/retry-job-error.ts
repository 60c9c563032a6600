/** The error with which a handler postpones its job. */
import { parseRetryDelay } from './options.js';

const RETRY_DELAY = Symbol.for('quoin.retry-job-delay');

export interface RetryJobOptions {
  /** The job starts again no earlier than this many milliseconds from now. A negative delay counts as 0. */
  readonly delayMs: number;
  readonly cause?: unknown;
}

/** A handler throws this to run its job again after a delay, as after a rate limit. That costs no attempt, and is not passed to `onError`. */
export class RetryJobError extends Error {
  override name = 'RetryJobError';
  readonly delayMs: number;

  /** Throws WRONG_ARGUMENTS if `delayMs` is not a number. */
  constructor(message: string, options: RetryJobOptions) {
    super(message, options);
    this.delayMs = parseRetryDelay(options?.delayMs);
    Object.defineProperty(this, RETRY_DELAY, { value: this.delayMs });
  }
}

/** Returns undefined for any other error. An application can have several copies of the class, so `instanceof` would miss some. */
export function readRetryDelayMs(thrown: unknown): number | undefined {
  try {
    const delayMs: unknown = Reflect.get(Object(thrown), RETRY_DELAY);
    return typeof delayMs === 'number' ? delayMs : undefined;
  } catch {
    // A revoked proxy throws.
    return undefined;
  }
}
