/**
 * The clock of one test node's process.
 *
 * Invariant: no callback runs after `kill`, so the node stops wherever it is, as a killed process does.
 */

import { RunningClock } from '../../base/running-clock.js';
import type { Clock, Timer } from '../../env/env.js';
import { RealClock } from '../../env/real/clock.js';
import type { MovableClock } from '../movable-clock.js';

export class ProcessClock implements Clock {
  readonly running: RunningClock = new RunningClock(this);
  readonly isSharedByCluster = true;
  readonly #time: MovableClock;
  readonly #loop = new RealClock();
  #deferred = 0;
  #isAlive = true;

  constructor(time: MovableClock) {
    this.#time = time;
  }

  /** True when no deferred callback is pending. Frames between nodes are delivered by such callbacks too. */
  get isIdle(): boolean {
    return this.#deferred === 0;
  }

  wallMs(): number {
    return this.#time.wallMs();
  }

  monotonicMs(): number {
    return this.#time.monotonicMs();
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return { cancel: this.#time.startTimer(delayMs, () => this.#run(callback)) };
  }

  defer(callback: () => void): void {
    this.#deferred++;
    this.#loop.defer(() => {
      this.#deferred--;
      this.#run(callback);
    });
  }

  soon(callback: () => void): void {
    this.#loop.soon(() => this.#run(callback));
  }

  kill(): void {
    this.#isAlive = false;
  }

  #run(callback: () => void): void {
    if (this.#isAlive) callback();
  }
}
