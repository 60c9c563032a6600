/**
 * Encodes replies for forwarding between nodes and for snapshots of remembered replies: a tag, then data according to the tag.
 *
 *   0 null            4 bigint i64         8 simple string     12 double f64
 *   1 integer +varint 5 bytes              9 error code, text  13 verbatim string
 *   2 integer -varint 6 true               10 map, pairs       14 null array
 *   3 OK              7 false              11 set, members     15 array, members
 *                                                             16 again, varint
 *                                                             17 pairs
 *                                                             18 nested map, pairs
 *                                                             19 format, bytes (level 2)
 *                                                             20 big number (level 2)
 *
 * `again` repeats an earlier string: its number among the strings of `LONG_STRING_BYTES` or more, from 0.
 *
 * Counts and lengths are varints; text is UTF-8. Invariant: tags are append-only. Bytes from a client in simple strings and
 * errors are only kept if they are valid UTF-8.
 */

import type { ByteSpan } from '../base/encoding/byte-span.js';
import { ByteReader, ByteWriter, DecodeError } from '../base/encoding/bytes.js';
import { ERRORS, type ErrorCode, invariant } from '../base/errors.js';
import {
  BigNumberReply,
  DoubleReply,
  ErrorReply,
  FormattedReply,
  hasPairs,
  isArrayReply,
  MapReply,
  NestedMapReply,
  NULL_ARRAY,
  NullArray,
  OK,
  PackedReply,
  PairsReply,
  type Reply,
  type ReplyShape,
  SetReply,
  SimpleString,
  VerbatimReply,
} from './reply.js';
import { LONG_STRING_BYTES, ReplyParts } from './reply-parts.js';
import {
  estimateReplyBytes,
  hasPackedPart,
  isWorthPacking,
  MIN_PACKED_VALUES,
  REPLY_MEMBER_BYTES,
  type ReplySize,
} from './reply-size.js';

const TAG = {
  null: 0,
  integer: 1,
  negative: 2,
  ok: 3,
  bigint: 4,
  bytes: 5,
  true: 6,
  false: 7,
  simple: 8,
  error: 9,
  map: 10,
  set: 11,
  double: 12,
  verbatim: 13,
  nullArray: 14,
  array: 15,
  again: 16,
  pairs: 17,
  nestedMap: 18,
  /** @level 2 */
  formatted: 19,
  /** @level 2 */
  bigNumber: 20,
} as const;

const SHAPE_BY_TAG: ReadonlyMap<number, ReplyShape> = new Map(
  (['array', 'set', 'map', 'nestedMap', 'pairs'] as const).map((shape) => [TAG[shape], shape]),
);

/** Deeper replies are rejected, so that no input can exhaust the stack. A script's reply has up to 101 levels, and more inside EXEC. */
const MAX_DEPTH = 128;

/** Appends a reply. If `parts` is given, long strings are added to it instead of being copied. */
export function writeReply(writer: ByteWriter, reply: Reply, parts?: ReplyParts): void {
  if (reply === OK) writer.u8(TAG.ok);
  else if (reply === null) writer.u8(TAG.null);
  else if (typeof reply === 'number') {
    writer.u8(reply < 0 ? TAG.negative : TAG.integer);
    writer.varint(Math.abs(reply));
  } else if (Buffer.isBuffer(reply)) {
    if (parts !== undefined && reply.length >= LONG_STRING_BYTES) writeLongString(writer, reply, parts);
    else {
      writer.u8(TAG.bytes);
      writer.bytes(reply);
    }
  } else if (isArrayReply(reply)) writeMembers(writer, TAG.array, reply, parts);
  else if (typeof reply === 'bigint') {
    const bits = BigInt.asUintN(64, reply);
    writer.u8(TAG.bigint);
    writer.u32(Number(bits & 0xffff_ffffn));
    writer.u32(Number(bits >> 32n));
  } else if (typeof reply === 'boolean') writer.u8(reply ? TAG.true : TAG.false);
  else if (reply instanceof SimpleString) {
    writer.u8(TAG.simple);
    writer.string(reply.text);
  } else if (reply instanceof ErrorReply) {
    writer.u8(TAG.error);
    writer.string(reply.code);
    writer.string(reply.text);
  } else if (reply instanceof NestedMapReply) writePairs(writer, TAG.nestedMap, reply.entries, parts);
  else if (reply instanceof MapReply) writePairs(writer, TAG.map, reply.entries, parts);
  else if (reply instanceof PairsReply) writePairs(writer, TAG.pairs, reply.pairs, parts);
  else if (reply instanceof SetReply) writeMembers(writer, TAG.set, reply.members, parts);
  else if (reply instanceof DoubleReply) {
    writer.u8(TAG.double);
    writer.f64(reply.value);
  } else if (reply instanceof VerbatimReply) {
    writer.u8(TAG.verbatim);
    writer.string(reply.text);
  } else if (reply instanceof FormattedReply) {
    writer.u8(TAG.formatted);
    writer.string(reply.format);
    writer.bytes(reply.bytes);
  } else if (reply instanceof BigNumberReply) {
    writer.u8(TAG.bigNumber);
    writer.string(reply.digits);
  } else if (reply instanceof NullArray) writer.u8(TAG.nullArray);
  else {
    invariant(reply instanceof PackedReply, 'a command of the store returns a push');
    writePacked(writer, reply, parts);
  }
}

/** Appends a bulk string. */
export function writeSpanReply(writer: ByteWriter, span: ByteSpan): void {
  writer.u8(TAG.bytes);
  writer.span(span);
}

/** Appends the beginning of an array. The caller appends its members. */
export function writeArrayHeader(writer: ByteWriter, count: number): void {
  writer.u8(TAG.array);
  writer.varint(count);
}

function writePacked(writer: ByteWriter, reply: PackedReply, parts: ReplyParts | undefined): void {
  writer.u8(TAG[reply.shape]);
  writer.varint(reply.count);
  for (const chunk of reply.chunks)
    if (parts === undefined || chunk.length < LONG_STRING_BYTES) writer.raw(chunk);
    else parts.appendEncoded(writer, chunk);
}

function writePairs(
  writer: ByteWriter,
  tag: number,
  pairs: readonly (readonly [Reply, Reply])[],
  parts: ReplyParts | undefined,
): void {
  writer.u8(tag);
  writer.varint(pairs.length);
  for (const [first, second] of pairs) {
    // The reply is too large to be sent.
    if (parts?.isFull(writer) === true) return;
    writeReply(writer, first, parts);
    writeReply(writer, second, parts);
  }
}

function writeMembers(
  writer: ByteWriter,
  tag: number,
  members: readonly Reply[],
  parts: ReplyParts | undefined,
): void {
  writer.u8(tag);
  writer.varint(members.length);
  for (const member of members) {
    // The reply is too large to be sent.
    if (parts?.isFull(writer) === true) return;
    writeReply(writer, member, parts);
  }
}

function writeLongString(writer: ByteWriter, bytes: Buffer, parts: ReplyParts): void {
  const number = parts.find(bytes);
  if (number >= 0) {
    writer.u8(TAG.again);
    writer.varint(number);
    return;
  }
  writer.u8(TAG.bytes);
  writer.varint(bytes.length);
  parts.append(writer, bytes);
}

/**
 * Returns the content of the writer followed by a reply, in parts that are not copied and must not be modified afterwards.
 * Returns undefined if together they exceed `maxBytes`. `mayRepeat` means that the receiver knows the tag `again`.
 */
export function encodeInParts(
  writer: ByteWriter,
  reply: Reply,
  maxBytes: number,
  mayRepeat: boolean,
): readonly Buffer[] | undefined {
  // The receiver would also number the long strings inside a packed part.
  const parts = new ReplyParts(maxBytes, mayRepeat && !hasPackedPart(reply));
  writeReply(writer, reply, parts);
  return parts.end(writer);
}

/** Reads a reply. Bulk strings are views of the input. `long` collects the long strings read so far. */
export function readReply(reader: ByteReader, depth = 0, long: Buffer[] = []): Reply {
  if (depth > MAX_DEPTH) throw new DecodeError('a reply is nested too deeply');
  const tag = reader.u8();
  switch (tag) {
    case TAG.null:
      return null;
    case TAG.integer:
      return reader.varint();
    case TAG.negative:
      return -reader.varint();
    case TAG.ok:
      return OK;
    case TAG.bigint: {
      const low = BigInt(reader.u32());
      return BigInt.asIntN(64, (BigInt(reader.u32()) << 32n) | low);
    }
    case TAG.bytes: {
      const bytes = reader.bytes();
      if (bytes.length >= LONG_STRING_BYTES) long.push(bytes);
      return bytes;
    }
    case TAG.again: {
      const bytes = long[reader.varint()];
      if (bytes === undefined) throw new DecodeError('a reply refers to a string that is missing');
      return bytes;
    }
    case TAG.true:
      return true;
    case TAG.false:
      return false;
    case TAG.simple:
      return new SimpleString(reader.string());
    case TAG.error: {
      const code = reader.string();
      return new ErrorReply(isErrorCode(code) ? code : 'INTERNAL', reader.string());
    }
    case TAG.map:
      return new MapReply(readPairs(reader, depth, long));
    case TAG.nestedMap:
      return new NestedMapReply(readPairs(reader, depth, long));
    case TAG.pairs:
      return new PairsReply(readPairs(reader, depth, long));
    case TAG.set:
      return new SetReply(readMembers(reader, depth, long));
    case TAG.double:
      return new DoubleReply(reader.f64());
    case TAG.verbatim:
      return new VerbatimReply(reader.string());
    case TAG.formatted:
      return new FormattedReply(reader.string(), reader.bytes());
    case TAG.bigNumber:
      return new BigNumberReply(reader.string());
    case TAG.nullArray:
      return NULL_ARRAY;
    case TAG.array:
      return readMembers(reader, depth, long);
    default:
      throw new DecodeError(`reply tag ${tag} is not known`);
  }
}

function readPairs(reader: ByteReader, depth: number, long: Buffer[]): [Reply, Reply][] {
  const pairs: [Reply, Reply][] = [];
  for (let left = readCount(reader); left > 0; left--)
    pairs.push([readReply(reader, depth + 1, long), readReply(reader, depth + 1, long)]);
  return pairs;
}

function readMembers(reader: ByteReader, depth: number, long: Buffer[]): Reply[] {
  const members: Reply[] = [];
  for (let left = readCount(reader); left > 0; left--) members.push(readReply(reader, depth + 1, long));
  return members;
}

/** Receives the parts of an encoded reply in their order. */
export interface ReplyVisitor {
  /** A bulk string is the bytes [start, end) of the input. */
  visitBytes(start: number, end: number): void;
  /** The members of the array follow. */
  visitArray(count: number): void;
  visitOther(reply: Reply): void;
}

/** Reads the next `count` replies of a packed part, without an object for each string or array. */
export function visitReplies(reader: ByteReader, count: number, visitor: ReplyVisitor): void {
  for (let left = count; left > 0; left--) {
    const tag = reader.u8();
    if (tag === TAG.bytes) {
      const length = reader.varint();
      reader.skip(length);
      visitor.visitBytes(reader.position - length, reader.position);
    } else if (tag === TAG.array) {
      const memberCount = readCount(reader);
      left += memberCount;
      visitor.visitArray(memberCount);
    } else {
      reader.rewind(reader.position - 1);
      visitor.visitOther(readCompactReply(reader));
    }
  }
}

/** Skips a reply and adds its size, without an object for each string. Returns false at the tag `again`. */
function scanReply(reader: ByteReader, size: ReplySize, depth: number): boolean {
  if (depth > MAX_DEPTH) throw new DecodeError('a reply is nested too deeply');
  const tag = reader.u8();
  size.valueCount++;
  if (tag === TAG.bytes) {
    const length = reader.varint();
    reader.skip(length);
    size.estimatedBytes += length;
    return true;
  }
  if (tag === TAG.again) return false;
  const shape = SHAPE_BY_TAG.get(tag);
  if (shape === undefined) {
    reader.rewind(reader.position - 1);
    size.estimatedBytes += estimateReplyBytes(readReply(reader));
    return true;
  }
  const count = readCount(reader);
  // A pair has no tag, but counts as an array of two.
  const pairCount = hasPairs(shape) ? count : 0;
  size.valueCount += pairCount;
  size.estimatedBytes += (count + 2 * pairCount) * REPLY_MEMBER_BYTES;
  for (let left = count + pairCount; left > 0; left--) if (!scanReply(reader, size, depth + 1)) return false;
  return true;
}

/** Like `readReply`, but a reply with many small values is only checked, and becomes a packed view of the input. */
export function readCompactReply(reader: ByteReader): Reply {
  if (reader.remainingBytes < MIN_PACKED_VALUES) return readReply(reader);
  const start = reader.position;
  const shape = SHAPE_BY_TAG.get(reader.u8());
  reader.rewind(start);
  if (shape === undefined) return readReply(reader);
  const size = { valueCount: 0, estimatedBytes: 0 };
  const staysPacked = scanReply(reader, size, 0) && isWorthPacking(size.valueCount, size.estimatedBytes);
  const end = reader.position;
  reader.rewind(start);
  if (!staysPacked) return readReply(reader);
  reader.skip(1);
  const count = reader.varint();
  return new PackedReply(shape, [reader.raw(end - reader.position)], { count, ...size });
}

function readCount(reader: ByteReader): number {
  const count = reader.varint();
  if (count > reader.remainingBytes) throw new DecodeError('a count is larger than the remaining data');
  return count;
}

/** The code of a newer version may be unknown; the text still describes the error. */
function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(ERRORS, code);
}

export function encodeReply(reply: Reply): Buffer {
  const writer = new ByteWriter(64);
  writeReply(writer, reply);
  return writer.take();
}

export function decodeReply(bytes: Buffer, read: (reader: ByteReader) => Reply = readReply): Reply {
  const reader = new ByteReader(bytes);
  const reply = read(reader);
  reader.end();
  return reply;
}
