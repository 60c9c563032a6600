/** Functions that find records and batches in the bytes of a segment, whole or damaged. */

import {
  BATCH_HEADER_BYTES,
  BATCH_MARKER,
  checksum,
  ENTRY_OVERHEAD_BYTES,
  RECORD_HEADER_BYTES,
  RECORD_PREFIX_BYTES,
  RecordKind,
  readBatchHeader,
  readU64,
  recordEnd,
  SEGMENT_HEADER_BYTES,
} from './format.js';
import { formatLogName } from './log-name.js';

const ZEROS = Buffer.alloc(64 * 1024);
const RECORD_KINDS: readonly number[] = Object.values(RecordKind);
/** A hard state can be shorter than an empty entry. Counting in this unit keeps one from hiding among lost entries. */
const MIN_HARD_STATE_BYTES = RECORD_HEADER_BYTES + 8;

/** Position of the first byte from `start` on that is not zero, or -1. */
export function firstNonZero(bytes: Buffer, start: number): number {
  for (let at = start; at < bytes.length; at += ZEROS.length) {
    const end = Math.min(at + ZEROS.length, bytes.length);
    // Deno checks the offsets of `compare` against the wrong buffer.
    if (bytes.subarray(at, end).equals(ZEROS.subarray(0, end - at))) continue;
    for (let i = at; i < end; i++) if (bytes[i] !== 0) return i;
  }
  return -1;
}

/** End of the batch at `position` when all its records are whole, else -1. */
export function batchEnd(bytes: Buffer, position: number, lengthBytes: number): number {
  const end = position + BATCH_HEADER_BYTES + lengthBytes;
  if (end > bytes.length) return -1;
  for (let at = position + BATCH_HEADER_BYTES; at < end;) {
    at = recordEnd(bytes, at, end);
    if (at === -1) return -1;
  }
  return end;
}

/** Returns whether a whole record begins anywhere in these bytes. Its checksum needs no salt. */
export function hasWholeRecord(bytes: Buffer): boolean {
  for (let at = 0; at + RECORD_HEADER_BYTES <= bytes.length; at++)
    if (RECORD_KINDS.includes(bytes[at + 12]!) && recordEnd(bytes, at, bytes.length) !== -1) return true;
  return false;
}

/** The first batch later than `sequence` at or after `start`. */
export function findLaterBatch(
  bytes: Buffer,
  start: number,
  sequence: number,
  salt: number,
): { readonly at: number; readonly sequence: number } | undefined {
  for (let at = bytes.indexOf(BATCH_MARKER, start); at !== -1; at = bytes.indexOf(BATCH_MARKER, at + 1)) {
    const header = readBatchHeader(bytes, at, salt);
    if (header !== undefined && header.sequence > sequence) return { at, sequence: header.sequence };
  }
  return undefined;
}

/**
 * Recovers the salt of a segment whose header is damaged. It is the stored checksum, the checksum computed over the header, or the
 * salt that the end marker has for this segment, whichever validates a batch.
 */
export function recoverSalt(bytes: Buffer, markedSalt?: number): number | undefined {
  if (bytes.length < SEGMENT_HEADER_BYTES) return undefined;
  return [bytes.readUInt32LE(36), checksum(bytes, 0, 36), markedSalt].find(
    (salt) => salt !== undefined && findLaterBatch(bytes, SEGMENT_HEADER_BYTES, -1, salt) !== undefined,
  );
}

/**
 * Finds where the log continues after a damaged record, by its own length and the lengths of damaged records after it, when that
 * leads to a whole record or exactly to the end. Otherwise everything up to `end` is lost, and as many records as could fit
 * there.
 */
export function skipDamage(
  bytes: Buffer,
  start: number,
  end: number,
): { readonly resumesAt: number; readonly records: number } {
  for (let at = start; at + RECORD_HEADER_BYTES <= end;) {
    const length = bytes.readUInt32LE(at);
    if (length < RECORD_HEADER_BYTES - RECORD_PREFIX_BYTES || length > end - at - RECORD_PREFIX_BYTES) break;
    at += RECORD_PREFIX_BYTES + length;
    if (at !== end && recordEnd(bytes, at, end) === -1) continue;
    // Each damaged record is skipped by itself, because its header may still tell which entry it was.
    const resumesAt = start + RECORD_PREFIX_BYTES + bytes.readUInt32LE(start);
    return {
      resumesAt,
      records: mayHideRecords(bytes, start, resumesAt) ? countFitting(resumesAt - start) : 1,
    };
  }
  return { resumesAt: end, records: countFitting(end - start) };
}

const countFitting = (lengthBytes: number): number =>
  Math.max(1, Math.floor(lengthBytes / MIN_HARD_STATE_BYTES));

/**
 * Returns whether another record seems to end where the damaged one at `start` does. A changed length can lead past whole records
 * to the start of a later one. No checksum is computed, so that no value can make the search quadratic.
 */
function mayHideRecords(bytes: Buffer, start: number, end: number): boolean {
  for (let at = start + RECORD_HEADER_BYTES; at + RECORD_HEADER_BYTES <= end; at++)
    if (at + RECORD_PREFIX_BYTES + bytes.readUInt32LE(at) === end && RECORD_KINDS.includes(bytes[at + 12]!))
      return true;
  return false;
}

/** The entry that a damaged record probably was. */
export function entryAt(
  bytes: Buffer,
  start: number,
  end: number,
): { readonly group: number; readonly index: number } | undefined {
  if (start + ENTRY_OVERHEAD_BYTES > end || bytes[start + 12] !== RecordKind.entry) return undefined;
  // Zeros that reach from the checksum into the group would name group 0.
  if (bytes.readUInt16LE(start + 7) === 0) return undefined;
  return { group: bytes.readUInt32LE(start + 8), index: readU64(bytes, start + RECORD_HEADER_BYTES) };
}

/** Describes a damaged record for people. */
export function describeRecord(bytes: Buffer, start: number, end: number): string {
  if (start + ENTRY_OVERHEAD_BYTES > end) return 'a record';
  const group = bytes.readUInt32LE(start + 8);
  const kind = bytes[start + 12];
  const where = formatLogName(group);
  if (kind === RecordKind.entry) return `entry ${readU64(bytes, start + RECORD_HEADER_BYTES)} of ${where}`;
  return kind === RecordKind.hardState ? `term and vote of ${where}` : `a mark of ${where}`;
}
