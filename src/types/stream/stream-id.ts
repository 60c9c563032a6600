/** The ids of stream entries: milliseconds and a sequence number, each an unsigned 64-bit integer, held as one 128-bit integer. */
import { ByteSpan } from '../../base/encoding/byte-span.js';
import { concatBytes, copyBytes, sliceBytes } from '../../base/encoding/short-bytes.js';
import { ErrorReply } from '../../keyspace/reply.js';

export type StreamId = bigint;

export const STREAM_ID_BYTES = 16;
/** The greatest value of either half. */
const MAX_HALF = 2n ** 64n - 1n;
export const MAX_ID: StreamId = 2n ** 128n - 1n;

export const INVALID_ID = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'Invalid stream ID specified as stream command argument',
);
const INVALID_START = ErrorReply.of('WRONG_ARGUMENTS', 'invalid start ID for the interval');
const INVALID_END = ErrorReply.of('WRONG_ARGUMENTS', 'invalid end ID for the interval');

const MAX_TEXT_BYTES = 127;
/** Redis reads each half with `strtoull`, which accepts leading spaces and a plus sign. */
const ID_TEXT = /^[\t-\r ]*\+?(\d+)(?:-[\t-\r ]*\+?(\d+))?$/;
const EXCLUSIVE = 0x28;
const DASH = 0x2d;
const DIGIT_ZERO = 0x30;
const LOW_DIGITS = 8;
const LOW_END = 10 ** LOW_DIGITS;
/** The longest text of an id whose halves have 48 bits. */
const MAX_USUAL_TEXT_BYTES = 31;
const TEXT_POOL_BYTES = 4000;
const ZERO_BYTE = Buffer.alloc(1);
/** Scratch space for converting ids: a `DataView` does in one step what the methods of `Buffer` do with several temporary bigints. */
const HALVES_BYTES = new Uint8Array(STREAM_ID_BYTES);
const HALVES = new DataView(HALVES_BYTES.buffer);

export function streamId(ms: bigint, sequence: bigint): StreamId {
  return (ms << 64n) | sequence;
}

export function getIdMs(id: StreamId): bigint {
  return id >> 64n;
}

export function getIdSequence(id: StreamId): bigint {
  return id & MAX_HALF;
}

/** Formats an id for clients, such as `1526985054069-0`. */
export function formatStreamId(id: StreamId): Buffer {
  return Buffer.from(`${getIdMs(id)}-${getIdSequence(id)}`, 'latin1');
}

/** The texts of ids share a buffer, which is filled from its end down to `textStart`, and then replaced. */
let texts = Buffer.alloc(0);
let textStart = 0;

/** Like `formatStreamId`, for an encoded id. Usual ids need no bigint, whose arithmetic would dominate a range's time. */
export function formatEncodedId(id: ByteSpan): ByteSpan {
  const { bytes, start: at } = id;
  if ((bytes[at]! | bytes[at + 1]! | bytes[at + 8]! | bytes[at + 9]!) !== 0)
    return new ByteSpan(formatStreamId(decodeStreamId(id.toBuffer())));
  if (textStart < MAX_USUAL_TEXT_BYTES) {
    texts = Buffer.allocUnsafe(TEXT_POOL_BYTES);
    textStart = TEXT_POOL_BYTES;
  }
  const end = textStart;
  const dashAt = writeHalf(bytes, at + 10, end) - 1;
  texts[dashAt] = DASH;
  textStart = writeHalf(bytes, at + 2, dashAt);
  return new ByteSpan(texts, textStart, end);
}

/** Writes the 48 bits at `at` as digits before `end`, and returns where they begin. Small integers divide faster, so it splits them. */
function writeHalf(bytes: Buffer, at: number, end: number): number {
  const value = bytes.readUIntBE(at, 6);
  const high = (value / LOW_END) | 0;
  const low = (value - high * LOW_END) | 0;
  return high === 0 ? writeDigits(low, end, 1) : writeDigits(high, writeDigits(low, end, LOW_DIGITS), 1);
}

function writeDigits(value: number, end: number, minDigits: number): number {
  const target = texts;
  let at = end;
  for (let rest = value | 0; rest > 0 || at > end - minDigits;) {
    const shorter = (rest / 10) | 0;
    target[--at] = DIGIT_ZERO + rest - shorter * 10;
    rest = shorter;
  }
  return at;
}

/** Bytes whose order is that of the ids. */
export function encodeStreamId(id: StreamId): Buffer {
  HALVES.setBigUint64(0, getIdMs(id));
  // The view keeps the lowest 64 bits.
  HALVES.setBigUint64(8, id);
  return sliceBytes(HALVES_BYTES);
}

/** Bytes that sort after those of this id, and before those of the next one. */
export function bytesAfterId(id: StreamId): Buffer {
  return concatBytes(encodeStreamId(id), ZERO_BYTE);
}

export function decodeStreamId(bytes: Buffer): StreamId {
  copyBytes(bytes, 0, STREAM_ID_BYTES, HALVES_BYTES, 0);
  return streamId(HALVES.getBigUint64(0), HALVES.getBigUint64(8));
}

/** Parses `ms-sequence`, or `ms` alone. Returns undefined if the argument is not an id. */
export function parseId(arg: Buffer, missingSequence = 0n): StreamId | undefined {
  const match = arg.length > MAX_TEXT_BYTES ? null : ID_TEXT.exec(arg.toString('latin1'));
  if (match === null) return undefined;
  const ms = BigInt(match[1]!);
  const sequence = match[2] === undefined ? missingSequence : BigInt(match[2]);
  return ms > MAX_HALF || sequence > MAX_HALF ? undefined : streamId(ms, sequence);
}

export function parseIds(args: readonly Buffer[]): StreamId[] | ErrorReply {
  const ids = args.map((arg) => parseId(arg));
  return ids.every((id) => id !== undefined) ? ids : INVALID_ID;
}

export function isSign(arg: Buffer, sign: string): boolean {
  return arg.length === 1 && arg[0] === sign.charCodeAt(0);
}

/** An id, `-` for the least one, or `+` for the greatest one. */
export function parseIdOrSign(arg: Buffer, missingSequence = 0n): StreamId | undefined {
  if (isSign(arg, '-')) return 0n;
  return isSign(arg, '+') ? MAX_ID : parseId(arg, missingSequence);
}

/** The first id of a range. `(` in front excludes the given id. */
export function parseStart(arg: Buffer): StreamId | ErrorReply {
  if (arg[0] !== EXCLUSIVE) return parseIdOrSign(arg) ?? INVALID_ID;
  const id = parseId(arg.subarray(1));
  if (id === undefined) return INVALID_ID;
  return id === MAX_ID ? INVALID_START : id + 1n;
}

/** The last id of a range. `(` in front excludes the given id. */
export function parseEnd(arg: Buffer): StreamId | ErrorReply {
  if (arg[0] !== EXCLUSIVE) return parseIdOrSign(arg, MAX_HALF) ?? INVALID_ID;
  const id = parseId(arg.subarray(1), MAX_HALF);
  if (id === undefined) return INVALID_ID;
  return id === 0n ? INVALID_END : id - 1n;
}
