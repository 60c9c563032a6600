/**
 * Limits the average rate, in bytes per second, at which a node migrates slots to other groups, so that disks and links stay
 * available for clients.
 */

/** Unused credit accumulates for at most this long. */
const CREDIT_SECONDS = 0.5;

export class MigrationThrottle {
  readonly #bytesPerSecond: number;
  #creditBytes = 0;
  #countedAtMs = Number.NEGATIVE_INFINITY;

  constructor(bytesPerSecond: number) {
    this.#bytesPerSecond = bytesPerSecond;
  }

  /** A slot of any size can start while there is credit. The next slot waits until the average is within the limit again. */
  maySend(nowMs: number): boolean {
    const earned = ((nowMs - this.#countedAtMs) / 1000) * this.#bytesPerSecond;
    this.#creditBytes = Math.min(this.#bytesPerSecond * CREDIT_SECONDS, this.#creditBytes + earned);
    this.#countedAtMs = nowMs;
    return this.#creditBytes > 0;
  }

  noteSent(sizeBytes: number): void {
    this.#creditBytes -= sizeBytes;
  }
}
