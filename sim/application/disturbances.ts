/**
 * Records what has held up the instances of one application: their own faults, and calls that were slow or have failed. A promise
 * of progress is checked only for a time without these, so a wait that remains is the client's own.
 */

/** A call that takes longer than this, besides the time for which it asks to wait, is slow. */
export const SLOW_CALL_MS = 150;

interface Disturbance {
  readonly instance: object;
  /** For a call, the time from which its reply is due. It is minus infinity for a fault, and for a call that has failed. */
  readonly fromMs: number;
  /** Infinity while a call is open. */
  untilMs: number;
}

export class Disturbances {
  readonly #clock: { readonly nowMs: number };
  readonly #all = new Set<Disturbance>();

  constructor(clock: { readonly nowMs: number }) {
    this.#clock = clock;
  }

  get hasOpenCalls(): boolean {
    return [...this.#all].some(({ untilMs }) => untilMs === Number.POSITIVE_INFINITY);
  }

  recordFault(instance: object, lastingMs = 0): void {
    this.#all.add({ instance, fromMs: Number.NEGATIVE_INFINITY, untilMs: this.#clock.nowMs + lastingMs });
  }

  /** Returns the function that ends the call. */
  beginCall(instance: object, waitMs: number): () => void {
    const call = { instance, fromMs: this.#clock.nowMs + waitMs, untilMs: Number.POSITIVE_INFINITY };
    this.#all.add(call);
    return () => {
      call.untilMs = this.#clock.nowMs;
      if (call.untilMs - call.fromMs <= SLOW_CALL_MS) this.#all.delete(call);
    };
  }

  /** Without an instance, all count, also those that are dead. */
  hasAny(sinceMs: number, instance?: object, slowCallMs = SLOW_CALL_MS): boolean {
    const { nowMs } = this.#clock;
    for (const { instance: disturbed, fromMs, untilMs } of this.#all)
      if (untilMs >= sinceMs && Math.min(nowMs, untilMs) - fromMs > slowCallMs)
        if (instance === undefined || instance === disturbed) return true;
    return false;
  }
}
