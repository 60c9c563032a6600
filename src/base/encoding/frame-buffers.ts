/**
 * A pool of buffers for the chunks of large messages. Each chunk is sent or copied immediately. Allocating a hundred megabytes of
 * new buffers would cost far more than processing them, because of touching fresh memory and garbage collection.
 */
import { LIMITS } from '../limits.js';

/** The size of one chunk plus its headers. */
const BUFFER_BYTES = LIMITS.maxFrameBytes + 1024;
/** Below this size, allocating is cheaper than using the pool. */
const MIN_POOLED_BYTES = 64 * 1024;
const MAX_POOLED_BUFFERS = 16;

const free: Buffer[] = [];
const borrowed = new WeakSet<ArrayBufferLike>();

/** Returns an uninitialized buffer of this size. The caller may keep it instead of returning it to the pool. */
export function borrowFrameBuffer(sizeBytes: number): Buffer {
  if (sizeBytes > BUFFER_BYTES || sizeBytes < MIN_POOLED_BYTES) return Buffer.allocUnsafeSlow(sizeBytes);
  const whole = free.pop() ?? Buffer.allocUnsafeSlow(BUFFER_BYTES);
  borrowed.add(whole.buffer);
  return whole.subarray(0, sizeBytes);
}

/** Puts a frame that is no longer read back into the pool. Does nothing when the frame was not borrowed. */
export function returnFrameBuffer(frame: Uint8Array): void {
  if (borrowed.delete(frame.buffer) && free.length < MAX_POOLED_BUFFERS) free.push(Buffer.from(frame.buffer));
}
