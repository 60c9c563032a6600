/**
 * Merges two copies of a segment, each of which may be damaged: every batch, and every record of it, is taken from the copy in
 * which its checksum is right.
 */
import {
  BATCH_HEADER_BYTES,
  decodeSegmentHeader,
  readBatchHeader,
  recordEnd,
  SEGMENT_HEADER_BYTES,
} from './format.js';
import { findLaterBatch, recoverSalt } from './scan.js';

const readSalt = (bytes: Buffer): number | undefined => decodeSegmentHeader(bytes)?.salt;

export interface MergedSegment {
  readonly bytes: Buffer;
  /** Batches and file headers that are damaged in one copy. After a crash the ends of two copies may differ: that is not damage. */
  readonly damagedRegions: number;
}

/** Returns undefined if the two are not copies of the same segment. */
export function mergeSegments(one: Buffer, other: Buffer): MergedSegment | undefined {
  if (one.equals(other)) return { bytes: one, damagedRegions: 0 };
  const salt = readSalt(one) ?? readSalt(other) ?? recoverSalt(one) ?? recoverSalt(other);
  if (salt === undefined || (readSalt(one) ?? salt) !== (readSalt(other) ?? salt)) return undefined;
  const merged = Buffer.alloc(Math.max(one.length, other.length));
  one.copy(merged);
  const header = readSalt(one) === undefined ? other : one;
  header.copy(merged, 0, 0, SEGMENT_HEADER_BYTES);
  const copies = [one, other].map((bytes) => ({
    bytes,
    tail: bytes.findLastIndex((byte) => byte !== 0) + 1,
  }));
  let damagedRegions = 0;
  const compare = (start: number, end: number): void => {
    for (const { bytes, tail } of copies)
      if (end < tail && bytes.compare(merged, start, end, start, end) !== 0) damagedRegions++;
  };
  compare(0, SEGMENT_HEADER_BYTES);
  let at = SEGMENT_HEADER_BYTES;
  for (;;) {
    const headers = [one, other].map((bytes) => readBatchHeader(bytes, at, salt));
    const found = headers[0] ?? headers[1];
    if (found === undefined) break;
    (headers[0] === undefined ? other : one).copy(merged, at, at, at + BATCH_HEADER_BYTES);
    const end = at + BATCH_HEADER_BYTES + found.lengthBytes;
    if (end > merged.length) break;
    mergeRecords(merged, one, other, at + BATCH_HEADER_BYTES, end);
    compare(at, end);
    at = end;
  }
  // After the last batch, one copy may have the beginning of another. A copy whose disk had failed may have ended earlier, and
  // must not erase the batches behind a damaged header in the other one.
  const hasEnded = at >= copies[0]!.tail && findLaterBatch(other, at, -1, salt) !== undefined;
  merged.fill(0, at);
  (hasEnded || at >= one.length ? other : one).subarray(at).copy(merged, at);
  return { bytes: merged, damagedRegions };
}

function mergeRecords(merged: Buffer, one: Buffer, other: Buffer, start: number, end: number): void {
  for (let at = start; at < end;) {
    const ends = [one, other].map((bytes) => (end <= bytes.length ? recordEnd(bytes, at, end) : -1));
    const next = Math.max(...ends);
    if (next === -1) {
      // The batch is damaged in both copies: the rest is taken as a whole from one of them.
      const rest = [one, other].find((bytes) => end <= bytes.length);
      rest?.copy(merged, at, at, end);
      return;
    }
    (ends[0] === next ? one : other).copy(merged, at, at, next);
    at = next;
  }
}
