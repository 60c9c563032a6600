/**
 * Values as sequences of bits, where bit 0 is the highest bit of the first byte: shared by the bit commands.
 *
 * Invariant: no offset exceeds the longest value that may be stored.
 */
import { LIMITS } from '../base/limits.js';
import { clampToSafe, isKeyword, NOT_AN_INTEGER, parseInteger, SYNTAX_ERROR } from '../keyspace/arguments.js';
import { ErrorReply } from '../keyspace/reply.js';

const BAD_OFFSET = ErrorReply.of('WRONG_ARGUMENTS', 'bit offset is not an integer or out of range');
const HASH = 0x23;

/** The offset of a bit. `#n` is the nth number of `width` bits, when a width is given. */
export function parseBitOffset(text: Buffer, width = 0): number | ErrorReply {
  const counts = width > 0 && text[0] === HASH;
  const value = parseInteger(counts ? text.subarray(1) : text);
  if (value === undefined) return BAD_OFFSET;
  const offset = clampToSafe(value) * (counts ? width : 1);
  return offset < 0 || offset >= LIMITS.maxValueBytes * 8 ? BAD_OFFSET : offset;
}

export function bitAt(value: Buffer, offset: number): 0 | 1 {
  const byte = value[Math.floor(offset / 8)] ?? 0;
  return ((byte >> (7 - (offset % 8))) & 1) as 0 | 1;
}

/** Returns a mutable copy of `value`, zero-padded to at least `length` bytes. */
export function extended(value: Buffer | undefined, length: number): Buffer {
  const bytes = Buffer.alloc(Math.max(length, value?.length ?? 0));
  value?.copy(bytes);
  return bytes;
}

/** A part of a value in bits: from `first` to before `end`. */
export interface BitRange {
  readonly first: number;
  readonly end: number;
}

export interface BitRangeArgs {
  readonly start: number;
  /** Undefined: to the end of the value. */
  readonly end: number | undefined;
  readonly inBits: boolean;
}

/** Reads `[start [end [BYTE | BIT]]]`. */
export function parseBitRange(args: readonly Buffer[]): BitRangeArgs | ErrorReply {
  const [start = 0, end] = args.slice(0, 2).map((arg) => parseInteger(arg));
  if (args.slice(0, 2).some((arg) => parseInteger(arg) === undefined)) return NOT_AN_INTEGER;
  const unit = args[2];
  const inBits = unit !== undefined && isKeyword(unit, 'BIT');
  if (args.length > 3 || (unit !== undefined && !inBits && !isKeyword(unit, 'BYTE'))) return SYNTAX_ERROR;
  return { start: clampToSafe(start), end: end === undefined ? undefined : clampToSafe(end), inBits };
}

/** Returns the bit range of a value that the arguments select, or undefined if it is empty. Negative positions count from the end. */
export function resolveBitRange(
  value: Buffer,
  { start, end = -1, inBits }: BitRangeArgs,
): BitRange | undefined {
  const length = value.length * (inBits ? 8 : 1);
  const toOffset = (position: number): number => Math.max(0, position < 0 ? length + position : position);
  const first = toOffset(start);
  const last = Math.min(toOffset(end), length - 1);
  if (first > last) return undefined;
  const width = inBits ? 1 : 8;
  return { first: first * width, end: (last + 1) * width };
}
