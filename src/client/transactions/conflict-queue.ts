/**
 * Lets the conflicting transactions of one process run one after another. Without it, n transactions on one key take about n²/2
 * runs. The queue only saves work: correctness rests on the versions that the commit checks.
 *
 * Invariant: a reservation joins the queues of all its keys at once and waits only for earlier ones, so there is no deadlock.
 */
import { LIMITS } from '../../base/limits.js';
import type { StartTimer } from '../timers.js';

export interface KeyReservation {
  /** Resolves when all earlier reservations of the keys have ended. */
  readonly granted: Promise<unknown>;
  /** Resolves at the end of this reservation, to whether there is an outage. */
  readonly ended: Promise<boolean>;
  /** With `isOutage`, all that wait for these keys start at once, so that they do not time out one after another. */
  release(isOutage?: boolean): void;
}

const GRANTED = Promise.resolve();

/** Nearly every commit takes this path, which needs only one promise. */
function startUncontended(startTimer: StartTimer, onEnd: () => void): KeyReservation {
  let end: ((isOutage: boolean) => void) | undefined;
  const ended = new Promise<boolean>((resolve) => {
    end = resolve;
  });
  const release = (isOutage = false): void => {
    if (end === undefined) return;
    end(isOutage);
    end = undefined;
    cancelTimer();
    onEnd();
  };
  const cancelTimer = startTimer(LIMITS.maxReservationMs, release);
  return { granted: GRANTED, ended, release };
}

/** `earlier` are the ends of the reservations that this one waits for. */
export function startReservation(
  earlier: readonly Promise<boolean>[],
  startTimer: StartTimer,
  onEnd: () => void,
): KeyReservation {
  if (earlier.length === 0) return startUncontended(startTimer, onEnd);
  const granted = Promise.all(new Set(earlier));
  let release: KeyReservation['release'] = () => {};
  const released = new Promise<boolean>((resolve) => {
    release = (isOutage = false) => resolve(isOutage);
  });
  const ended = granted.then(async (outages) => {
    const cancelTimer = startTimer(LIMITS.maxReservationMs, release);
    const isOutage = outages.includes(true) || (await released);
    cancelTimer();
    onEnd();
    return isOutage;
  });
  return { granted, ended, release };
}

export class ConflictQueue {
  /** The end of each key's latest reservation. It resolves to whether there is an outage. */
  readonly #tails = new Map<string, Promise<boolean>>();
  readonly #startTimer: StartTimer;

  constructor(startTimer: StartTimer) {
    this.#startTimer = startTimer;
  }

  isReserved(keys: readonly string[]): boolean {
    return keys.some((key) => this.#tails.has(key));
  }

  reserve(keys: readonly string[]): KeyReservation {
    const earlier = keys.map((key) => this.#tails.get(key)).filter((tail) => tail !== undefined);
    const reservation: KeyReservation = startReservation(earlier, this.#startTimer, () => {
      for (const key of keys) if (this.#tails.get(key) === reservation.ended) this.#tails.delete(key);
    });
    for (const key of keys) this.#tails.set(key, reservation.ended);
    return reservation;
  }
}
