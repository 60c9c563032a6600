/** Real time plus an offset that a test increases. The application's thread has one, and the nodes share another. */
import { performance as realPerformance } from 'node:perf_hooks';
import { type ApplicationClock, REAL_RUNTIME, type StartTimer, startRealTimer } from '../client/timers.js';

/** Node.js fires longer timers at once. */
const LONGEST_TIMER_MS = 2 ** 31 - 1;

interface PendingTimer {
  readonly dueMs: number;
  readonly callback: () => void;
  cancelWait: () => void;
}

export class MovableClock implements ApplicationClock {
  readonly runtime = REAL_RUNTIME;
  readonly #timers = new Set<PendingTimer>();
  #offsetMs = 0;

  /** Does not read `Date`, which a test may have replaced. */
  wallMs(): number {
    return Math.floor(realPerformance.timeOrigin + this.monotonicMs());
  }

  monotonicMs(): number {
    return realPerformance.now() + this.#offsetMs;
  }

  readonly startTimer: StartTimer = (delayMs, callback) => {
    const timer: PendingTimer = { dueMs: this.monotonicMs() + delayMs, callback, cancelWait: () => {} };
    this.#timers.add(timer);
    this.#wait(timer);
    return () => {
      timer.cancelWait();
      this.#timers.delete(timer);
    };
  };

  /** Jumps ahead, and runs the timers that are due then, in their order. */
  advance(durationMs: number): void {
    this.#offsetMs += durationMs;
    for (const timer of [...this.#timers].sort((left, right) => left.dueMs - right.dueMs)) {
      timer.cancelWait();
      this.#fireIfDue(timer);
    }
  }

  #wait(timer: PendingTimer): void {
    const delayMs = Math.min(Math.max(0, Math.ceil(timer.dueMs - this.monotonicMs())), LONGEST_TIMER_MS);
    timer.cancelWait = startRealTimer(delayMs, () => this.#fireIfDue(timer));
  }

  #fireIfDue(timer: PendingTimer): void {
    if (!this.#timers.has(timer)) return;
    if (this.monotonicMs() < timer.dueMs) this.#wait(timer);
    else {
      this.#timers.delete(timer);
      timer.callback();
    }
  }
}
