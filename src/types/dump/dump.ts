/**
 * The payload of DUMP and RESTORE, in Redis's own format, so that tools copy keys between Redis, Valkey and Quoin.
 *
 *   dump = type u8 | value (`value-codec.ts`) | RDB version u16 | CRC-64 of all before it
 */

import { ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { hasFullDumps } from '../../base/legacy/entry-rules.js';
import { LOWEST_LEVEL } from '../../base/levels.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { LATEST_VERSION, LEVEL_1_TYPES } from '../legacy/level-1-dumps.js';
import { crc64 } from './crc64.js';
import { DumpReader } from './dump-reader.js';
import {
  chooseEncoding,
  type DumpedValue,
  isKnownVersion,
  RDB_TYPE,
  readDumpedValue,
  UnsupportedValue,
  writeValue,
} from './value-codec.js';

const CHECKSUM_BYTES = 8;
const FOOTER_BYTES = 2 + CHECKSUM_BYTES;
/** The room for the header and the footer, and for the length and the score or expiry of an element. */
const FRAME_BYTES = 64;
const ITEM_BYTES = 16;

const EXPIRING_HASH_TYPES: ReadonlySet<number | undefined> = new Set([
  RDB_TYPE.valkeyExpiringHash,
  RDB_TYPE.expiringHash,
  RDB_TYPE.expiringHashListpack,
]);

const WRONG_FOOTER = ErrorReply.of('WRONG_ARGUMENTS', 'DUMP payload version or checksum are wrong');
const BAD_FORMAT = ErrorReply.of('WRONG_ARGUMENTS', 'Bad data format');

function sumBytes<Item>(items: readonly Item[], countBytes: (item: Item) => number): number {
  return items.reduce((sum, item) => sum + ITEM_BYTES + countBytes(item), FRAME_BYTES);
}

/** Returns about the length of a dump, and rather more, so that its buffer seldom has to grow. */
export function estimateDumpBytes(value: DumpedValue): number {
  if (value.type === 'string') return FRAME_BYTES + value.value.length;
  if (value.type === 'hash') return sumBytes(value.fields, (each) => each.field.length + each.value.length);
  if (value.type === 'zset') return sumBytes(value.scored, ({ member }) => member.length);
  if (value.type === 'stream')
    return sumBytes(value.stream.entries, ({ fields }) => sumBytes(fields, ({ length }) => length));
  return sumBytes(value.type === 'set' ? value.members : value.elements, ({ length }) => length);
}

/** The dump names the lowest RDB version that its value needs, unless `version` is given. */
export function encodeDump(value: DumpedValue, version?: number): Buffer {
  const encoding = chooseEncoding(value);
  const writer = new ByteWriter(estimateDumpBytes(value));
  writer.u8(encoding.rdbType);
  writeValue(writer, value);
  writer.u16(version ?? encoding.version);
  writer.raw(crc64(writer.view()));
  return writer.take();
}

/** Returns the value, or the error that RESTORE replies. Throws `CommandRejection` for a stream that is too large. */
export function decodeDump(dump: Buffer, level = LOWEST_LEVEL): DumpedValue | ErrorReply {
  if (dump.length < FOOTER_BYTES) return WRONG_FOOTER;
  const isStrict = hasFullDumps(level);
  const version = dump.readUInt16LE(dump.length - FOOTER_BYTES);
  if (isStrict ? !isKnownVersion(version) : version > LATEST_VERSION) return WRONG_FOOTER;
  if (!crc64(dump.subarray(0, -CHECKSUM_BYTES)).equals(dump.subarray(-CHECKSUM_BYTES))) return WRONG_FOOTER;
  try {
    const reader = new DumpReader(dump.subarray(0, -FOOTER_BYTES), isStrict);
    const rdbType = reader.u8();
    if (!isStrict && !LEVEL_1_TYPES.has(rdbType)) return BAD_FORMAT;
    const value = readDumpedValue(reader, rdbType, version);
    return reader.remainingBytes === 0 ? value : BAD_FORMAT;
  } catch (error) {
    if (error instanceof UnsupportedValue)
      return ErrorReply.of('WRONG_ARGUMENTS', `Bad data format: ${error.message}`);
    if (error instanceof DecodeError) return BAD_FORMAT;
    throw error;
  }
}

/** Converts the expiry of fields to a clock that is `aheadMs` ahead. Other dumps, and invalid ones, are returned as they are. */
export function shiftFieldExpiries(dump: Buffer, aheadMs: number): Buffer {
  const value = EXPIRING_HASH_TYPES.has(dump[0]) ? decodeDump(dump) : undefined;
  if (value instanceof ErrorReply || value?.type !== 'hash') return dump;
  if (value.fields.every(({ expiresAtMs }) => expiresAtMs === 0)) return dump;
  const fields = value.fields.map((field) =>
    field.expiresAtMs === 0 ? field : { ...field, expiresAtMs: Math.max(1, field.expiresAtMs + aheadMs) },
  );
  // Scripts convert their commands on every replica. With the version kept, level 1 rejects both dumps with the same error.
  return encodeDump({ type: 'hash', fields }, dump.readUInt16LE(dump.length - FOOTER_BYTES));
}
