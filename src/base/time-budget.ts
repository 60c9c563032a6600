/**
 * Limits background work to a share of the event loop's time, in short steps. A count of records cannot do that, because the time
 * for one record depends on its size, the engine and the disk.
 *
 * Each step adds its duration to a debt, which passing time pays off at the rate of the share.
 */

/** Work yields when it has this much debt. */
const STEP_MS = 5;
/** The debt is capped, so that a step during which the process was paused does not suspend the work for minutes. */
const MAX_DEBT_MS = 200;

interface MonotonicClock {
  monotonicMs(): number;
}

export class TimeBudget {
  /** When all debt is paid off. */
  nextDueMs = 0;
  readonly #clock: MonotonicClock;
  readonly #share: number;
  #stepBeganMs: number | undefined;

  constructor(clock: MonotonicClock, share: number) {
    this.#clock = clock;
    this.#share = share;
  }

  /** Returns whether the running step may continue, or a further one may begin. */
  readonly hasTime = (): boolean => {
    const nowMs = this.#clock.monotonicMs();
    const beganMs = this.#stepBeganMs ?? nowMs;
    return Math.max(0, this.nextDueMs - beganMs) * this.#share + (nowMs - beganMs) < STEP_MS;
  };

  /** Runs a step, and charges its duration. */
  run<Result>(step: () => Result): Result {
    const beganMs = this.#clock.monotonicMs();
    this.#stepBeganMs = beganMs;
    try {
      return step();
    } finally {
      this.#stepBeganMs = undefined;
      const tookMs = this.#clock.monotonicMs() - beganMs;
      const maxDueMs = beganMs + MAX_DEBT_MS / this.#share;
      this.nextDueMs = Math.min(Math.max(this.nextDueMs, beganMs) + tookMs / this.#share, maxDueMs);
    }
  }
}
