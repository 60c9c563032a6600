/** A simulated process spends virtual time on scripts: each clock read accounts for the work since the previous one. */
import type { Clock, Watchdog, WatchdogOutcome } from '../../src/env/env.js';
import type { Scheduler, SimulatedProcess } from './scheduler.js';

/** A script reads the clock after each command, so a script with a few hundred commands counts as slow. */
const WORK_MS = 0.2;
/** A compute-only loop reads the clock a thousand times a second, and must reach its limit sooner than that. */
const MAX_SHORT_READS = 1000;
const LONG_WORK_MS = 20;

export class SimulatedWatchdog implements Watchdog {
  readonly #scheduler: Scheduler;
  readonly #process: SimulatedProcess;
  readonly #clock: Clock;
  #clockReads = 0;

  constructor(scheduler: Scheduler, process: SimulatedProcess, clock: Clock) {
    this.#scheduler = scheduler;
    this.#process = process;
    this.#clock = clock;
  }

  nowMs(): number {
    const workMs = ++this.#clockReads > MAX_SHORT_READS ? LONG_WORK_MS : WORK_MS;
    this.#process.workUntil(Math.max(this.#scheduler.nowMs, this.#process.busyUntilMs) + workMs);
    return this.#clock.monotonicMs();
  }

  /** Simulated work is never interrupted: the point at which that happens would depend on the machine. */
  run(_limitMs: number, work: () => void): WatchdogOutcome {
    try {
      work();
      return 'done';
    } finally {
      this.#clockReads = 0;
    }
  }
}
