/**
 * The clock of the timeouts of calls to a node on this machine. It stands still while the calling thread does not run, as at a
 * breakpoint: the responses wait unread meanwhile, and the owner of a directory has no timeouts on that thread either.
 *
 * Invariant: it ticks from any reading until `IDLE_MS` after the last one, and while one of its timers is pending.
 */
import { RunningClock } from '../../base/running-clock.js';
import { type ApplicationClock, type StartTimer, SYSTEM_CLOCK, startRealTimer } from '../timers.js';
import type { LocateSocket } from './local-socket.js';

const TICK_MS = 100;
const IDLE_MS = 30_000;

export type TimeoutClock = Pick<ApplicationClock, 'monotonicMs' | 'startTimer'>;

/** A test runner may replace the global later. */
const realSetTimeout = globalThis.setTimeout;

class CallerClock implements TimeoutClock {
  readonly #running = new RunningClock(SYSTEM_CLOCK);
  #isTicking = false;
  /** The time of the last reading, on this clock. */
  #readAtMs = 0;
  #timerCount = 0;

  monotonicMs(): number {
    this.#readAtMs = this.#running.monotonicMs();
    if (!this.#isTicking) this.#tick();
    return this.#readAtMs;
  }

  readonly startTimer: StartTimer = (delayMs, callback) => {
    const dueMs = this.monotonicMs() + delayMs;
    let cancelWait: (() => void) | undefined;
    const cancel = (): void => {
      if (cancelWait !== undefined) this.#timerCount--;
      cancelWait?.();
      cancelWait = undefined;
    };
    const check = (): void => {
      const leftMs = dueMs - this.monotonicMs();
      if (leftMs > 0) cancelWait = startRealTimer(Math.ceil(leftMs), check);
      else {
        cancel();
        callback();
      }
    };
    this.#timerCount++;
    cancelWait = startRealTimer(delayMs, check);
    return cancel;
  };

  readonly #tick = (): void => {
    this.#isTicking = this.#timerCount > 0 || this.#running.monotonicMs() - this.#readAtMs < IDLE_MS;
    this.#running.planTick(this.#isTicking ? SYSTEM_CLOCK.monotonicMs() + TICK_MS : Number.POSITIVE_INFINITY);
    if (this.#isTicking) realSetTimeout(this.#tick, TICK_MS).unref();
  };
}

export const CALLER_CLOCK: TimeoutClock = new CallerClock();

/** A client of the network counts real time, because it may have another node to try. */
export function chooseTimeoutClock(locateSocket: LocateSocket | undefined): TimeoutClock {
  return locateSocket === undefined ? SYSTEM_CLOCK : CALLER_CLOCK;
}
