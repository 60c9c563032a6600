/**
 * A lock that this process holds, until `end`. Its lease is renewed in the background.
 *
 * Invariants:
 * - `signal` is aborted before the lease ends in the cluster, as long as this process runs. So the lease counts from the moment at which its renewal was
 *   sent, and the last part of it is not used: for clocks that differ, and for work that has to stop. A process that is paused learns of it too late; what it
 *   still writes is refused by its token;
 * - a lost lock is never held again under the same token.
 */
import { asError, QuoinError } from '../../base/errors.js';
import { onAbort, pause } from '../signals.js';
import type { LockPlaces } from './lock-places.js';

/** The part of a lease that is used. */
export const USED_SHARE = 0.8;
const RENEWALS_PER_LEASE = 3;
/** After a renewal without an answer. */
const RETRY_MS = 100;

/** The cluster may answer the next attempt. */
export function mayPass(error: unknown): boolean {
  return error instanceof QuoinError && (error.retriable || error.code === 'OUTCOME_UNKNOWN');
}

export class Lease {
  readonly token: number;
  readonly #places: LockPlaces;
  readonly #name: Buffer;
  readonly #ttlMs: number;
  readonly #interruption = new AbortController();
  /** Ends the renewals. */
  readonly #ending = new AbortController();
  readonly #forgetClosing: (() => void) | undefined;
  #cancelDeadline: (() => void) | undefined;
  /** Why the lock is lost. */
  loss: QuoinError | undefined;

  /** `sentAtMs`: when the request was sent whose answer says that the lock is held. */
  constructor(places: LockPlaces, name: Buffer, token: number, ttlMs: number, sentAtMs: number) {
    this.#places = places;
    this.#name = name;
    this.token = token;
    this.#ttlMs = ttlMs;
    const { closing } = places;
    this.#forgetClosing = closing && onAbort(closing, () => this.#lose('the client was closed'));
    this.#renewed(sentAtMs);
    void this.#keep(sentAtMs);
  }

  get signal(): AbortSignal {
    return this.#interruption.signal;
  }

  /** The application wants the work to stop. Until it has, the lock is held. */
  interrupt(reason: unknown): void {
    this.#interruption.abort(reason);
  }

  /** Gives the lock back. Never rejects. */
  async end(): Promise<void> {
    this.#stop();
    const leaving = this.#places.leavePlace(this.#name, this.token).catch(() => undefined);
    // The cluster may be out of reach.
    if (this.loss === undefined) await leaving;
  }

  #stop(): void {
    this.#cancelDeadline?.();
    this.#forgetClosing?.();
    this.#ending.abort();
  }

  #lose(why: string, cause?: unknown): void {
    this.#stop();
    this.loss ??= new QuoinError('LOCK_LOST', `the lock is lost: ${why}`, { cause });
    this.#interruption.abort(this.loss);
  }

  /** The lease runs from this moment on. */
  #renewed(sentAtMs: number): void {
    if (this.#ending.signal.aborted) return;
    this.#cancelDeadline?.();
    const { clock } = this.#places;
    const leftMs = sentAtMs + this.#ttlMs * USED_SHARE - clock.monotonicMs();
    const lose = (): void => this.#lose('the cluster did not renew it in time');
    if (leftMs > 0) this.#cancelDeadline = clock.startTimer(leftMs, lose);
    else lose();
  }

  async #keep(heldSinceMs: number): Promise<void> {
    const { signal } = this.#ending;
    const { clock } = this.#places;
    const wish = { token: this.token, ttlMs: this.#ttlMs, waitMs: 0 };
    let nextAtMs = heldSinceMs + this.#ttlMs / RENEWALS_PER_LEASE;
    for (;;) {
      await pause(Math.max(0, nextAtMs - clock.monotonicMs()), signal, clock.startTimer);
      if (signal.aborted) return;
      const sentAtMs = clock.monotonicMs();
      try {
        await this.#places.takePlace(this.#name, wish, signal);
        this.#renewed(sentAtMs);
        nextAtMs = sentAtMs + this.#ttlMs / RENEWALS_PER_LEASE;
      } catch (error) {
        if (signal.aborted) return;
        if (!mayPass(error)) this.#lose(asError(error).message, error);
        nextAtMs = clock.monotonicMs() + RETRY_MS;
      }
    }
  }
}
