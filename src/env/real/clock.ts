/**
 * The machine's clock. Its monotonic time includes the machine's sleeps on every system, so that TTLs run on, and a node takes a
 * sleep for a pause of its process.
 *
 * Invariants: callbacks run in the order of registration, never inside the registering call; a timer never fires early and never
 * keeps the process alive. Departure from plain timers: `setTimeout` takes at most 2^31 - 1 ms (and fires at once beyond), so a
 * longer delay is split into several.
 */

import { performance as realPerformance } from 'node:perf_hooks';
import { RunningClock } from '../../base/running-clock.js';
import type { Clock, Timer } from '../env.js';
import { holdLoop } from './exit-guard.js';
import { measureSleptMs } from './platform/sleep-time.js';

const LONGEST_TIMEOUT_MS = 2 ** 31 - 1;

class RealTimer implements Timer {
  readonly #callback: () => void;
  readonly #dueMs: number;
  #handle: NodeJS.Timeout;

  constructor(delayMs: number, callback: () => void) {
    this.#callback = callback;
    this.#dueMs = realPerformance.now() + delayMs;
    this.#handle = this.#wait(delayMs);
  }

  cancel(): void {
    clearTimeout(this.#handle);
  }

  /** Node.js's timers count whole milliseconds and fire up to one early: rounding up saves a second wait for the rest. */
  #wait(remainingMs: number): NodeJS.Timeout {
    const delayMs = Math.min(Math.floor(Math.max(0, remainingMs)) + 1, LONGEST_TIMEOUT_MS);
    return setTimeout(() => this.#fire(), delayMs).unref();
  }

  /** A timer can still fire early if it was set late in a long event loop iteration; it then waits for the remainder. */
  #fire(): void {
    const remainingMs = this.#dueMs - realPerformance.now();
    if (remainingMs > 0) this.#handle = this.#wait(remainingMs);
    else this.#callback();
  }
}

export class RealClock implements Clock {
  readonly running: RunningClock = new RunningClock(this);
  readonly holdLoop = holdLoop;
  #deferred: (() => void)[] = [];
  readonly #runDeferred = (): void => this.#run();

  wallMs(): number {
    return Date.now();
  }

  monotonicMs(): number {
    const awakeMs = realPerformance.now();
    return awakeMs + measureSleptMs(awakeMs);
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return new RealTimer(delayMs, callback);
  }

  /**
   * Uses one `setImmediate` for all callbacks of a loop iteration. It runs after the iteration's I/O, and after the HTTP/2
   * sessions have handed their frames to the sockets, so a deferred callback that blocks does not delay frames already sent.
   */
  defer(callback: () => void): void {
    if (this.#deferred.push(callback) === 1) setImmediate(this.#runDeferred);
  }

  /** Uses a microtask, which runs after everything queued with `process.nextTick`, such as responses of the HTTP server. */
  soon(callback: () => void): void {
    queueMicrotask(callback);
  }

  #run(): void {
    const batch = this.#deferred;
    this.#deferred = [];
    let next = 0;
    try {
      while (next < batch.length) batch[next++]!();
    } finally {
      // When a callback throws, the remaining ones still run.
      if (next < batch.length) {
        if (this.#deferred.length === 0) setImmediate(this.#runDeferred);
        this.#deferred.unshift(...batch.slice(next));
      }
    }
  }
}
