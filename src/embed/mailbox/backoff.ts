/** Exponential backoff that counts opportunities instead of time: each failure doubles the number that are skipped. */

const MAX_SKIPPED = 256;

export class Backoff {
  /** The number of opportunities that the next failure skips. */
  #penalty = 0;
  #toSkip = 0;

  /** Counts an opportunity, and returns whether to use it. */
  mayTry(): boolean {
    if (this.#toSkip === 0) return true;
    this.#toSkip--;
    return false;
  }

  record(hasSucceeded: boolean): void {
    if (hasSucceeded) this.#penalty >>= 1;
    else {
      this.#toSkip = this.#penalty;
      this.#penalty = Math.min(2 * this.#penalty + 1, MAX_SKIPPED);
    }
  }
}
