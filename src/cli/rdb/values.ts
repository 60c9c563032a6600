/**
 * Reads the values of an RDB file or a dump. A large collection is cut into chunks, each of which is decoded as a value of its own, so
 * memory does not grow with the size of a collection.
 */
import { ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { EMPTY } from '../../keyspace/arguments.js';
import type { DumpReader } from '../../types/dump/dump-reader.js';
import { writeLength } from '../../types/dump/dump-writer.js';
import { readStream, readStreamEntries } from '../../types/dump/stream-dump.js';
import {
  type DumpedValue,
  RDB_TYPE,
  readDumpedValue,
  STREAM_EDITIONS,
  VALKEY_VERSION,
} from '../../types/dump/value-codec.js';
import { RdbCursor } from './cursor.js';

/** The first chunk of a stream has its ids and groups, and the others have its entries. */
interface ChunkedValue {
  readonly type: 'chunked';
  /** The chunks of a file's value can be iterated once, and only until the next record is read. */
  readonly chunks: Iterable<DumpedValue>;
}

interface ForeignValue {
  readonly type: 'unsupported';
  /** Completes "keys with …". */
  readonly reason: string;
}

export type RdbValue = DumpedValue | ChunkedValue | ForeignValue;

export interface RdbKey {
  readonly key: Buffer;
  /** Milliseconds since 1970, or 0 if the key does not expire. */
  readonly expiresAtMs: number;
  readonly value: RdbValue;
}

/** In Redis, the metadata of modules follows this byte, in front of the type of a value. */
export const KEY_METADATA = 243;
export const DUMP_FOOTER_BYTES = 10;

const CHUNK_BYTES = 128 * 1024;
const MAX_CHUNK_ITEMS = 1024;
const KNOWN_TYPES: ReadonlySet<number> = new Set(Object.values(RDB_TYPE));
/** These types are a count followed by that many elements or nodes. */
const COUNTED_TYPES: ReadonlySet<number> = new Set([
  RDB_TYPE.list,
  RDB_TYPE.set,
  RDB_TYPE.zsetWithTextScores,
  RDB_TYPE.hash,
  RDB_TYPE.zset,
  RDB_TYPE.listOfZiplists,
  RDB_TYPE.listOfListpacks,
  RDB_TYPE.valkeyExpiringHash,
  RDB_TYPE.expiringHash,
]);
const MODULE_NAME_LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
const MODULE_OPCODE = { end: 0, signed: 1, unsigned: 2, float: 3, double: 4, string: 5 } as const;
/** The elements of an array with these tags are eight bytes, and the others are strings. */
const ARRAY_NUMBER_TAGS: ReadonlySet<number> = new Set([1, 2]);

/** The type of a value is not known, so its end cannot be found. */
export class UnknownType extends DecodeError {}

export function listChunks(value: RdbValue): Iterable<DumpedValue> {
  if (value.type === 'unsupported') return [];
  return value.type === 'chunked' ? value.chunks : [value];
}

function skipModuleData(cursor: RdbCursor): void {
  for (let opcode = cursor.length(); opcode !== MODULE_OPCODE.end; opcode = cursor.length()) {
    if (opcode === MODULE_OPCODE.signed || opcode === MODULE_OPCODE.unsigned) cursor.long();
    else if (opcode === MODULE_OPCODE.float) cursor.raw(4);
    else if (opcode === MODULE_OPCODE.double) cursor.raw(8);
    else if (opcode === MODULE_OPCODE.string) cursor.skipString();
    else throw new DecodeError('the data of a module is malformed');
  }
}

/** Skips the id and the data of a module's type, and returns its name, such as `ReJSON-RL`. */
export function skipModule(cursor: RdbCursor): string {
  // The id has nine letters of six bits each, followed by ten bits of version.
  const id = cursor.long();
  skipModuleData(cursor);
  return Array.from(
    { length: 9 },
    (_, at) => MODULE_NAME_LETTERS[Number((id >> BigInt(58 - 6 * at)) & 63n)],
  ).join('');
}

export function skipKeyMetadata(cursor: RdbCursor): void {
  for (let classes = cursor.length(); classes > 0; classes--) {
    cursor.raw(4);
    skipModuleData(cursor);
  }
}

function skipArray(cursor: RdbCursor): void {
  const count = cursor.length();
  const hasInsertIndex = cursor.length() === 1;
  if (hasInsertIndex) cursor.long();
  for (let left = count; left > 0; left--) {
    cursor.long();
    if (ARRAY_NUMBER_TAGS.has(cursor.length())) cursor.raw(8);
    else cursor.skipString();
  }
}

/** Decodes a count and its items in chunks. Each chunk is passed to `decode` prefixed with `header` and its own count. */
function* readCounted<Chunk extends object>(
  cursor: RdbCursor,
  header: Buffer,
  decode: (reader: DumpReader) => Chunk,
): Generator<Chunk, void, undefined> {
  let items = MAX_CHUNK_ITEMS;
  for (let left = cursor.length(); left > 0;) {
    const count = Math.min(items, left);
    const prefix = new ByteWriter(16);
    prefix.raw(header);
    writeLength(prefix, count);
    const start = cursor.position;
    const chunk =
      count === 1 ? cursor.read(decode, prefix.view()) : cursor.tryRead(decode, CHUNK_BYTES, prefix.view());
    if (chunk === undefined) {
      items = Math.ceil(count / 4);
      continue;
    }
    if (cursor.position - start < CHUNK_BYTES / 4) items = Math.min(2 * items, MAX_CHUNK_ITEMS);
    left -= count;
    yield chunk;
  }
}

function* readStreamChunks(cursor: RdbCursor, edition: number): Generator<DumpedValue, void, undefined> {
  const start = cursor.position;
  for (let strings = 2 * cursor.length(); strings > 0; strings--) cursor.skipString();
  let missingEntries = cursor.length();
  // The prefix makes the rest a stream with no nodes and a length of 0.
  const { entriesAdded, ...rest } = cursor.read((reader) => readStream(reader, edition), Buffer.alloc(2));
  // The first edition does not store the number of added entries, which is then the length.
  const metadata = { ...rest, entriesAdded: edition === 1 ? BigInt(missingEntries) : entriesAdded };
  const end = cursor.position;
  yield { type: 'stream', stream: metadata };
  cursor.position = start;
  for (const entries of readCounted(cursor, EMPTY, readStreamEntries)) {
    missingEntries -= entries.length;
    yield { type: 'stream', stream: { ...metadata, entries, groups: [] } };
  }
  if (missingEntries !== 0) throw new DecodeError('a stream has a wrong length');
  cursor.position = end;
}

function toChunked(generator: Iterator<DumpedValue>): ChunkedValue {
  // The iterator has no `return`, so a loop that ends early leaves the remaining chunks to the next one.
  return { type: 'chunked', chunks: { [Symbol.iterator]: () => ({ next: () => generator.next() }) } };
}

function isDecodable(rdbType: number, version: number): boolean {
  if (rdbType === RDB_TYPE.earlyModule) return false;
  if (version >= VALKEY_VERSION && rdbType > RDB_TYPE.stream3) return rdbType === RDB_TYPE.valkeyExpiringHash;
  return rdbType !== RDB_TYPE.valkeyExpiringHash && KNOWN_TYPES.has(rdbType);
}

/** Reads the value at the cursor. The cursor moves past a chunked value only once all of its chunks have been consumed. */
export function readRdbValue(cursor: RdbCursor, rdbType: number, version: number): RdbValue {
  if (!isDecodable(rdbType, version)) throw new UnknownType(`${rdbType} is not a known type of value`);
  if (rdbType === RDB_TYPE.module)
    return { type: 'unsupported', reason: `the module type ${skipModule(cursor)}` };
  if (rdbType === RDB_TYPE.array) {
    skipArray(cursor);
    return { type: 'unsupported', reason: 'the type array' };
  }
  const decode = (reader: DumpReader): DumpedValue =>
    readDumpedValue(reader, rdbType, Math.min(version, VALKEY_VERSION));
  const small = cursor.tryRead(decode, CHUNK_BYTES);
  if (small !== undefined) return small;
  const edition = STREAM_EDITIONS.get(rdbType);
  if (edition !== undefined) return toChunked(readStreamChunks(cursor, edition));
  if (COUNTED_TYPES.has(rdbType)) {
    const earliestExpiry = rdbType === RDB_TYPE.expiringHash ? cursor.raw(8) : EMPTY;
    return toChunked(readCounted(cursor, earliestExpiry, decode));
  }
  const start = cursor.position;
  if (rdbType === RDB_TYPE.string && cursor.skipString() > LIMITS.maxValueBytes)
    return { type: 'unsupported', reason: `a value of more than ${LIMITS.maxValueBytes} bytes` };
  cursor.position = start;
  return cursor.read(decode);
}

export function readDumpVersion(dump: Buffer): number {
  return dump.readUInt16LE(dump.length - DUMP_FOOTER_BYTES);
}

/** Reads the reply to DUMP. */
export function readDumpValue(dump: Buffer): RdbValue {
  const body = dump.subarray(0, -DUMP_FOOTER_BYTES);
  const cursor = new RdbCursor({
    sizeBytes: body.length,
    read: (position, sizeBytes) => body.subarray(position, position + sizeBytes),
  });
  let rdbType = cursor.u8();
  if (rdbType === KEY_METADATA) {
    skipKeyMetadata(cursor);
    rdbType = cursor.u8();
  }
  const version = readDumpVersion(dump);
  if (!isDecodable(rdbType, version))
    return { type: 'unsupported', reason: `the unknown RDB type ${rdbType}` };
  return readRdbValue(cursor, rdbType, version);
}
