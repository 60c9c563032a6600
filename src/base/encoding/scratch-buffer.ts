/** Memory for short bytes that are used at once. Creating a `Buffer` costs more than filling it, so the view of each size is kept. */
import { copyBytes } from './short-bytes.js';
import { SpanCopier } from './span-copier.js';

export const MAX_SCRATCH_BYTES = 512;

export class ScratchBuffer {
  readonly #bytes = Buffer.allocUnsafeSlow(MAX_SCRATCH_BYTES);
  readonly #views = new Array<Buffer | undefined>(MAX_SCRATCH_BYTES + 1).fill(undefined);
  readonly #copier = new SpanCopier(this.#bytes);

  /** Returns a buffer of this size, which the next call may overwrite. */
  take(sizeBytes: number): Buffer {
    if (sizeBytes > MAX_SCRATCH_BYTES) return Buffer.allocUnsafe(sizeBytes);
    this.#views[sizeBytes] ??= this.#bytes.subarray(0, sizeBytes);
    return this.#views[sizeBytes];
  }

  /** Like `take`, filled with the bytes [start, end) of `source`. The last source stays in memory. */
  copy(source: Uint8Array, start: number, end: number): Buffer {
    return this.splice(this.#bytes, 0, source, start, end);
  }

  /** Like `copy`, after the first `keptBytes` of `last`, which is what the previous call has returned. */
  splice(last: Buffer, keptBytes: number, source: Uint8Array, start: number, end: number): Buffer {
    const bytes = this.take(keptBytes + end - start);
    const isShort = bytes.length <= MAX_SCRATCH_BYTES;
    if (!isShort || last.length > MAX_SCRATCH_BYTES) copyBytes(last, 0, keptBytes, bytes, 0);
    if (isShort) this.#copier.copy(source, start, end, keptBytes);
    else copyBytes(source, start, end, bytes, keptBytes);
    return bytes;
  }
}
