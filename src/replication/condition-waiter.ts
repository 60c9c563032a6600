/** Waits for conditions, which are checked in every tick, with a deadline for which a stall of the node does not count. */
import type { Clock } from '../env/env.js';

interface Waiter {
  readonly condition: () => boolean;
  readonly deadlineMs: number;
  readonly resolve: (held: boolean) => void;
}

export class ConditionWaiter {
  readonly #clock: Clock;
  readonly #onWaiting: () => void;
  #waiters: Waiter[] = [];
  #isStopped = false;

  /** `onWaiting` is called when a caller begins to wait. */
  constructor(clock: Clock, onWaiting: () => void = () => {}) {
    this.#clock = clock;
    this.#onWaiting = onWaiting;
  }

  get isEmpty(): boolean {
    return this.#waiters.length === 0;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Resolves to true when the condition holds, and to false when the timeout expires or the node stops first. */
  until(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    if (condition()) return Promise.resolve(true);
    const deadlineMs = this.#clock.running.monotonicMs() + timeoutMs;
    this.#onWaiting();
    return new Promise((resolve) => {
      this.#waiters.push({ condition, deadlineMs, resolve });
    });
  }

  tick(): void {
    if (this.#waiters.length === 0) return;
    const nowMs = this.#clock.running.monotonicMs();
    this.#waiters = this.#waiters.filter(({ condition, deadlineMs, resolve }) => {
      const held = condition();
      if (!held && nowMs < deadlineMs) return true;
      resolve(held);
      return false;
    });
  }

  /** Ends all waits, because the conditions can no longer change. */
  stop(): void {
    this.#isStopped = true;
    for (const { condition, resolve } of this.#waiters) resolve(condition());
    this.#waiters = [];
  }
}
