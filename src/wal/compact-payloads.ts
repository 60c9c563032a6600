/**
 * Copies payloads out of oversized buffers. Entries from another node are views of the frame in which they came, which may hold
 * much other data, and small ones of this node are views of Node.js's pool. A cache of small entries would keep all of it
 * in memory without counting it.
 *
 * Invariant: the returned entries hold on to little more than twice their payload. Entries that fill most of their buffers, as in
 * a busy group's frames, are not copied.
 */
import type { LogEntry } from '../protocol/log-core.js';

/** Wasting this many bytes is not worth a copy; the buffers of a `ByteWriter` have this much slack too. */
const SPARE_BYTES = 1024;

/** Returns the entries unchanged, or with all their payloads copied into one new buffer. */
export function compactPayloads(entries: readonly LogEntry[]): readonly LogEntry[] {
  let payloadBytes = 0;
  let heldBytes = 0;
  let previous: ArrayBufferLike | undefined;
  for (const { payload } of entries) {
    payloadBytes += payload.length;
    const { buffer } = payload;
    if (buffer === previous) continue;
    previous = buffer;
    heldBytes += buffer.byteLength;
  }
  if (heldBytes <= 2 * payloadBytes + SPARE_BYTES) return entries;
  const own = Buffer.allocUnsafeSlow(payloadBytes);
  let end = 0;
  return entries.map(({ index, term, payload }) => {
    const start = end;
    end += payload.copy(own, start);
    return { index, term, payload: own.subarray(start, end) };
  });
}
