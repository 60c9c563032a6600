/**
 * Admits large entries to the log one at a time. A commit waits until everything before it in the log is written to disk: with a
 * few hundred megabytes in one batch, votes and small writes of all groups would wait for many seconds.
 *
 * Invariant: callers are admitted in the order in which they asked, and need not release anything. If an admitted caller appends
 * nothing, the next one is admitted at once.
 */
import { LIMITS } from '../base/limits.js';
import type { Clock } from '../env/env.js';

export class LargeEntryQueue {
  readonly #clock: Pick<Clock, 'defer'>;
  /** Returns the number of bytes in the log that are waiting to be written to disk. */
  readonly #waitingBytes: () => number;
  #waiting: (() => void)[] = [];
  /** A caller has been admitted, and its entry is not in the log yet. */
  #isTaken = false;

  constructor(clock: Pick<Clock, 'defer'>, waitingBytes: () => number) {
    this.#clock = clock;
    this.#waitingBytes = waitingBytes;
  }

  add(begin: () => void): void {
    this.#waiting.push(begin);
    this.next();
  }

  /** To be called when the disk has written something. */
  next(): void {
    if (this.#isTaken || this.#waiting.length === 0 || this.#waitingBytes() >= LIMITS.maxWaitingLogBytes)
      return;
    this.#isTaken = true;
    this.#clock.defer(() => {
      this.#waiting.shift()?.();
      // By then the caller's loop iteration is over, and its entry is in the log.
      this.#clock.defer(() => {
        this.#isTaken = false;
        this.next();
      });
    });
  }

  /** Drops the waiting callers, because the log accepts no more entries. */
  end(): void {
    this.#waiting = [];
  }
}
