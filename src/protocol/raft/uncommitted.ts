/** Payload that a leader has accepted in its term and not committed yet: the basis of backpressure. */
import { NumberQueue } from './number-queue.js';

export class UncommittedBytes {
  readonly #sizes = new NumberQueue();
  #totalBytes = 0;

  get totalBytes(): number {
    return this.#totalBytes;
  }

  /** Returns whether a proposal fits within the limit. A single proposal is always accepted, however large. */
  admits(sizeBytes: number, maxBytes: number): boolean {
    return this.#totalBytes === 0 || this.#totalBytes + sizeBytes <= maxBytes;
  }

  add(sizeBytes: number): void {
    this.#sizes.push(sizeBytes);
    this.#totalBytes += sizeBytes;
  }

  /** The oldest `count` proposals have been committed. */
  committed(count: number): void {
    for (let i = 0; i < count; i++) this.#totalBytes -= this.#sizes.shift() ?? 0;
  }

  reset(): void {
    this.#sizes.clear();
    this.#totalBytes = 0;
  }
}
