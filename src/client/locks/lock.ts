/** Implements `Bucket.lock` and `Bucket.elect`: waits for a lock, and runs work while holding it. */

import { QuoinError } from '../../base/errors.js';
import { type Bytes, copyToBuffer } from '../bucket/bucket.js';
import { quoteKeyText, toKeyText } from '../bucket/key-errors.js';
import { onAbort, sleepOn, unlessAborted } from '../signals.js';
import { watchFencedWrites } from './fenced-writes.js';
import { isTransientError, Lease } from './lease.js';
import type { LockQueues, LockTicket } from './lock-queue.js';
import {
  type AcquiredLock,
  type ElectionOptions,
  type HeldLock,
  type LockOptions,
  type LockSettings,
  parseLockOptions,
} from './options.js';
import { RENEWALS_PER_LEASE } from './renewals.js';

/** Wait requests per lease. Each one also renews the queue entry. */
const WAITS_PER_LEASE = 3;
/** The delay between retries while the cluster does not respond. */
const PAUSE_MS = 100;

const NEVER = new AbortController().signal;

export type Work<Result> = (held: HeldLock) => Result | Promise<Result>;

function isLoss(error: unknown): boolean {
  return error instanceof QuoinError && error.code === 'LOCK_LOST';
}

class LockWaiter {
  readonly #queues: LockQueues;
  readonly #name: Buffer;
  readonly #choice: LockSettings;
  readonly #untilMs: number;
  /** The token of this waiter's queue entry, or 0 if it has none. */
  #fencingToken = 0;

  constructor(queues: LockQueues, name: Buffer, choice: LockSettings) {
    this.#queues = queues;
    this.#name = name;
    this.#choice = choice;
    this.#untilMs = queues.clock.monotonicMs() + choice.waitMs;
  }

  /** Resolves when the lock is held. */
  async acquire(): Promise<Lease> {
    const { signal, ttlMs, waitMs } = this.#choice;
    const { clock } = this.#queues;
    let wasLate = false;
    try {
      for (;;) {
        signal.throwIfAborted();
        const sentAtMs = clock.monotonicMs();
        const entry = await this.#joinOrRenew();
        this.#fencingToken = entry?.token ?? 0;
        if (entry?.isHeld === true) {
          // After slow writes or a pause of this process, little of the lease may be left. It is then renewed before the work starts.
          const isLate = clock.monotonicMs() - sentAtMs >= ttlMs / RENEWALS_PER_LEASE;
          if (!isLate || wasLate) return new Lease(this.#queues, this.#name, entry.token, ttlMs, sentAtMs);
          wasLate = true;
        } else if (clock.monotonicMs() >= this.#untilMs)
          throw new QuoinError(
            'TIMEOUT',
            `others have held the lock ${quoteKeyText(this.#name)} for ${waitMs} ms`,
            { key: toKeyText(this.#name) },
          );
      }
    } catch (error) {
      if (this.#fencingToken !== 0)
        this.#queues.leaveLockQueue(this.#name, this.#fencingToken).catch(() => undefined);
      signal.throwIfAborted();
      throw error;
    }
  }

  /** Joins the queue or renews the entry. Returns undefined if the entry was lost; the waiter then rejoins at the end of the queue. */
  async #joinOrRenew(): Promise<LockTicket | undefined> {
    const { signal, ttlMs } = this.#choice;
    const fencingToken = this.#fencingToken;
    if (fencingToken === 0) return await this.#join();
    const leftMs = Math.ceil(this.#untilMs - this.#queues.clock.monotonicMs());
    const waitMs = Math.max(0, Math.min(Math.floor(ttlMs / WAITS_PER_LEASE), leftMs));
    try {
      return await this.#queues.joinLockQueue(this.#name, { token: fencingToken, ttlMs, waitMs }, signal);
    } catch (error) {
      if (isLoss(error)) return undefined;
      if (signal.aborted || !isTransientError(error)) throw error;
      await sleepOn(this.#queues.clock.runtime, PAUSE_MS, signal);
      return { token: fencingToken, isHeld: false };
    }
  }

  /**
   * Joins the queue without waiting for the lock, so that the token is known and the entry can be removed even if the application
   * aborts.
   */
  async #join(): Promise<LockTicket> {
    const { signal, ttlMs } = this.#choice;
    const joining = this.#queues.joinLockQueue(this.#name, { token: 0, ttlMs, waitMs: 0 }, NEVER);
    try {
      return await unlessAborted(joining, signal);
    } catch (error) {
      if (signal.aborted)
        joining
          .then(({ token: fencingToken }) => this.#queues.leaveLockQueue(this.#name, fencingToken))
          .catch(() => undefined);
      throw error;
    }
  }
}

async function runWithLease<Result>(lease: Lease, work: Work<Result>, signal: AbortSignal): Promise<Result> {
  const forget = onAbort(signal, () => lease.interrupt(signal.reason));
  let result: Result;
  try {
    signal.throwIfAborted();
    result = await work({ signal: lease.signal, token: lease.token });
  } finally {
    forget();
    await lease.end();
  }
  if (lease.loss !== undefined) throw lease.loss;
  return result;
}

export async function withLock<Result>(
  queues: LockQueues,
  name: Bytes,
  work: Work<Result>,
  options: LockOptions | undefined,
): Promise<Result> {
  const choice = parseLockOptions('lock', options);
  return await runWithLease(
    await new LockWaiter(queues, copyToBuffer(name), choice).acquire(),
    work,
    choice.signal,
  );
}

class LockHandle implements AcquiredLock {
  readonly signal: AbortSignal;
  readonly token: number;
  readonly #lease: Lease;
  readonly #forgetSignal: () => void;
  #isReleased = false;

  constructor(lease: Lease, signal: AbortSignal) {
    this.signal = lease.signal;
    this.token = lease.token;
    this.#lease = lease;
    this.#forgetSignal = onAbort(signal, () => lease.interrupt(signal.reason));
    if (signal.aborted) lease.interrupt(signal.reason);
  }

  async release(): Promise<void> {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.#forgetSignal();
    await this.#lease.end();
    if (this.#lease.loss !== undefined) throw this.#lease.loss;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}

export async function acquireLock(
  queues: LockQueues,
  name: Bytes,
  options: LockOptions | undefined,
): Promise<AcquiredLock> {
  const choice = parseLockOptions('lock', options);
  return new LockHandle(await new LockWaiter(queues, copyToBuffer(name), choice).acquire(), choice.signal);
}

export async function elect<Result>(
  queues: LockQueues,
  name: Bytes,
  work: Work<Result>,
  options: ElectionOptions | undefined,
): Promise<Result> {
  const own = copyToBuffer(name);
  const choice = parseLockOptions('elect', options);
  const { signal } = choice;
  for (;;) {
    let lease: Lease;
    try {
      lease = await new LockWaiter(queues, own, choice).acquire();
    } catch (error) {
      if (signal.aborted || !isTransientError(error)) throw error;
      await sleepOn(queues.clock.runtime, PAUSE_MS, signal);
      continue;
    }
    let finished: { readonly result: Result } | undefined;
    const lead = async (held: HeldLock): Promise<Result> => {
      const outcome = await watchFencedWrites(held.token, () => work(held));
      if (!outcome.isFenced && !held.signal.aborted) finished = outcome;
      return outcome.result;
    };
    try {
      return await runWithLease(lease, lead, signal);
    } catch (error) {
      // A loss that only the release reveals has not interrupted the work, which must therefore not run again.
      if (finished !== undefined) return finished.result;
      // Work that is interrupted may end with any error.
      if (signal.aborted || (lease.loss === undefined && !isLoss(error))) throw error;
    }
  }
}
