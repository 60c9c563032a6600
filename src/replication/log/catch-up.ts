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
import type { Clock } from '../../env/env.js';
import type { Barrier } from './pending-reads.js';

/**
 * The maximum lag of a replica that counts as caught up. It is half the request timeout, so requests would still be answered if
 * the group needed this member for its majority now.
 */
const MOST_LATE_MS = 5000;
/**
 * A replica stops counting as up to date only after lagging this long. Under high load all members may lag, and clients must not
 * be sent away from all of them.
 */
const LATE_FOR_LONG_MS = 30_000;
/** A replica that knew no leader for less than this time has missed little in the meantime. */
const LEADERLESS_FOR_LONG_MS = 1000;
const ASK_EVERY_MS = 5000;
const ASK_AGAIN_MS = 100;

export class CatchUp implements Barrier {
  readonly #clock: Clock;
  #isOver = false;
  #isAsking = false;
  #askedAtMs = 0;
  #nextAskMs = 0;
  /** The applied index at the time when the last successful barrier was requested. */
  #confirmedIndex = -1;
  #askedIndex = -1;
  /** When the oldest barrier request since the last successful one was made. */
  #unconfirmedSinceMs: number | undefined;
  #leaderlessSinceMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether the replica is up to date. */
  get isOver(): boolean {
    return this.#isOver && !this.#isLateForLong;
  }

  get #isLateForLong(): boolean {
    const sinceMs = this.#unconfirmedSinceMs;
    return sinceMs !== undefined && this.#clock.monotonicMs() - sinceMs > LATE_FOR_LONG_MS;
  }

  /** Records that the replica may miss decisions of its group from now on. */
  begin(): void {
    this.#isOver = false;
    this.#nextAskMs = 0;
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
    if (this.#isLateForLong) this.#isOver = false;
    if (this.#isAsking || this.#clock.monotonicMs() < this.#nextAskMs) return false;
    return !this.#isOver || appliedIndex !== this.#confirmedIndex;
  }

  /** Records the request of a barrier. */
  ask(appliedIndex: number): this {
    this.#isAsking = true;
    this.#askedIndex = appliedIndex;
    this.#askedAtMs = this.#clock.monotonicMs();
    this.#unconfirmedSinceMs ??= this.#askedAtMs;
    return this;
  }

  passed(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#isAsking = false;
    this.#confirmedIndex = this.#askedIndex;
    this.#unconfirmedSinceMs = undefined;
    if (nowMs - this.#askedAtMs <= MOST_LATE_MS) this.#isOver = true;
    this.#nextAskMs = this.#isOver ? nowMs + ASK_EVERY_MS : nowMs;
  }

  refused(): void {
    this.#isAsking = false;
    this.#nextAskMs = this.#clock.monotonicMs() + ASK_AGAIN_MS;
  }
}
