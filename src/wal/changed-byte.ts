/**
 * Recovers a record in which a single byte has changed, which is the most common damage on disks. The checksum shows which byte
 * it was: in a short record, every change of one byte changes CRC-32 in a different way.
 *
 * When several bytes have changed, the checksum may still seem to point to one of them. That is unlikely enough for the result to
 * be trusted to identify the record. It is never trusted for data: no content is read from here.
 */
import { isUnconfirmed } from '../protocol/unconfirmed-entry.js';
import {
  checksum,
  ENTRY_OVERHEAD_BYTES,
  RECORD_HEADER_BYTES,
  RECORD_PREFIX_BYTES,
  RecordKind,
  readU64,
} from './format.js';

/** In longer records different changes have the same effect on the checksum too often, so only a change in the header is trusted. */
const MAX_RECORD_BYTES = 4096;
const POLYNOMIAL = 0xedb88320;

/** The effect of a byte on a checksum that ends with it. */
const ADDED = Uint32Array.from({ length: 256 }, (_, byte) => {
  let remainder = byte;
  for (let bit = 0; bit < 8; bit++) remainder = (remainder >>> 1) ^ (remainder & 1 ? POLYNOMIAL : 0);
  return remainder;
});
/** Maps the highest byte of each value in `ADDED` to the one input byte that produces that value. */
const BYTE_OF = new Uint8Array(256);
for (const [byte, added] of ADDED.entries()) BYTE_OF[added >>> 24] = byte;

export interface ChangedRecord {
  /** The position just past the record. */
  readonly end: number;
  readonly group: number;
  /** Undefined if the record was a hard state (term and vote). */
  readonly entry: ChangedEntry | undefined;
}

export interface ChangedEntry {
  readonly index: number;
  readonly term: number;
  /** Whether the payload is the placeholder for an unconfirmed entry (`unconfirmed-entry.ts`). */
  readonly isUnconfirmed: boolean;
}

/**
 * Identifies a record with one corrupted byte. Returns undefined if more than one byte has changed, or if the record was neither
 * an entry nor a vote.
 */
export function identifyCorruptedRecord(
  bytes: Buffer,
  start: number,
  limit: number,
): ChangedRecord | undefined {
  if (start + RECORD_HEADER_BYTES > limit) return undefined;
  const length = bytes.readUInt32LE(start);
  const from = start + RECORD_PREFIX_BYTES;
  if (length < RECORD_HEADER_BYTES - RECORD_PREFIX_BYTES || length > limit - from) return undefined;
  const end = from + length;
  const difference = (bytes.readUInt32LE(start + 4) ^ checksum(bytes, from, end)) >>> 0;
  const record = Buffer.from(bytes.subarray(from, end));
  const trustedBytes = length <= MAX_RECORD_BYTES ? length : ENTRY_OVERHEAD_BYTES - RECORD_PREFIX_BYTES;
  if (!isOneByte(difference) && !changeBack(record, difference, trustedBytes)) return undefined;
  const group = record.readUInt32LE(0);
  const kind = record[4];
  if (kind === RecordKind.hardState) return { end, group, entry: undefined };
  if (kind !== RecordKind.entry || length < 21) return undefined;
  const entry = {
    index: readU64(record, 5),
    term: readU64(record, 13),
    isUnconfirmed: isUnconfirmed(record.subarray(ENTRY_OVERHEAD_BYTES - RECORD_PREFIX_BYTES)),
  };
  return { end, group, entry };
}

/** Returns whether only one byte of the stored checksum has changed. */
function isOneByte(difference: number): boolean {
  return [0xff, 0xff00, 0xff0000, 0xff000000].some((mask) => (difference & ~mask) === 0);
}

/**
 * Traces the checksum back from the end to the byte that explains this difference, and corrects it. Returns false if no single
 * byte explains it, or if one beyond the first `trustedBytes` does.
 */
function changeBack(record: Buffer, difference: number, trustedBytes: number): boolean {
  let rest = difference;
  for (let at = record.length - 1; at >= 0; at--) {
    const byte = BYTE_OF[rest >>> 24]!;
    const added = ADDED[byte]!;
    if (rest === added) {
      if (at >= trustedBytes) return false;
      record[at] = record[at]! ^ byte;
      return true;
    }
    rest = (((rest ^ added) << 8) | byte) >>> 0;
  }
  return false;
}
