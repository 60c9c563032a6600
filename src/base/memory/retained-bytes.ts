/**
 * Copies of bytes that are kept for long. A small `Buffer.from` is a view of a pool of 8 KiB, and an argument is a view of all
 * that was read with it. Either keeps far more memory alive than its holder counts.
 */

const SLAB_BYTES = 16 * 1024;
const MAX_SLAB_ITEM_BYTES = SLAB_BYTES / 8;
const NO_BYTES = Buffer.alloc(0);

/** Returns a copy that shares its memory with nothing. */
export function copyUnpooled(bytes: Buffer): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}

/** Like `copyUnpooled`, for bytes that never change. They are not copied if they nearly fill their memory. */
export function detachBytes(bytes: Buffer): Buffer {
  return bytes.buffer.byteLength <= bytes.length * 1.125 ? bytes : copyUnpooled(bytes);
}

/** A pool for the items of one queue. They are dropped in the order of their arrival, so none keeps dead neighbours for long. */
export class QueuePool {
  #slab = NO_BYTES;
  #usedBytes = 0;

  /** Like `detachBytes`, without the cost of an allocation for each small item. */
  detach(bytes: Buffer): Buffer {
    if (bytes.length === 0) return NO_BYTES;
    if (bytes.length > MAX_SLAB_ITEM_BYTES) return detachBytes(bytes);
    if (this.#usedBytes + bytes.length > this.#slab.length) {
      this.#slab = Buffer.allocUnsafeSlow(SLAB_BYTES);
      this.#usedBytes = 0;
    }
    const start = this.#usedBytes;
    this.#slab.set(bytes, start);
    this.#usedBytes += bytes.length;
    return this.#slab.subarray(start, this.#usedBytes);
  }
}
