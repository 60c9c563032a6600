/**
 * The clocks of a machine. Its monotonic time drifts from virtual time by a fixed ratio. Its wall time is also skewed, and jumps
 * when the simulator says so. During a blocking call the clocks already show the time at which the call ends.
 *
 * The clock outlives the process, like that of a real machine.
 */

import { RunningClock } from '../../src/base/running-clock.js';
import type { Clock, Timer } from '../../src/env/env.js';
import type { SeededRandom } from './random.js';
import type { Scheduler, SimulatedProcess } from './scheduler.js';

/** Wall time at the start of every simulation: an arbitrary day after the origin of versions. */
const EPOCH_WALL_MS = 1_750_000_000_000;

/** How one machine's clocks differ from virtual time. */
export class MachineClock {
  /** Added to the wall clock; changed by jumps. */
  skewMs: number;
  /** Additional lead while the clock is wrong. */
  aheadMs = 0;
  /** The length of all sleeps of the whole cluster (`faults/sleeps.ts`). */
  sleptMs = 0;
  /** The range of skew and lead that the wall clock has shown so far. */
  #minOffsetMs: number;
  #maxOffsetMs: number;
  /** Ratio of this machine's monotonic time to virtual time. */
  readonly rate: number;
  /** Monotonic time at the start of virtual time. */
  originMs: number;

  constructor(skewMs: number, rate: number, originMs: number) {
    this.skewMs = skewMs;
    this.#minOffsetMs = skewMs;
    this.#maxOffsetMs = skewMs;
    this.rate = rate;
    this.originMs = originMs;
  }

  /** Suspends the machine: its monotonic clock stops, while the wall clock continues. */
  suspend(virtualMs: number): void {
    this.originMs -= virtualMs * this.rate;
  }

  /** Returns the wall time at a virtual time. */
  wallMs(virtualMs: number): number {
    const offsetMs = this.skewMs + this.aheadMs;
    this.#minOffsetMs = Math.min(this.#minOffsetMs, offsetMs);
    this.#maxOffsetMs = Math.max(this.#maxOffsetMs, offsetMs);
    return Math.floor(EPOCH_WALL_MS + virtualMs * this.rate + offsetMs + this.sleptMs);
  }

  /** Returns the wall times that the clock would show if its greatest errors so far had lasted. */
  getWallRange(virtualMs: number): { readonly earliestMs: number; readonly latestMs: number } {
    const wallMs = EPOCH_WALL_MS + virtualMs * this.rate;
    return {
      earliestMs: wallMs + this.#minOffsetMs + this.sleptMs,
      latestMs: wallMs + this.#maxOffsetMs + this.sleptMs,
    };
  }
}

/** The maximum duration of one event loop iteration. The actual duration is drawn for each iteration. */
const ITERATION_MAX_MS = 0.08;

const ROUNDING_MS = 0.001;

/** Real timers fire up to a fraction of a millisecond late, and never early. */
const TIMER_LATENESS_MAX_MS = 0.3;

/** One process's view of its machine's clocks, and its event loop. */
export class SimulatedClock implements Clock {
  readonly running: RunningClock = new RunningClock(this);
  readonly #scheduler: Scheduler;
  readonly #machine: MachineClock;
  readonly #process: SimulatedProcess;
  readonly #random: SeededRandom;
  #deferred: (() => void)[] = [];
  readonly #runDeferred: () => void;

  constructor(scheduler: Scheduler, machine: MachineClock, process: SimulatedProcess, random: SeededRandom) {
    this.#scheduler = scheduler;
    this.#machine = machine;
    this.#process = process;
    this.#random = random;
    this.#runDeferred = () => {
      const callbacks = this.#deferred;
      this.#deferred = [];
      for (const callback of callbacks) if (process.alive) callback();
    };
  }

  #virtualMs(): number {
    return Math.max(this.#scheduler.nowMs, this.#process.busyUntilMs);
  }

  wallMs(): number {
    return this.#machine.wallMs(this.#virtualMs());
  }

  monotonicMs(): number {
    return this.#machine.originMs + this.#virtualMs() * this.#machine.rate;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const busyMs = this.#virtualMs() - this.#scheduler.nowMs;
    const latenessMs = this.#random.float() * TIMER_LATENESS_MAX_MS;
    const dueMs = this.monotonicMs() + Math.max(0, delayMs);
    const wait = (waitMs: number): Timer =>
      this.#scheduler.schedule(waitMs, this.#process, () => {
        const remainingMs = (dueMs - this.monotonicMs()) / this.#machine.rate;
        // The machine was suspended in the meantime, so time remains.
        if (remainingMs > ROUNDING_MS) timer = wait(remainingMs);
        else callback();
      });
    let timer = wait(busyMs + Math.max(0, delayMs) / this.#machine.rate + latenessMs);
    return { cancel: () => timer.cancel() };
  }

  soon(callback: () => void): void {
    this.#scheduler.schedule(0, this.#process, callback);
  }

  defer(callback: () => void): void {
    this.#deferred.push(callback);
    if (this.#deferred.length === 1)
      this.#scheduler.schedule(this.#random.float() * ITERATION_MAX_MS, this.#process, this.#runDeferred);
  }
}
