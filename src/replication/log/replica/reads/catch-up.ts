/**
 * Determines whether a replica is up to date with its group. Until it is, the group has not regained the fault tolerance that it
 * had before this member was away.
 *
 * A read barrier proves it in the same way for every protocol. When it passes, this replica's state shows everything that was
 * acknowledged when the barrier was requested. The time in between is the delay of the replica.
 *
 * Invariants:
 * - a replica that has just started, has no state or had no leader for long is not up to date until a barrier has passed;
 * - a replica that is up to date remains so during a short delay, so load alone changes nothing;
 * - no barriers are requested while the group is idle.
 */

import { invariant } from '../../../../base/errors.js';
import type { Clock } from '../../../../env/env.js';
import type { Barrier } from './pending-reads.js';

/**
 * The maximum lag of a replica that counts as caught up. It is half the request timeout, so requests would still be answered if
 * the group needed this member for its majority now.
 */
const MAX_LAG_MS = 5000;
/**
 * A replica stops counting as up to date only after lagging this long. Under high load all members may lag, and clients must not
 * be sent away from all of them.
 */
const LATE_FOR_LONG_MS = 30_000;
/** A replica that knew no leader for less than this time has missed little in the meantime. */
const LEADERLESS_FOR_LONG_MS = 1000;
const BARRIER_INTERVAL_MS = 5000;
const BARRIER_RETRY_MS = 100;

export class CatchUpTracker implements Barrier {
  readonly #clock: Clock;
  #isCaughtUp = false;
  #isRequesting = false;
  #requestedAtMs = 0;
  #nextRequestMs = 0;
  /** The applied index at the time when the last successful barrier was requested. */
  #confirmedIndex = -1;
  #requestedIndex = -1;
  /** When the oldest barrier request since the last successful one was made. */
  #unconfirmedSinceMs: number | undefined;
  #leaderlessSinceMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether the replica is up to date. */
  get isCaughtUp(): boolean {
    return this.#isCaughtUp && !this.#isLateForLong;
  }

  get #isLateForLong(): boolean {
    const sinceMs = this.#unconfirmedSinceMs;
    return sinceMs !== undefined && this.#clock.monotonicMs() - sinceMs > LATE_FOR_LONG_MS;
  }

  /** Records that the replica may miss decisions of its group from now on. */
  begin(): void {
    this.#isCaughtUp = false;
    this.#nextRequestMs = 0;
  }

  /** Records that no leader is known, because the group may continue without this member. */
  missLeader(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#leaderlessSinceMs ??= nowMs;
    if (nowMs - this.#leaderlessSinceMs > LEADERLESS_FOR_LONG_MS) this.begin();
  }

  /** Returns whether a barrier should be requested from the leader. */
  isDue(appliedIndex: number): boolean {
    this.#leaderlessSinceMs = undefined;
    if (this.#isLateForLong) this.#isCaughtUp = false;
    if (this.#isRequesting || this.#clock.monotonicMs() < this.#nextRequestMs) return false;
    return !this.#isCaughtUp || appliedIndex !== this.#confirmedIndex;
  }

  /** Records the request of a barrier. */
  noteRequested(appliedIndex: number): this {
    invariant(!this.#isRequesting, 'one barrier is requested at a time');
    this.#isRequesting = true;
    this.#requestedIndex = appliedIndex;
    this.#requestedAtMs = this.#clock.monotonicMs();
    this.#unconfirmedSinceMs ??= this.#requestedAtMs;
    return this;
  }

  passed(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#isRequesting = false;
    this.#confirmedIndex = this.#requestedIndex;
    this.#unconfirmedSinceMs = undefined;
    if (nowMs - this.#requestedAtMs <= MAX_LAG_MS) this.#isCaughtUp = true;
    this.#nextRequestMs = this.#isCaughtUp ? nowMs + BARRIER_INTERVAL_MS : nowMs;
  }

  refused(): void {
    this.#isRequesting = false;
    this.#nextRequestMs = this.#clock.monotonicMs() + BARRIER_RETRY_MS;
  }
}
