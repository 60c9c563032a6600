/**
 * One value in Redis's serialization format (RDB), as it is found in a dump and in an RDB file. Reading and writing need no store.
 *
 * All encodings up to Redis 8.8 and Valkey 9.1 are read, except the values of modules and Redis's arrays. Values are written in the
 * plain encodings, which need the oldest Redis that has the feature: 4.0, or 7.0 for streams, or 7.4 for hashes with expiring fields.
 */
import { createHash } from 'node:crypto';
import { type ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { hash32 } from '../../base/slots.js';
import { clampToSafe, parseInteger, toInteger } from '../../keyspace/arguments.js';
import { parseScore } from '../scores.js';
import type { SortedSetMember } from '../sorted-set.js';
import { decodeIntset, decodeListpack, decodeZiplist, decodeZipmap } from './compact-lists.js';
import type { DumpReader } from './dump-reader.js';
import { writeInt64, writeLength, writeLong, writeStrings } from './dump-writer.js';
import { type DumpedStream, readStream, writeStream } from './stream-dump.js';

/** The byte in front of a value. Level 1 reads only the types that `types/legacy/level-1-dumps.ts` lists. @level 2 */
export const RDB_TYPE = {
  string: 0,
  list: 1,
  set: 2,
  zsetWithTextScores: 3,
  hash: 4,
  zset: 5,
  earlyModule: 6,
  module: 7,
  hashZipmap: 9,
  listZiplist: 10,
  setIntset: 11,
  zsetZiplist: 12,
  hashZiplist: 13,
  listOfZiplists: 14,
  stream1: 15,
  hashListpack: 16,
  zsetListpack: 17,
  listOfListpacks: 18,
  stream2: 19,
  setListpack: 20,
  stream3: 21,
  /** The release candidates of Redis 7.4 used this number for another layout. */
  valkeyExpiringHash: 22,
  expiringHash: 24,
  expiringHashListpack: 25,
  stream4: 26,
  stream5: 27,
  array: 28,
} as const;

/** The layout of each type of stream, as `stream-dump.ts` numbers them. */
export const STREAM_EDITIONS: ReadonlyMap<number, number> = new Map([
  [RDB_TYPE.stream1, 1],
  [RDB_TYPE.stream2, 2],
  [RDB_TYPE.stream3, 3],
  [RDB_TYPE.stream4, 4],
  [RDB_TYPE.stream5, 5],
]);

/** The RDB version of Redis 8.8. @level 2 */
const LATEST_REDIS_VERSION = 14;
/** The RDB version of Valkey 9. Earlier releases of Valkey use version 11 of Redis. @level 2 */
export const VALKEY_VERSION = 80;
/** The RDB version of dumps in the plain encodings. */
const WRITTEN_VERSION = 7;

/** A node of a list is one large element, or a listpack. */
export const PLAIN_NODE = 1;
const PACKED_NODE = 2;
/** Redis keeps the expiry of a field in 48 bits, which last until the year 10889. */
const MAX_FIELD_EXPIRY_MS = 2 ** 48 - 1;
/** V8 hashes very long strings by their length alone, so longer names are compared by their digests. */
const MAX_HASHED_NAME_BYTES = 1024;

export interface DumpedField {
  readonly field: Buffer;
  readonly value: Buffer;
  /** Milliseconds since 1970, or 0 if the field does not expire. */
  readonly expiresAtMs: number;
}

export type DumpedValue =
  | { readonly type: 'string'; readonly value: Buffer }
  | { readonly type: 'hash'; readonly fields: readonly DumpedField[] }
  | { readonly type: 'set'; readonly members: readonly Buffer[] }
  | { readonly type: 'list'; readonly elements: readonly Buffer[] }
  | { readonly type: 'zset'; readonly scored: readonly SortedSetMember[] }
  | { readonly type: 'stream'; readonly stream: DumpedStream };

/** The value may be intact, but Quoin has no such type. */
export class UnsupportedValue extends DecodeError {}

export function isKnownVersion(version: number): boolean {
  return version <= LATEST_REDIS_VERSION || version === VALKEY_VERSION;
}

/**
 * Reads the value that follows the byte `rdbType`, and leaves the reader at its end. `version` is the RDB version of the dump or file.
 * The value's buffers may be views of the reader's bytes. Throws `DecodeError`, or `CommandRejection` for a stream that is too large.
 */
export function readDumpedValue(reader: DumpReader, rdbType: number, version: number): DumpedValue {
  const value = readUnchecked(reader, rdbType, version);
  if (reader.isStrict) checkElements(value);
  return value;
}

function readUnchecked(reader: DumpReader, rdbType: number, version: number): DumpedValue {
  const readListpack = (): Buffer[] => decodeListpack(reader.string(), reader.isStrict);
  const readZiplist = (): Buffer[] => decodeZiplist(reader.string());
  switch (rdbType) {
    case RDB_TYPE.string:
      return { type: 'string', value: reader.string() };
    case RDB_TYPE.list:
      return { type: 'list', elements: reader.list(() => reader.string()) };
    case RDB_TYPE.listZiplist:
      return { type: 'list', elements: readZiplist() };
    case RDB_TYPE.listOfZiplists:
      return { type: 'list', elements: reader.list(readZiplist).flat() };
    case RDB_TYPE.listOfListpacks:
      return { type: 'list', elements: reader.list(() => readListNode(reader)).flat() };
    case RDB_TYPE.set:
      return { type: 'set', members: reader.list(() => reader.string()) };
    case RDB_TYPE.setIntset:
      return { type: 'set', members: decodeIntset(reader.string(), reader.isStrict) };
    case RDB_TYPE.setListpack:
      return { type: 'set', members: readListpack() };
    case RDB_TYPE.zset:
      return {
        type: 'zset',
        scored: reader.list(() => ({ member: reader.string(), score: reader.double() })),
      };
    case RDB_TYPE.zsetWithTextScores:
      return {
        type: 'zset',
        scored: reader.list(() => ({ member: reader.string(), score: readTextScore(reader) })),
      };
    case RDB_TYPE.zsetZiplist:
      return { type: 'zset', scored: toScoredMembers(readZiplist()) };
    case RDB_TYPE.zsetListpack:
      return { type: 'zset', scored: toScoredMembers(readListpack()) };
    case RDB_TYPE.hash:
      return { type: 'hash', fields: reader.list(() => readField(reader, 0)) };
    case RDB_TYPE.hashZipmap:
      return { type: 'hash', fields: toFields(decodeZipmap(reader.string()), false) };
    case RDB_TYPE.hashZiplist:
      return { type: 'hash', fields: toFields(readZiplist(), false) };
    case RDB_TYPE.hashListpack:
      return { type: 'hash', fields: toFields(readListpack(), false) };
    case RDB_TYPE.expiringHash:
      return { type: 'hash', fields: readExpiringFields(reader) };
    case RDB_TYPE.expiringHashListpack:
      // The earliest expiry comes first, and follows from the fields.
      reader.int64();
      return { type: 'hash', fields: toFields(readListpack(), true) };
    default:
      if (rdbType === RDB_TYPE.valkeyExpiringHash && version === VALKEY_VERSION)
        return { type: 'hash', fields: reader.list(() => readValkeyField(reader)) };
      return { type: 'stream', stream: readStream(reader, findStreamEdition(rdbType)) };
  }
}

function findStreamEdition(rdbType: number): number {
  const edition = STREAM_EDITIONS.get(rdbType);
  if (edition !== undefined) return edition;
  if (rdbType === RDB_TYPE.module || rdbType === RDB_TYPE.earlyModule)
    throw new UnsupportedValue('values of modules are not supported');
  if (rdbType === RDB_TYPE.array) throw new UnsupportedValue('arrays are not supported');
  throw new DecodeError(`${rdbType} is not a known type of value`);
}

function readListNode(reader: DumpReader): Buffer[] {
  const container = reader.length();
  if (container === PLAIN_NODE) return [reader.string()];
  if (reader.isStrict && container !== PACKED_NODE)
    throw new DecodeError('a node of a list has an unknown encoding');
  return decodeListpack(reader.string(), reader.isStrict);
}

function readTextScore(reader: DumpReader): number {
  const length = reader.u8();
  // The three greatest lengths stand for scores without digits.
  return [Number.NaN, Infinity, -Infinity][length - 253] ?? parseScore(reader.raw(length)) ?? Number.NaN;
}

function toScoredMembers(strings: readonly Buffer[]): SortedSetMember[] {
  const scored: SortedSetMember[] = [];
  for (let i = 0; i < strings.length; i += 2) {
    const score = strings[i + 1] && parseScore(strings[i + 1]!);
    if (score === undefined) throw new DecodeError('a member of a sorted set has no score');
    scored.push({ member: strings[i]!, score });
  }
  return scored;
}

function readField(reader: DumpReader, expiresAtMs: number): DumpedField {
  return { field: reader.string(), value: reader.string(), expiresAtMs };
}

function checkFieldExpiry(expiresAtMs: number | bigint | undefined): number {
  if (expiresAtMs === undefined || expiresAtMs < 0 || expiresAtMs > MAX_FIELD_EXPIRY_MS)
    throw new DecodeError('a field of a hash has an invalid expiry');
  return Number(expiresAtMs);
}

/** Each field is preceded by 0, or by one more than the distance of its expiry from the earliest one. */
function readExpiringFields(reader: DumpReader): DumpedField[] {
  const earliestMs = reader.int64();
  return reader.list(() => {
    const distance = reader.long();
    return readField(reader, distance === 0n ? 0 : Math.max(1, checkFieldExpiry(earliestMs + distance - 1n)));
  });
}

/** Each field is followed by its expiry, or by -1. */
function readValkeyField(reader: DumpReader): DumpedField {
  const [field, value, expiry] = [reader.string(), reader.string(), reader.int64()];
  if (expiry < -1n) throw new DecodeError('a field of a hash has an invalid expiry');
  return { field, value, expiresAtMs: expiry === -1n ? 0 : Math.max(1, clampToSafe(toInteger(expiry))) };
}

function toFields(strings: readonly Buffer[], hasExpiries: boolean): DumpedField[] {
  const step = hasExpiries ? 3 : 2;
  if (strings.length % step !== 0) throw new DecodeError('the last field of a hash is incomplete');
  const fields: DumpedField[] = [];
  for (let i = 0; i < strings.length; i += step) {
    const expiresAtMs = hasExpiries ? checkFieldExpiry(parseInteger(strings[i + 2]!)) : 0;
    fields.push({ field: strings[i]!, value: strings[i + 1]!, expiresAtMs });
  }
  return fields;
}

/** Returns the fields of a hash or the members of a set or sorted set. Other values have none. */
export function listNames(value: DumpedValue): readonly Buffer[] {
  if (value.type === 'hash') return value.fields.map(({ field }) => field);
  if (value.type === 'zset') return value.scored.map(({ member }) => member);
  return value.type === 'set' ? value.members : [];
}

/** Rejects what no command could have built: empty collections, repeated names, and scores that are NaN. */
function checkElements(value: DumpedValue): void {
  if (value.type === 'string' || value.type === 'stream') return;
  const names = listNames(value);
  if ((value.type === 'list' ? value.elements : names).length === 0)
    throw new DecodeError(`a ${value.type} is empty`);
  if (value.type === 'zset' && value.scored.some(({ score }) => Number.isNaN(score)))
    throw new DecodeError('a score is not a number');
  if (hasRepeatedName(names)) throw new DecodeError(`a ${value.type} has an element twice`);
}

function hasRepeatedName(names: readonly Buffer[]): boolean {
  // Only names with equal hashes are compared, since sorting numbers costs less than a string for each name.
  const hashes = new Int32Array(names.length).map((_, index) => hash32(names[index]!));
  const repeatedHashes = new Set(
    hashes
      .slice()
      .sort()
      .filter((hash, index, sorted) => index > 0 && hash === sorted[index - 1]),
  );
  const candidates = names.filter((_, index) => repeatedHashes.has(hashes[index]!));
  const [short, long] = [new Set<string>(), new Set<string>()];
  for (const name of candidates) {
    if (name.length <= MAX_HASHED_NAME_BYTES) short.add(name.toString('latin1'));
    else long.add(createHash('sha256').update(name).digest('base64'));
  }
  return short.size + long.size < candidates.length;
}

/** Returns the byte that precedes the value as `writeValue` writes it, and the lowest RDB version that a dump of it needs. */
export function chooseEncoding(value: DumpedValue): { readonly rdbType: number; readonly version: number } {
  if (value.type === 'stream')
    return value.stream.lacksCounters
      ? { rdbType: RDB_TYPE.stream1, version: 9 }
      : { rdbType: RDB_TYPE.stream2, version: 10 };
  if (value.type === 'hash' && value.fields.some(({ expiresAtMs }) => expiresAtMs !== 0))
    return { rdbType: RDB_TYPE.expiringHash, version: 12 };
  return { rdbType: RDB_TYPE[value.type], version: WRITTEN_VERSION };
}

/** Writes a value without its type byte, because an RDB file has the key between the two. */
export function writeValue(writer: ByteWriter, value: DumpedValue): void {
  if (value.type === 'string') writeStrings(writer, [value.value]);
  else if (value.type === 'stream') writeStream(writer, value.stream);
  else if (value.type === 'hash') writeFields(writer, value.fields);
  else if (value.type === 'zset') {
    writeLength(writer, value.scored.length);
    for (const { member, score } of value.scored) {
      writeStrings(writer, [member]);
      writer.f64(score);
    }
  } else {
    const strings = value.type === 'set' ? value.members : value.elements;
    writeLength(writer, strings.length);
    writeStrings(writer, strings);
  }
}

function writeFields(writer: ByteWriter, fields: readonly DumpedField[]): void {
  let earliestMs = Infinity;
  for (const { expiresAtMs } of fields)
    if (expiresAtMs !== 0) earliestMs = Math.min(earliestMs, expiresAtMs, MAX_FIELD_EXPIRY_MS);
  const hasExpiries = earliestMs !== Infinity;
  if (hasExpiries) writeInt64(writer, BigInt(earliestMs));
  writeLength(writer, fields.length);
  for (const { field, value, expiresAtMs } of fields) {
    if (expiresAtMs !== 0)
      writeLong(writer, BigInt(Math.min(expiresAtMs, MAX_FIELD_EXPIRY_MS) - earliestMs + 1));
    else if (hasExpiries) writeLength(writer, 0);
    writeStrings(writer, [field, value]);
  }
}
