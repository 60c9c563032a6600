/** Implements `Bucket.lock` and `Bucket.elect`: waits for a lock, and runs work while holding it. */
import { QuoinError } from '../../base/errors.js';
import { type Bytes, ownBytes } from '../bucket/bucket.js';
import { onAbort, pause, unlessAborted } from '../signals.js';
import { Lease, mayPass, USED_SHARE } from './lease.js';
import type { LockPlace, LockPlaces } from './lock-queue.js';
import {
  type ElectionOptions,
  type HeldLock,
  type LockChoice,
  type LockOptions,
  lockChoiceOf,
} from './options.js';

/** Wait requests per lease. Each one also renews the queue entry. */
const WAITS_PER_LEASE = 3;
/** The delay between retries while the cluster does not respond. */
const PAUSE_MS = 100;

const NEVER = new AbortController().signal;

export type Work<Result> = (held: HeldLock) => Result | Promise<Result>;

function isLoss(error: unknown): boolean {
  return error instanceof QuoinError && error.code === 'LOCK_LOST';
}

class Waiting {
  readonly #places: LockPlaces;
  readonly #name: Buffer;
  readonly #choice: LockChoice;
  readonly #untilMs: number;
  /** The token of this waiter's queue entry, or 0 if it has none. */
  #token = 0;

  constructor(places: LockPlaces, name: Buffer, choice: LockChoice) {
    this.#places = places;
    this.#name = name;
    this.#choice = choice;
    this.#untilMs = places.clock.monotonicMs() + choice.waitMs;
  }

  /** Resolves when the lock is held. */
  async end(): Promise<Lease> {
    const { signal, ttlMs, waitMs } = this.#choice;
    const { clock } = this.#places;
    let wasLate = false;
    try {
      for (;;) {
        signal.throwIfAborted();
        const sentAtMs = clock.monotonicMs();
        const place = await this.#ask();
        this.#token = place?.token ?? 0;
        if (place?.isHeld === true) {
          // A lease that was granted during a pause of this process is renewed once, so that the work does not start without it.
          const isLate = clock.monotonicMs() - sentAtMs >= ttlMs * USED_SHARE;
          if (!isLate || wasLate) return new Lease(this.#places, this.#name, place.token, ttlMs, sentAtMs);
          wasLate = true;
        } else if (clock.monotonicMs() >= this.#untilMs)
          throw new QuoinError('TIMEOUT', `others have held the lock for ${waitMs} ms`);
      }
    } catch (error) {
      if (this.#token !== 0) this.#places.leavePlace(this.#name, this.#token).catch(() => undefined);
      signal.throwIfAborted();
      throw error;
    }
  }

  /** Joins the queue or renews the entry. Returns undefined if the entry was lost; the waiter then rejoins at the end of the queue. */
  async #ask(): Promise<LockPlace | undefined> {
    const { signal, ttlMs } = this.#choice;
    const token = this.#token;
    if (token === 0) return await this.#join();
    const leftMs = Math.ceil(this.#untilMs - this.#places.clock.monotonicMs());
    const waitMs = Math.max(0, Math.min(Math.floor(ttlMs / WAITS_PER_LEASE), leftMs));
    try {
      return await this.#places.takePlace(this.#name, { token, ttlMs, waitMs }, signal);
    } catch (error) {
      if (isLoss(error)) return undefined;
      if (signal.aborted || !mayPass(error)) throw error;
      await pause(PAUSE_MS, signal);
      return { token, isHeld: false };
    }
  }

  /**
   * Joins the queue without waiting for the lock, so that the token is known and the entry can be removed even if the application
   * aborts.
   */
  async #join(): Promise<LockPlace> {
    const { signal, ttlMs } = this.#choice;
    const joining = this.#places.takePlace(this.#name, { token: 0, ttlMs, waitMs: 0 }, NEVER);
    try {
      return await unlessAborted(joining, signal);
    } catch (error) {
      if (signal.aborted)
        joining.then(({ token }) => this.#places.leavePlace(this.#name, token)).catch(() => undefined);
      throw error;
    }
  }
}

async function workUnder<Result>(lease: Lease, work: Work<Result>, signal: AbortSignal): Promise<Result> {
  const forget = onAbort(signal, () => lease.interrupt(signal.reason));
  try {
    signal.throwIfAborted();
    const result = await work({ signal: lease.signal, token: lease.token });
    if (lease.loss !== undefined) throw lease.loss;
    return result;
  } finally {
    forget();
    await lease.end();
  }
}

export async function withLock<Result>(
  places: LockPlaces,
  name: Bytes,
  work: Work<Result>,
  options: LockOptions | undefined,
): Promise<Result> {
  const choice = lockChoiceOf('lock', options);
  return await workUnder(await new Waiting(places, ownBytes(name), choice).end(), work, choice.signal);
}

export async function elect<Result>(
  places: LockPlaces,
  name: Bytes,
  work: Work<Result>,
  options: ElectionOptions | undefined,
): Promise<Result> {
  const own = ownBytes(name);
  const choice = lockChoiceOf('elect', options);
  const { signal } = choice;
  for (;;) {
    let lease: Lease;
    try {
      lease = await new Waiting(places, own, choice).end();
    } catch (error) {
      if (signal.aborted || !mayPass(error)) throw error;
      await pause(PAUSE_MS, signal);
      continue;
    }
    try {
      return await workUnder(lease, work, signal);
    } catch (error) {
      // Work that is interrupted may end with any error.
      if (signal.aborted || (lease.loss === undefined && !isLoss(error))) throw error;
    }
  }
}
