/**
 * Decides when a node's parts are ticked. While the node serves requests, and for some time afterwards, ticks are frequent, so
 * that deadlines are met. An idle node wakes only for a heartbeat or an election, and does all other regular work at the same
 * moment.
 */
import type { Clock, Timer } from '../env/env.js';

/** Interval at which cores are ticked, deadlines are checked and waiting requests are retried, as long as there may be any. */
export const TICK_MS = 20;
/** The longest time between two ticks of an idle node. */
const REST_MS = 500;

/** The interface of the node that `TickScheduler` drives. */
export interface Ticked {
  /**
   * `lateMs` is the delay of this tick, because the event loop was busy or the process was paused. `isResting` means that nothing
   * has happened since the previous tick.
   */
  tick(lateMs: number, isResting: boolean): void;
  /** Returns whether no operation is in flight that needs every tick. */
  isAtRest(): boolean;
  /** Returns when the next tick is needed, for an idle node or an active one. */
  nextDueMs(isAtRest: boolean): number;
  /** Called with the time of the next tick. */
  planTick(dueMs: number): void;
}

export class TickScheduler {
  readonly #clock: Clock;
  readonly #activeForMs: number;
  readonly #node: Ticked;
  #timer: Timer | undefined;
  #dueMs = 0;
  #isActive = true;
  #activeUntilMs = 0;
  #isResting = false;
  #isStopped = false;

  /** `activeForMs` is the longest time for which an operation may wait for a time-out after the latest activity. */
  constructor(clock: Clock, activeForMs: number, node: Ticked) {
    this.#clock = clock;
    this.#activeForMs = activeForMs;
    this.#node = node;
  }

  start(): void {
    this.#wait(TICK_MS);
  }

  stop(): void {
    this.#isStopped = true;
    this.#clock.running.planTick(Number.POSITIVE_INFINITY);
    this.#timer?.cancel();
  }

  /** Records an activity that later ticks may have to continue. */
  noteActivity(): void {
    this.#isActive = true;
    if (!this.#isResting) return;
    this.#isResting = false;
    if (this.#dueMs - this.#clock.monotonicMs() <= TICK_MS) return;
    this.#timer?.cancel();
    this.#wait(TICK_MS);
  }

  /** Records that an activity may have ended. An idle node then need not wake for it. */
  noteResponse(): void {
    if (!this.#isResting) return;
    const nowMs = this.#clock.monotonicMs();
    const dueMs = Math.min(this.#node.nextDueMs(true), nowMs + REST_MS);
    if (dueMs <= this.#dueMs) return;
    this.#timer?.cancel();
    this.#wait(dueMs - nowMs);
  }

  #wait(delayMs: number): void {
    this.#dueMs = this.#clock.monotonicMs() + delayMs;
    this.#node.planTick(this.#dueMs);
    // A shared clock jumps when a test advances it, which is no stall.
    if (this.#clock.isSharedByCluster !== true) this.#clock.running.planTick(this.#dueMs);
    this.#timer = this.#clock.setTimer(delayMs, this.#tick);
  }

  readonly #tick = (): void => {
    const node = this.#node;
    const nowMs = this.#clock.monotonicMs();
    if (this.#isActive) this.#activeUntilMs = nowMs + this.#activeForMs;
    this.#isActive = false;
    const wasResting = this.#isResting;
    this.#isResting = false;
    node.tick(Math.max(0, nowMs - this.#dueMs), wasResting);
    if (this.#isStopped) return;
    // An activity during this tick counts for the next ones.
    this.#isResting = nowMs >= this.#activeUntilMs && !this.#isActive && node.isAtRest();
    const dueInMs = node.nextDueMs(this.#isResting) - nowMs;
    this.#wait(dueInMs > 0 ? Math.min(dueInMs, this.#isResting ? REST_MS : TICK_MS) : TICK_MS);
  };
}
