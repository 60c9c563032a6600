/** A manual clock: time advances, and deferred callbacks and timers run, only when the test requests it. */
import type { Clock, Timer } from '../../src/env/env.js';

export class ManualClock implements Clock {
  nowMs = 1_700_000_000_000;
  #deferred: (() => void)[] = [];
  readonly #timers = new Set<{ readonly dueMs: number; readonly callback: () => void }>();

  wallMs(): number {
    return this.nowMs;
  }
  monotonicMs(): number {
    return this.nowMs;
  }
  setTimer(delayMs: number, callback: () => void): Timer {
    const timer = { dueMs: this.nowMs + delayMs, callback };
    this.#timers.add(timer);
    return { cancel: () => this.#timers.delete(timer) };
  }
  /** Time passes, and timers that are due by then fire. */
  elapse(durationMs: number): void {
    this.nowMs += durationMs;
    for (const timer of [...this.#timers]) {
      if (timer.dueMs > this.nowMs || !this.#timers.delete(timer)) continue;
      timer.callback();
    }
  }
  defer(callback: () => void): void {
    this.#deferred.push(callback);
  }
  soon(callback: () => void): void {
    this.defer(callback);
  }
  get deferred(): number {
    return this.#deferred.length;
  }
  /** Runs the deferred callbacks of one event loop iteration. */
  turn(): void {
    const batch = this.#deferred;
    this.#deferred = [];
    for (const callback of batch) callback();
  }
  /** Runs iterations until nothing is deferred. */
  run(): void {
    while (this.#deferred.length > 0) this.turn();
  }
  /** A crash: what was deferred never runs. */
  clear(): void {
    this.#deferred = [];
    this.#timers.clear();
  }
}
