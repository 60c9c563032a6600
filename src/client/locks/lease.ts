/**
 * A lock that this process holds until `end`. Its lease is renewed in the background.
 *
 * Invariants:
 * - as long as this process runs, `signal` is aborted before the lease expires in the cluster. The lease is therefore measured
 *   from when its renewal was sent, and its last part is a safety margin for clock differences and for stopping the work. A
 *   paused process notices the expiry too late; its later writes are rejected because of their fencing token;
 * - a lost lock is never held again under the same token.
 */

import { asError, invariant, QuoinError } from '../../base/errors.js';
import { hasErrorCode, quoteKeyText, toKeyText } from '../bucket/key-errors.js';
import { onAbort } from '../signals.js';
import type { LockQueues } from './lock-queue.js';
import { startRenewals } from './renewals.js';

/** The fraction of a lease during which the lock counts as held. The rest is a safety margin. */
const USABLE_LEASE_FRACTION = 0.8;
/** The delay before retrying a renewal that failed. */
const RETRY_MS = 100;

/** Returns whether the error may be transient, so that the next attempt may succeed. */
export function isTransientError(error: unknown): boolean {
  return error instanceof QuoinError && (error.retriable || error.code === 'OUTCOME_UNKNOWN');
}

export class Lease {
  readonly token: number;
  readonly #queues: LockQueues;
  readonly #name: Buffer;
  readonly #ttlMs: number;
  readonly #interruption = new AbortController();
  /** Aborted to stop the renewals. */
  readonly #ending = new AbortController();
  readonly #forgetClosing: (() => void) | undefined;
  #cancelDeadline: (() => void) | undefined;
  #usableUntilMs = 0;
  /** Why the lock was lost, or undefined if it has not been lost. */
  loss: QuoinError | undefined;

  /** `sentAtMs` is the send time of the request whose response granted the lock. */
  constructor(queues: LockQueues, name: Buffer, fencingToken: number, ttlMs: number, sentAtMs: number) {
    this.#queues = queues;
    this.#name = name;
    this.token = fencingToken;
    this.#ttlMs = ttlMs;
    const { closing } = queues;
    this.#forgetClosing = closing && onAbort(closing, () => this.#lose('the client was closed'));
    this.#renewed(sentAtMs);
    const { signal } = this.#ending;
    startRenewals({
      clock: queues.clock,
      leaseMs: ttlMs,
      sinceMs: sentAtMs,
      signal,
      renew: () => queues.joinLockQueue(name, { token: fencingToken, ttlMs, waitMs: 0 }, signal),
      onRenewed: (renewedAtMs) => this.#renewed(renewedAtMs),
      onError: (error) => {
        if (!isTransientError(error)) this.#lose(asError(error).message, error);
        return RETRY_MS;
      },
    });
  }

  get signal(): AbortSignal {
    return this.#interruption.signal;
  }

  /** Asks the work to stop on the application's behalf. The lock stays held until the work has ended. */
  interrupt(reason: unknown): void {
    this.#interruption.abort(reason);
  }

  /** Releases the lock, and sets `loss` if it was gone before this call. Never rejects. */
  async end(): Promise<void> {
    this.#stop();
    const wasOverdue = this.#isOverdue;
    const leaving = this.#queues.leaveLockQueue(this.#name, this.token).catch((error: unknown) => {
      // A lease that runs out while its release is delayed has still covered all the work.
      if (hasErrorCode(error, 'LOCK_LOST') && (wasOverdue || !this.#isOverdue))
        this.#lose('it was gone before its release', error);
    });
    // Do not wait if the lock was lost, since the cluster may be unreachable.
    if (this.loss === undefined) await leaving;
  }

  get #isOverdue(): boolean {
    return this.#queues.clock.monotonicMs() >= this.#usableUntilMs;
  }

  #stop(): void {
    this.#cancelDeadline?.();
    this.#forgetClosing?.();
    this.#ending.abort();
  }

  #lose(why: string, cause?: unknown): void {
    this.#stop();
    this.loss ??= new QuoinError('LOCK_LOST', `the lock ${quoteKeyText(this.#name)} is lost: ${why}`, {
      cause,
      key: toKeyText(this.#name),
    });
    this.#interruption.abort(this.loss);
  }

  /** Restarts the lease's deadline from `sentAtMs`. */
  #renewed(sentAtMs: number): void {
    invariant(this.loss === undefined, 'a lost lock is not renewed');
    this.#cancelDeadline?.();
    const { clock } = this.#queues;
    this.#usableUntilMs = sentAtMs + this.#ttlMs * USABLE_LEASE_FRACTION;
    const leftMs = this.#usableUntilMs - clock.monotonicMs();
    const lose = (): void => this.#lose('the cluster did not renew it in time');
    if (leftMs > 0) this.#cancelDeadline = clock.startTimer(leftMs, lose);
    else lose();
  }
}
