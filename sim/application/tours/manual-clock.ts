/** A clock that moves only when it is advanced, so that a tour neither waits for a backoff nor depends on the speed of the cluster. */
import type { ApplicationClock, ApplicationRuntime, StartTimer } from '../../../src/client/timers.js';

export class ManualClock implements ApplicationClock {
  readonly runtime: ApplicationRuntime;
  readonly #timers = new Set<{ readonly dueMs: number; readonly callback: () => void }>();
  #nowMs: number;

  constructor(base: ApplicationClock) {
    // A tour has no rivals from which a random pause would keep it apart.
    this.runtime = { ...base.runtime, random: () => 0 };
    this.#nowMs = Math.floor(base.wallMs());
  }

  wallMs(): number {
    return this.#nowMs;
  }

  monotonicMs(): number {
    return this.#nowMs;
  }

  readonly startTimer: StartTimer = (delayMs, callback) => {
    if (delayMs <= 0) return this.runtime.startTimer(0, callback);
    const timer = { dueMs: this.#nowMs + delayMs, callback };
    this.#timers.add(timer);
    return () => this.#timers.delete(timer);
  };

  advance(durationMs: number): void {
    this.#nowMs += durationMs;
    for (const timer of [...this.#timers].sort((one, other) => one.dueMs - other.dueMs))
      if (timer.dueMs <= this.#nowMs && this.#timers.delete(timer)) timer.callback();
  }
}
