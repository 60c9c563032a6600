/** Bytes that wait in order. Short chunks are copied together, because each would keep an object and a larger buffer alive. */

const SLAB_BYTES = 16 * 1024;
const NO_BYTES = Buffer.alloc(0);

export class ByteQueue {
  sizeBytes = 0;
  #chunks: Buffer[] = [];
  /** The bytes from `#start` to `#end` of the slab follow the chunks. */
  #slab = NO_BYTES;
  #start = 0;
  #end = 0;

  /** Appends bytes, which must not change afterwards. */
  push(chunk: Buffer): void {
    this.sizeBytes += chunk.length;
    if (chunk.length >= SLAB_BYTES) {
      this.#seal();
      this.#chunks.push(chunk);
      return;
    }
    const copiedBytes = chunk.copy(this.#slab, this.#end);
    this.#end += copiedBytes;
    if (copiedBytes === chunk.length) return;
    this.#seal();
    this.#slab = Buffer.allocUnsafeSlow(SLAB_BYTES);
    this.#start = 0;
    this.#end = chunk.copy(this.#slab, 0, copiedBytes);
  }

  /** Removes the next chunk, or its first `maxBytes`. The result is empty if the queue is. */
  shift(maxBytes = Number.POSITIVE_INFINITY): Buffer {
    if (this.#chunks.length === 0) this.#seal();
    const first = this.#chunks[0] ?? NO_BYTES;
    const isWhole = first.length <= maxBytes;
    if (isWhole) this.#chunks.shift();
    else this.#chunks[0] = first.subarray(maxBytes);
    this.sizeBytes -= Math.min(first.length, maxBytes);
    if (this.sizeBytes === 0) this.clear();
    return isWhole ? first : first.subarray(0, maxBytes);
  }

  clear(): void {
    this.sizeBytes = 0;
    this.#chunks = [];
    this.#slab = NO_BYTES;
    this.#start = 0;
    this.#end = 0;
  }

  #seal(): void {
    if (this.#end > this.#start) this.#chunks.push(this.#slab.subarray(this.#start, this.#end));
    this.#start = this.#end;
  }
}
