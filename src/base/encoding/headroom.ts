/**
 * Large buffers with headroom before and after their content. Touching fresh memory costs about forty times as much as copying
 * within memory in use, so a large value stays where it arrived, and headers and trailers are written into the headroom.
 *
 * Invariant: the headroom is used only once, because its content may then be in flight to disks and peers.
 */

/** Headroom as a fraction of the content's size. A group's batch of small commands fits in front of a value of the maximum size. */
const HEADROOM_FRACTION = 1 / 16;
const MIN_HEADROOM_BYTES = 256;

const offered = new WeakSet<ArrayBufferLike>();

/** Allocates a buffer of this size with headroom on both sides. The headroom takes no memory until it is written to. */
export function allocateWithHeadroom(sizeBytes: number): Buffer {
  const headroomBytes = Math.max(MIN_HEADROOM_BYTES, Math.floor(sizeBytes * HEADROOM_FRACTION));
  const whole = Buffer.allocUnsafeSlow(headroomBytes + sizeBytes + MIN_HEADROOM_BYTES);
  return whole.subarray(headroomBytes, headroomBytes + sizeBytes);
}

/** Allows `wrapInPlace` to overwrite everything around `bytes` in their buffer: nothing else there is read any more. */
export function offerHeadroom(bytes: Buffer): void {
  offered.add(bytes.buffer);
}

/**
 * Writes `before` and `after` around `bytes` in place and returns all three as one buffer. Returns undefined if the headroom is
 * too small, was not offered, or was already used.
 */
export function wrapInPlace(bytes: Buffer, before: Uint8Array, after: Uint8Array): Buffer | undefined {
  const start = bytes.byteOffset - before.length;
  const lengthBytes = before.length + bytes.length + after.length;
  if (start < 0 || start + lengthBytes > bytes.buffer.byteLength || !offered.delete(bytes.buffer))
    return undefined;
  const whole = Buffer.from(bytes.buffer, start, lengthBytes);
  whole.set(before);
  whole.set(after, before.length + bytes.length);
  return whole;
}
