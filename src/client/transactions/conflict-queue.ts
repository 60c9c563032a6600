/**
 * Lets the conflicting transactions of one process run one after another. Without it, n transactions on one key take about n²/2
 * runs. The queue only saves work: correctness rests on the versions that the commit checks.
 *
 * Invariant: a reservation joins the queues of all its keys at once and waits only for earlier ones, so there is no deadlock.
 */
import { startRealTimer } from '../timers.js';

/** A reservation ends after this time, because its callback may hang, or wait for another transaction on the same keys. */
const MAX_HOLD_MS = 2000;

export interface KeyReservation {
  /** Resolves when all earlier reservations of the keys have ended. */
  readonly granted: Promise<unknown>;
  /** With `isOutage`, all that wait for these keys start at once, so that they do not time out one after another. */
  release(isOutage?: boolean): void;
}

export class ConflictQueue {
  /** The end of each key's latest reservation. It resolves to whether there is an outage. */
  readonly #tails = new Map<string, Promise<boolean>>();

  isReserved(keys: readonly string[]): boolean {
    return keys.some((key) => this.#tails.has(key));
  }

  reserve(keys: readonly string[]): KeyReservation {
    const granted = Promise.all(keys.flatMap((key) => this.#tails.get(key) ?? []));
    let release: KeyReservation['release'] = () => {};
    const released = new Promise<boolean>((resolve) => {
      release = (isOutage = false) => resolve(isOutage);
    });
    const ended: Promise<boolean> = granted.then(async (outages) => {
      const cancelTimer = startRealTimer(MAX_HOLD_MS, release);
      const isOutage = outages.includes(true) || (await released);
      cancelTimer();
      for (const key of keys) if (this.#tails.get(key) === ended) this.#tails.delete(key);
      return isOutage;
    });
    for (const key of keys) this.#tails.set(key, ended);
    return { granted, release };
  }
}
