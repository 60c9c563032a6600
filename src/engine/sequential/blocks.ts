/**
 * The format of the files of memory engines: records in blocks that are written and read sequentially. Later blocks win: a record
 * replaces earlier ones with its key, and a removal or a cleared range undoes them.
 *
 * A block begins at a multiple of 512 bytes (which a disk writes whole or not at all), with a header of 64 bytes (little-endian):
 *
 *     0      magic                       "QMB1"
 *     4      checksum of the header      CRC-32 of the following bytes
 *     8      payload bytes               u32
 *     12     checksum of the payload     CRC-32
 *     16     records                     u32
 *     20     kind                        u32: 1 records, 2 cleared range, 3 unreadable range
 *     24     first and last key hash     2 × u64
 *     40     the same of the block before, and its payload bytes (u32), which show the range of a block whose header is damaged
 *     60     zeros
 *
 * A record: flags (u8), checksum of key and value (u32), digest (u32), key hash (u48), version (u48 or u64), expiry (u64 or none),
 * length of the key and of the value (u8 or u32 each), key, value. The digest protects the fields before the key, as in
 * `record-codec.ts`; for removals and damaged records the flag is added to it by exclusive or.
 */
import { crc32 } from 'node:zlib';
import type { KeyMapping } from '../../base/key-mapping.js';
import { recordChecksum, recordDigest } from '../checksum.js';
import type { DiskWrite, RecordSink } from '../types.js';

export const BLOCK_ALIGNMENT = 512;
export const BLOCK_HEADER_BYTES = 64;
const MAGIC = 0x31424d51;
const CHECKED_FROM = 8;

export const BlockKind = { records: 1, cleared: 2, unreadable: 3 } as const;

const REMOVED = 1;
const LONG_VERSION = 2;
const EXPIRES = 4;
const LONG_KEY = 8;
const LONG_VALUE = 16;
/** The record was already damaged when its file was rewritten. */
const DAMAGED = 32;
/** Size of a record without its key and value, when all its fields are long. */
const MAX_FIELDS_BYTES = 39;
/** Size of a usual record without its key and value. */
export const RECORD_FIELDS_BYTES = 23;
const TWO_TO_32 = 2 ** 32;
const HIGH_WORD = 2 ** -32;
const TWO_TO_48 = 2 ** 48;
const NO_BYTES = Buffer.alloc(0);

/** The properties of a block that the next block's header repeats. */
export interface BlockSpan {
  readonly firstKeyHash: number;
  /** Inclusive. */
  readonly lastKeyHash: number;
  readonly payloadBytes: number;
}

export interface BlockHeader extends BlockSpan {
  readonly kind: number;
  readonly payloadChecksum: number;
  readonly records: number;
  readonly before: BlockSpan;
}

/** Size of a block with this payload, up to the beginning of the next one. */
export function blockBytes(payloadBytes: number): number {
  return Math.ceil((BLOCK_HEADER_BYTES + payloadBytes) / BLOCK_ALIGNMENT) * BLOCK_ALIGNMENT;
}

function writeInteger(bytes: Buffer, value: number, at: number): void {
  bytes.writeUInt32LE(value >>> 0, at);
  bytes.writeUInt32LE(Math.floor(value * HIGH_WORD), at + 4);
}

function readInteger(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at + 4) * TWO_TO_32 + bytes.readUInt32LE(at);
}

export function writeBlockHeader(bytes: Buffer, header: BlockHeader): void {
  bytes.writeUInt32LE(MAGIC, 0);
  bytes.writeUInt32LE(header.payloadBytes, 8);
  bytes.writeUInt32LE(header.payloadChecksum, 12);
  bytes.writeUInt32LE(header.records, 16);
  bytes.writeUInt32LE(header.kind, 20);
  writeInteger(bytes, header.firstKeyHash, 24);
  writeInteger(bytes, header.lastKeyHash, 32);
  writeInteger(bytes, header.before.firstKeyHash, 40);
  writeInteger(bytes, header.before.lastKeyHash, 48);
  bytes.writeUInt32LE(header.before.payloadBytes, 56);
  bytes.writeUInt32LE(0, 60);
  bytes.writeUInt32LE(crc32(bytes.subarray(CHECKED_FROM, BLOCK_HEADER_BYTES)), 4);
}

/** Decodes a block header. Returns undefined if it is not valid. */
export function readBlockHeader(bytes: Buffer): BlockHeader | undefined {
  if (bytes.length < BLOCK_HEADER_BYTES || bytes.readUInt32LE(0) !== MAGIC) return undefined;
  if (crc32(bytes.subarray(CHECKED_FROM, BLOCK_HEADER_BYTES)) !== bytes.readUInt32LE(4)) return undefined;
  return {
    payloadBytes: bytes.readUInt32LE(8),
    payloadChecksum: bytes.readUInt32LE(12),
    records: bytes.readUInt32LE(16),
    kind: bytes.readUInt32LE(20),
    firstKeyHash: readInteger(bytes, 24),
    lastKeyHash: readInteger(bytes, 32),
    before: {
      firstKeyHash: readInteger(bytes, 40),
      lastKeyHash: readInteger(bytes, 48),
      payloadBytes: bytes.readUInt32LE(56),
    },
  };
}

/** Greatest size of a record without its value. */
export function maxRecordBytes(key: Buffer): number {
  return MAX_FIELDS_BYTES + key.length;
}

/**
 * Writes a record without its value; returns its end. `isDamaged`: the record could not be read, and only its key and version are
 * known.
 */
export function writeBlockRecord(bytes: Buffer, start: number, write: DiskWrite, isDamaged = false): number {
  const { keyHash, key, value = NO_BYTES } = write;
  const checksum = write.checksum ?? recordChecksum(key, value);
  let flags = isDamaged ? DAMAGED : write.value === undefined ? REMOVED : 0;
  const version = flags === REMOVED ? 0 : write.version;
  const expiresAtMs = flags === 0 ? write.expiresAtMs : 0;
  let at = start + 1;
  bytes.writeUInt32LE(checksum, at);
  bytes.writeUInt32LE((recordDigest(checksum, key.length, version, expiresAtMs) ^ flags) >>> 0, at + 4);
  bytes.writeUInt32LE(keyHash >>> 0, at + 8);
  bytes.writeUInt16LE(Math.floor(keyHash * HIGH_WORD), at + 12);
  bytes.writeUInt32LE(version >>> 0, at + 14);
  at += 18;
  if (version < TWO_TO_48) {
    bytes.writeUInt16LE(Math.floor(version * HIGH_WORD), at);
    at += 2;
  } else {
    flags |= LONG_VERSION;
    bytes.writeUInt32LE(Math.floor(version * HIGH_WORD), at);
    at += 4;
  }
  if (expiresAtMs > 0) {
    flags |= EXPIRES;
    writeInteger(bytes, expiresAtMs, at);
    at += 8;
  }
  if (key.length < 256) bytes[at++] = key.length;
  else {
    flags |= LONG_KEY;
    bytes.writeUInt32LE(key.length, at);
    at += 4;
  }
  if (value.length < 256) bytes[at++] = value.length;
  else {
    flags |= LONG_VALUE;
    bytes.writeUInt32LE(value.length, at);
    at += 4;
  }
  bytes[start] = flags;
  bytes.set(key, at);
  return at + key.length;
}

/**
 * Passes a block's records to the sink. The payload is verified as a whole; when that fails each record is verified, and damaged
 * records with intact keys are reported one by one. `keyMapping` maps the table's keys to their key hashes.
 */
export function readRecords(
  header: BlockHeader,
  payload: Buffer,
  keyMapping: KeyMapping,
  sink: RecordSink,
): void {
  if (payload.length === header.payloadBytes && crc32(payload) === header.payloadChecksum) {
    for (let at = 0; at < payload.length;) at = readRecord(payload, at, sink);
    return;
  }
  const found: (() => void)[] = [];
  if (salvage(payload, header.records, keyMapping, sink, found)) for (const deliver of found) deliver();
  else sink.unreadable(header.firstKeyHash, header.lastKeyHash + 1);
}

function readRecord(bytes: Buffer, start: number, sink: RecordSink): number {
  const flags = bytes[start]!;
  const checksum = bytes.readUInt32LE(start + 1);
  const keyHash = bytes.readUInt32LE(start + 9) + bytes.readUInt16LE(start + 13) * TWO_TO_32;
  let version = bytes.readUInt32LE(start + 15);
  let at = start + 19;
  if (flags & LONG_VERSION) {
    version += bytes.readUInt32LE(at) * TWO_TO_32;
    at += 4;
  } else {
    version += bytes.readUInt16LE(at) * TWO_TO_32;
    at += 2;
  }
  let expiresAtMs = 0;
  if (flags & EXPIRES) {
    expiresAtMs = readInteger(bytes, at);
    at += 8;
  }
  let keyBytes = bytes[at]!;
  if (flags & LONG_KEY) keyBytes = bytes.readUInt32LE(at);
  at += flags & LONG_KEY ? 4 : 1;
  let valueBytes = bytes[at]!;
  if (flags & LONG_VALUE) valueBytes = bytes.readUInt32LE(at);
  at += flags & LONG_VALUE ? 4 : 1;
  const valueAt = at + keyBytes;
  const key = bytes.subarray(at, valueAt);
  if (flags & DAMAGED) sink.damaged(keyHash, Buffer.from(key), version);
  else if (flags & REMOVED) sink.remove(keyHash, key);
  else sink.put(keyHash, key, bytes.subarray(valueAt, valueAt + valueBytes), version, expiresAtMs, checksum);
  return valueAt + valueBytes;
}

/** Recovers the records of a damaged payload. Returns false if a length or a key is damaged. */
function salvage(
  payload: Buffer,
  records: number,
  keyMapping: KeyMapping,
  sink: RecordSink,
  found: (() => void)[],
): boolean {
  let at = 0;
  let isIntact = true;
  const check = (
    start: number,
    end: number,
    isRemoval: boolean,
    own: Parameters<RecordSink['put']>,
  ): void => {
    const [keyHash, key, value, version, expiresAtMs, checksum] = own;
    const digest = recordDigest(checksum, key.length, version, expiresAtMs);
    const hasHeader = payload.readUInt32LE(start + 5) === (digest ^ (isRemoval ? REMOVED : 0)) >>> 0;
    // No other checksum protects the key hash.
    if (end > payload.length || keyMapping.computeKeyHash(key) !== keyHash) isIntact = false;
    else if (!hasHeader || recordChecksum(key, value) !== checksum)
      found.push(() => sink.damaged(keyHash, Buffer.from(key), hasHeader ? version : 0));
    else found.push(() => (isRemoval ? sink.remove(keyHash, key) : sink.put(...own)));
  };
  try {
    for (let count = 0; count < records; count++) {
      const start = at;
      let isDamaged = false;
      let own: Parameters<RecordSink['put']> | undefined;
      let isRemoval = false;
      at = readRecord(payload, start, {
        put: (...record) => {
          own = record;
        },
        remove: (keyHash, key) => {
          isRemoval = true;
          own = [keyHash, key, NO_BYTES, 0, 0, payload.readUInt32LE(start + 1)];
        },
        damaged: (keyHash, key, version) => {
          isDamaged = true;
          found.push(() => sink.damaged(keyHash, key, version));
        },
        clear: () => {},
        unreadable: () => {},
      });
      if (!isDamaged && own !== undefined) check(start, at, isRemoval, own);
      if (!isIntact) return false;
    }
  } catch (error) {
    // A damaged length points outside the payload.
    if (error instanceof RangeError) return false;
    throw error;
  }
  return at === payload.length;
}
