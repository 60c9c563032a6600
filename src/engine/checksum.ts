/**
 * Checksums of stored records, and the contribution of a record to its slot's digest.
 *
 * - The checksum is CRC-32 (IEEE) over key and then value. It is computed once, when the record enters an engine, and travels
 *   with the record to the disk, so that a bit flipped anywhere on the way is noticed.
 * - The digest of a slot is the sum, modulo 2^32, of its records' `recordDigest`: independent of order, and undone by subtraction
 *   when a record is removed. It depends only on key, value, version and expiry.
 *
 * Invariant: both are part of the disk format and are compared between replicas; neither may ever change.
 */
import { crc32 } from 'node:zlib';
import { mix32 } from '../base/slots.js';

/** Below this size a loop is faster than a call into native code. */
const NATIVE_FROM_BYTES = 160;

/** Eight tables of 256 entries. Table n has the effect of a byte that n zero bytes follow. */
const TABLES = new Int32Array(8 * 256);
for (let byte = 0; byte < 256; byte++) {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0xedb88320 : crc >>> 1;
  TABLES[byte] = crc;
}
for (let at = 256; at < TABLES.length; at++) {
  const previous = TABLES[at - 256]!;
  TABLES[at] = (previous >>> 8) ^ TABLES[previous & 0xff]!;
}

/** CRC-32 of `bytes`, continuing from `seed` (the checksum of the bytes before). Eight bytes a step (slicing by eight). */
export function computeCrc32(bytes: Uint8Array, seed = 0): number {
  const length = bytes.length;
  if (length >= NATIVE_FROM_BYTES) return crc32(bytes, seed);
  const tables = TABLES;
  let crc = ~seed;
  const blocks = length & ~7;
  let i = 0;
  for (; i < blocks; i += 8)
    crc =
      tables[bytes[i + 7]!]! ^
      tables[0x100 + bytes[i + 6]!]! ^
      tables[0x200 + bytes[i + 5]!]! ^
      tables[0x300 + bytes[i + 4]!]! ^
      tables[0x400 + (bytes[i + 3]! ^ (crc >>> 24))]! ^
      tables[0x500 + (bytes[i + 2]! ^ ((crc >>> 16) & 0xff))]! ^
      tables[0x600 + (bytes[i + 1]! ^ ((crc >>> 8) & 0xff))]! ^
      tables[0x700 + (bytes[i]! ^ (crc & 0xff))]!;
  for (; i < length; i++) crc = (crc >>> 8) ^ tables[(crc ^ bytes[i]!) & 0xff]!;
  return ~crc >>> 0;
}

/** The checksum of a record: over its key, then its value. */
export function recordChecksum(key: Uint8Array, value: Uint8Array): number {
  return computeCrc32(value, computeCrc32(key));
}

const HIGH_WORD = 2 ** -32;

/** The contribution of a record to the digest of its slot. The key's length marks where the key ends in the checksum's input. */
export function recordDigest(
  checksum: number,
  keyBytes: number,
  version: number,
  expiresAtMs: number,
): number {
  let hash = mix32(checksum ^ Math.imul(keyBytes + 1, 0x9e3779b1));
  hash = mix32(hash ^ (version >>> 0));
  hash = mix32((hash + Math.floor(version * HIGH_WORD)) | 0);
  hash = mix32(hash ^ (expiresAtMs >>> 0));
  return mix32((hash + Math.floor(expiresAtMs * HIGH_WORD)) | 0);
}
