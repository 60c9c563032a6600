/**
 * The format of records and notes in disk engines.
 *
 * Key: the key hash (6 bytes, big-endian, so that the order of bytes is key hash order), then the key's bytes. LMDB bounds keys,
 * so a key longer than 1900 bytes is stored as its first 1900 bytes and its SHA-256; the whole key is in the value.
 *
 * Value (little-endian):
 *
 *     0       1          5        9            15 or 17      ..                ..
 *     +-------+----------+--------+------------+-------------+-----------------+------------------+-------+
 *     | flags | checksum | digest | version    | expiresAt   | long key bytes  | long key or none | value |
 *     | u8    | u32      | u32    | u48 or u64 | u64 or none | u24 or none     |                  |       |
 *     +-------+----------+--------+------------+-------------+-----------------+------------------+-------+
 *
 * Flags: 2 always, 16 = version of 64 bits, 32 = expires, 64 = long key. Earlier versions wrote a 1 there, and then all fields in
 * full.
 *
 * `checksum` is the CRC-32 of key and value, `digest` the record's contribution to its slot's digest. The digest is computed from
 * checksum, key length, version and expiry, and so protects the header: a summary need not read the value.
 *
 * A note is its CRC-32 (u32) and its bytes.
 */
import { createHash } from 'node:crypto';
import type { ScratchBuffer } from '../../base/encoding/scratch-buffer.js';
import { copyBytes } from '../../base/encoding/short-bytes.js';
import { QuoinError } from '../../base/errors.js';
import { isElementsBucket, type KeyMapping, SPREAD } from '../../base/key-mapping.js';
import { computeCrc32, recordChecksum, recordDigest } from '../checksum.js';
import { isTruncatedKey, KEY_LENGTH_END } from '../legacy/truncated-keys.js';
import type { EngineRecord } from '../record.js';
import { formatKey, formatWholeKey, RecordDamaged } from '../repair/damage.js';
import type { DiskWrite, RecordSummary } from '../types.js';
import { parseBucketId } from './table-names.js';

const KEY_HASH_BYTES = 6;
const MAX_PLAIN_KEY_BYTES = 1900;
const FORMAT = 2;
const LONG_VERSION = 16;
const EXPIRES = 32;
const LONG_KEY = 64;
/** The first byte of records of earlier versions, which have all fields. */
const LEGACY_FORMAT = 1;
const VERSION_AT = 9;
const TWO_TO_48 = 2 ** 48;
const MIN_HEADER_BYTES = 15;
/** Size of a record header with all fields. */
export const MAX_RECORD_HEADER_BYTES = 28;
const NOTE_HEADER_BYTES = 4;

/** The first LMDB key of a key hash: no key sorts before it. */
export function encodeKeyHash(keyHash: number): Buffer {
  const bytes = Buffer.allocUnsafe(KEY_HASH_BYTES);
  bytes.writeUIntBE(keyHash, 0, KEY_HASH_BYTES);
  return bytes;
}

/** The methods of `Buffer` validate their arguments, which costs more than the bytes do. */
function writeKeyHash(bytes: Buffer, keyHash: number): void {
  const high = keyHash / 2 ** 32;
  bytes[0] = high >>> 8;
  bytes[1] = high;
  bytes[2] = keyHash >>> 24;
  bytes[3] = keyHash >>> 16;
  bytes[4] = keyHash >>> 8;
  bytes[5] = keyHash;
}

export function diskKey(keyHash: number, key: Uint8Array, scratch?: ScratchBuffer): Buffer {
  if (key.length > MAX_PLAIN_KEY_BYTES) {
    const prefix = key.subarray(0, MAX_PLAIN_KEY_BYTES);
    return Buffer.concat([encodeKeyHash(keyHash), prefix, createHash('sha256').update(key).digest()]);
  }
  const sizeBytes = KEY_HASH_BYTES + key.length;
  const bytes = scratch?.take(sizeBytes) ?? Buffer.allocUnsafe(sizeBytes);
  writeKeyHash(bytes, keyHash);
  copyBytes(key, 0, key.length, bytes, KEY_HASH_BYTES);
  return bytes;
}

export function decodeKeyHash(bytes: Buffer): number {
  return bytes.readUIntBE(0, KEY_HASH_BYTES);
}

/** Encodes a record into `scratch` if that is given, otherwise into a new buffer. */
export function encodeRecord(write: DiskWrite, value: Buffer, scratch?: ScratchBuffer): Buffer {
  const { key, version, expiresAtMs } = write;
  const checksum = write.checksum ?? recordChecksum(key, value);
  const longKeyBytes = key.length > MAX_PLAIN_KEY_BYTES ? key.length : 0;
  const flags =
    (version < TWO_TO_48 ? 0 : LONG_VERSION) +
    (expiresAtMs > 0 ? EXPIRES : 0) +
    (longKeyBytes > 0 ? LONG_KEY : 0);
  const sizeBytes = computeHeaderBytes(flags) + longKeyBytes + value.length;
  const bytes = scratch?.take(sizeBytes) ?? Buffer.allocUnsafe(sizeBytes);
  bytes[0] = FORMAT + flags;
  bytes.writeUInt32LE(checksum, 1);
  bytes.writeUInt32LE(recordDigest(checksum, key.length, version, expiresAtMs), 5);
  bytes.writeUInt32LE(version >>> 0, VERSION_AT);
  let at = VERSION_AT + 4;
  if ((flags & LONG_VERSION) === 0) at = bytes.writeUInt16LE(Math.floor(version / 2 ** 32), at);
  else at = bytes.writeUInt32LE(Math.floor(version / 2 ** 32), at);
  if (expiresAtMs > 0) {
    writeInteger(bytes, expiresAtMs, at);
    at += 8;
  }
  if (longKeyBytes > 0) {
    at = bytes.writeUIntLE(longKeyBytes, at, 3);
    bytes.set(key, at);
    at += longKeyBytes;
  }
  bytes.set(value, at);
  return bytes;
}

function computeHeaderBytes(flags: number): number {
  return (
    MIN_HEADER_BYTES +
    ((flags & LONG_VERSION) === 0 ? 0 : 2) +
    ((flags & EXPIRES) === 0 ? 0 : 8) +
    ((flags & LONG_KEY) === 0 ? 0 : 3)
  );
}

export interface DecodedRecord {
  readonly key: Buffer;
  readonly record: EngineRecord;
  /** The key hash and the checksum are those of a longer key (`engine/legacy/truncated-keys.ts`). */
  readonly isTruncated?: true;
}

/** Names the key of a record for `quoin verify`. The key of an element is internal, and would mean nothing to an operator. */
export function describeStoredKey(table: string, key: Buffer): string {
  return isElementsBucket(parseBucketId(table) ?? 0)
    ? 'a part of a collection or large string'
    : `key ${formatWholeKey(key)}`;
}

/** Creates the error for a damaged record. `version` is known only if the header is intact. */
function damaged(
  table: string,
  storedKey: Buffer,
  what: string,
  version = 0,
  longKey?: Buffer,
): RecordDamaged {
  // The stored key may be in a scratch buffer.
  const key = longKey ?? Buffer.from(storedKey.subarray(KEY_HASH_BYTES));
  return new RecordDamaged(`the value of key ${formatKey(key)} in table ${table} ${what}`, {
    keyHash: decodeKeyHash(storedKey),
    key,
    version,
  });
}

/**
 * Returns whether the key of a record that fails its checksum is intact, by checking it against its key hash. Returns false for a
 * long key of which only the prefix is known. `keyMapping` maps the table's keys to their key hashes.
 */
export function isKeyIntact(
  { keyHash, key }: Pick<RecordDamaged, 'keyHash' | 'key'>,
  keyMapping: KeyMapping = SPREAD,
): boolean {
  return keyMapping.computeKeyHash(key) === keyHash;
}

/** Decodes and verifies a record. The result takes ownership of `bytes`: its value is a view of them. */
export function decodeRecord(table: string, storedKey: Buffer, bytes: Buffer): DecodedRecord {
  const { version, expiresAtMs, headerBytes, longKeyBytes } = decodeHeader(
    table,
    storedKey,
    bytes,
    bytes.length,
  );
  const key = extractKey(storedKey, bytes, headerBytes, longKeyBytes);
  const value = bytes.subarray(headerBytes + longKeyBytes);
  const record = { value, version, expiresAtMs };
  if (recordChecksum(key, value) === bytes.readUInt32LE(1)) return { key, record };
  if (isTruncatedRecord(table, storedKey, key)) return { key, record, isTruncated: true };
  throw damaged(table, storedKey, 'fails its checksum', version, recoverLongKey(storedKey, key));
}

/** Like `decodeRecord`, but copies the value to `scratch`. Returns undefined for a long key or damage, which need `decodeRecord`. */
export function decodePlainRecord(
  storedKey: Buffer,
  key: Buffer,
  bytes: Uint8Array,
  scratch: ScratchBuffer,
): EngineRecord | undefined {
  const header = readRecordHeader(storedKey, bytes, bytes.length);
  if (typeof header === 'string' || header.longKeyBytes > 0) return undefined;
  const value = scratch.copy(bytes, header.headerBytes, bytes.length);
  if (recordChecksum(key, value) !== readStoredChecksum(bytes)) return undefined;
  return { value, version: header.version, expiresAtMs: header.expiresAtMs };
}

export function readStoredChecksum(bytes: Uint8Array): number {
  return readU32(bytes, 1);
}

/** Returns the long key of a damaged record, if the SHA-256 in the database key confirms it. `copy` comes from the record. */
function recoverLongKey(storedKey: Buffer, copy: Buffer): Buffer | undefined {
  if (copy.length <= MAX_PLAIN_KEY_BYTES) return undefined;
  const prefix = storedKey.subarray(KEY_HASH_BYTES, KEY_HASH_BYTES + MAX_PLAIN_KEY_BYTES);
  const key = Buffer.concat([prefix, copy.subarray(MAX_PLAIN_KEY_BYTES)]);
  return diskKey(decodeKeyHash(storedKey), key).equals(storedKey) ? key : undefined;
}

/** Returns whether a record fails its checksum only because an earlier version has truncated its key. */
function isTruncatedRecord(table: string, storedKey: Buffer, key: Buffer): boolean {
  const bucketId = parseBucketId(table);
  const keyHash = decodeKeyHash(storedKey);
  if (bucketId === undefined || !isTruncatedKey(bucketId, keyHash, key)) return false;
  // The hash in the database key proves that the disk has not changed the key.
  return diskKey(keyHash, key).equals(storedKey);
}

function extractKey(storedKey: Buffer, bytes: Buffer, headerBytes: number, longKeyBytes: number): Buffer {
  return longKeyBytes === 0
    ? storedKey.subarray(KEY_HASH_BYTES)
    : bytes.subarray(headerBytes, headerBytes + longKeyBytes);
}

/** Returns whether the key hash matches the key. This is assumed for a long key, which is not stored in full. */
export function isStoredKeyIntact(storedKey: Buffer, keyMapping: KeyMapping): boolean {
  if (storedKey.length > KEY_HASH_BYTES + MAX_PLAIN_KEY_BYTES) return true;
  if (storedKey.length < KEY_HASH_BYTES) return false;
  return keyMapping.computeKeyHash(storedKey, KEY_HASH_BYTES) === decodeKeyHash(storedKey);
}

/**
 * Decodes and verifies the summary in a record's header. `sizeBytes` is the size of the whole stored value, of which `bytes` may
 * be only a prefix.
 */
export function decodeSummary(
  table: string,
  storedKey: Buffer,
  bytes: Buffer,
  sizeBytes: number,
): RecordSummary {
  return toSummary(storedKey, bytes, sizeBytes, decodeHeader(table, storedKey, bytes, sizeBytes));
}

function toSummary(
  storedKey: Buffer,
  bytes: Buffer,
  sizeBytes: number,
  { version, expiresAtMs, headerBytes, longKeyBytes }: RecordHeader,
): RecordSummary {
  const plainKeyBytes = longKeyBytes > 0 ? 0 : storedKey.length - KEY_HASH_BYTES;
  const dataBytes = plainKeyBytes + sizeBytes - headerBytes;
  return { digest: bytes.readUInt32LE(5), dataBytes, version, expiresAtMs, checksum: bytes.readUInt32LE(1) };
}

/** Greatest number of bytes before the value in a stored record. */
export function getMaxLeadingBytes(storedKey: Buffer): number {
  return storedKey.length > KEY_HASH_BYTES + MAX_PLAIN_KEY_BYTES
    ? MAX_RECORD_HEADER_BYTES + KEY_LENGTH_END
    : MAX_RECORD_HEADER_BYTES;
}

/** Key and summary of a stored record of `sizeBytes`. `bytes` may end where its value begins. */
export function decodeKeyAndSummary(
  table: string,
  storedKey: Buffer,
  bytes: Buffer,
  sizeBytes = bytes.length,
): { readonly key: Buffer; readonly summary: RecordSummary } {
  const header = decodeHeader(table, storedKey, bytes, sizeBytes);
  const found = extractKey(storedKey, bytes, header.headerBytes, header.longKeyBytes);
  // A lookup cannot verify a changed long key later, because it would search for another SHA-256.
  const key = header.longKeyBytes === 0 ? found : recoverLongKey(storedKey, found);
  if (key === undefined) throw damaged(table, storedKey, 'fails the checksum of its key', header.version);
  return { key, summary: toSummary(storedKey, bytes, sizeBytes, header) };
}

interface RecordHeader {
  readonly version: number;
  readonly expiresAtMs: number;
  readonly headerBytes: number;
  /** Length of the long key, or 0 if the key is not a long one. */
  readonly longKeyBytes: number;
}

/** Decodes and verifies the record header. */
function decodeHeader(table: string, storedKey: Buffer, bytes: Buffer, sizeBytes: number): RecordHeader {
  const header = readRecordHeader(storedKey, bytes, sizeBytes);
  if (typeof header !== 'string') return header;
  const found = sizeBytes === bytes.length ? recoverHeader(storedKey, bytes) : undefined;
  throw damaged(table, storedKey, header, found?.version, found && recoverLongKey(storedKey, found.key));
}

/**
 * Recovers version and key of a record whose header has one corrupted byte, because another replica may have the same record. The two
 * checksums together identify the byte. Returns undefined if more than one byte is corrupted.
 */
function recoverHeader(storedKey: Buffer, bytes: Buffer): { version: number; key: Buffer } | undefined {
  const tried = Buffer.from(bytes);
  for (let at = 0; at < Math.min(MAX_RECORD_HEADER_BYTES, bytes.length); at++) {
    for (let change = 1; change < 256; change++) {
      tried[at] = bytes[at]! ^ change;
      const header = readRecordHeader(storedKey, tried, tried.length);
      if (typeof header === 'string') continue;
      const { version, headerBytes, longKeyBytes } = header;
      const key = extractKey(storedKey, tried, headerBytes, longKeyBytes);
      const value = tried.subarray(headerBytes + longKeyBytes);
      if (recordChecksum(key, value) === tried.readUInt32LE(1)) return { version, key };
    }
    tried[at] = bytes[at]!;
  }
  return undefined;
}

/** Returns the record header, or a message that says what is wrong with it. */
function readRecordHeader(storedKey: Buffer, bytes: Uint8Array, sizeBytes: number): RecordHeader | string {
  if (sizeBytes < MIN_HEADER_BYTES) return 'is cut short';
  const isLegacy = bytes[0] === LEGACY_FORMAT;
  const flags = isLegacy ? LONG_VERSION + EXPIRES + LONG_KEY : bytes[0]! - FORMAT;
  if ((flags & ~(LONG_VERSION + EXPIRES + LONG_KEY)) !== 0) return 'has an unknown format';
  const headerBytes = computeHeaderBytes(flags);
  if (sizeBytes < headerBytes) return 'is cut short';
  const hasLongVersion = (flags & LONG_VERSION) !== 0;
  const highBits = hasLongVersion ? readU32(bytes, VERSION_AT + 4) : readU16(bytes, VERSION_AT + 4);
  const version = highBits * 2 ** 32 + readU32(bytes, VERSION_AT);
  const expiresAtMs = (flags & EXPIRES) === 0 ? 0 : readInteger(bytes, VERSION_AT + (hasLongVersion ? 8 : 6));
  const longKeyBytes = (flags & LONG_KEY) === 0 ? 0 : readU32(bytes, headerBytes - 4) >>> 8;
  const keyBytes = longKeyBytes > 0 ? longKeyBytes : storedKey.length - KEY_HASH_BYTES;
  const isLong = storedKey.length > KEY_HASH_BYTES + MAX_PLAIN_KEY_BYTES;
  const digest = recordDigest(readStoredChecksum(bytes), keyBytes, version, expiresAtMs);
  if (isLong !== longKeyBytes > 0 || longKeyBytes > sizeBytes - headerBytes || digest !== readU32(bytes, 5))
    return 'fails the checksum of its header';
  return { version, expiresAtMs, headerBytes, longKeyBytes };
}

/** A non-negative safe integer as 64 bits. */
function writeInteger(bytes: Buffer, value: number, at: number): void {
  bytes.writeUInt32LE(value >>> 0, at);
  bytes.writeUInt32LE(Math.floor(value / 2 ** 32), at + 4);
}

function readInteger(bytes: Uint8Array, at: number): number {
  return readU32(bytes, at + 4) * 2 ** 32 + readU32(bytes, at);
}

function readU16(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8);
}

function readU32(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
}

export function encodeNote(bytes: Buffer): Buffer {
  const stored = Buffer.allocUnsafe(NOTE_HEADER_BYTES + bytes.length);
  stored.writeUInt32LE(computeCrc32(bytes), 0);
  stored.set(bytes, NOTE_HEADER_BYTES);
  return stored;
}

export function decodeNote(name: string, stored: Buffer): Buffer {
  if (
    stored.length < NOTE_HEADER_BYTES ||
    computeCrc32(stored.subarray(NOTE_HEADER_BYTES)) !== stored.readUInt32LE(0)
  )
    throw new QuoinError('CHECKPOINT_DAMAGED', `the durable note ${JSON.stringify(name)} fails its checksum`);
  return stored.subarray(NOTE_HEADER_BYTES);
}
