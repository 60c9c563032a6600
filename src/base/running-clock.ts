/**
 * The time for which a node's event loop has been running. It stands still while a tick is overdue, because the responses that arrive
 * during a stall are unread. Request deadlines use it; leases, expiry and everything else that other nodes rely on must not.
 *
 * Invariants:
 * - it never goes back;
 * - it advances from each tick to the next, so every deadline passes.
 */

/** A tick of a node under load can be this late. */
const MAX_LATE_MS = 100;

export class RunningClock {
  readonly #clock: { monotonicMs(): number };
  #stalledMs = 0;
  #stallsFromMs = Number.POSITIVE_INFINITY;

  constructor(clock: { monotonicMs(): number }) {
    this.#clock = clock;
  }

  monotonicMs(): number {
    return this.at(this.#clock.monotonicMs());
  }

  /** Converts the current monotonic time. */
  at(nowMs: number): number {
    return Math.min(nowMs, this.#stallsFromMs) - this.#stalledMs;
  }

  /** Records when the next tick is due. */
  planTick(dueMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    this.#stalledMs += Math.max(0, nowMs - this.#stallsFromMs);
    this.#stallsFromMs = Math.max(dueMs, nowMs) + MAX_LATE_MS;
  }
}
