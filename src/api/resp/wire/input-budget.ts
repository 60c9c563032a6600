/**
 * Bounds the memory that incomplete requests use on all connections of a server. Each connection is bounded by the limits on
 * requests, but ten thousand connections could each announce a large value. Arguments below `SMALL_BYTES` are not
 * counted: they are bounded by the number of connections alone.
 */

export const SMALL_BYTES = 64 * 1024;

export class InputBudget {
  readonly #limitBytes: number;
  #usedBytes = 0;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Reserves memory. Returns false if not enough of the budget is left. */
  reserve(sizeBytes: number): boolean {
    if (this.#usedBytes + sizeBytes > this.#limitBytes) return false;
    this.#usedBytes += sizeBytes;
    return true;
  }

  release(sizeBytes: number): void {
    this.#usedBytes -= sizeBytes;
  }
}
