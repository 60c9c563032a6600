/** Memory for short bytes that are used at once. Creating a `Buffer` costs more than filling it, so the view of each size is kept. */

const MAX_SCRATCH_BYTES = 512;

export class ScratchBuffer {
  readonly #bytes = Buffer.allocUnsafeSlow(MAX_SCRATCH_BYTES);
  readonly #views = new Array<Buffer | undefined>(MAX_SCRATCH_BYTES + 1).fill(undefined);

  /** Returns a buffer of this size, which the next call may overwrite. */
  take(sizeBytes: number): Buffer {
    if (sizeBytes > MAX_SCRATCH_BYTES) return Buffer.allocUnsafe(sizeBytes);
    this.#views[sizeBytes] ??= this.#bytes.subarray(0, sizeBytes);
    return this.#views[sizeBytes];
  }
}
