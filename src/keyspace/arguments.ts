/**
 * Parses command arguments as Redis does: strict 64-bit integers, case-insensitive options, and the error replies that every
 * command shares.
 *
 * Invariant: integers within the safe range are numbers and all others are bigints, so that arithmetic uses numbers where it can
 * and `typeof` distinguishes them.
 */
import { ErrorReply } from './reply.js';

export const SYNTAX_ERROR = ErrorReply.of('WRONG_ARGUMENTS', 'syntax error');
export const NOT_AN_INTEGER = ErrorReply.of('WRONG_ARGUMENTS', 'value is not an integer or out of range');
export const NOT_A_FLOAT = ErrorReply.of('WRONG_ARGUMENTS', 'value is not a valid float');
export const NO_SUCH_KEY = ErrorReply.of('WRONG_ARGUMENTS', 'no such key');
export const STRING_TOO_LARGE = ErrorReply.of(
  'VALUE_TOO_LARGE',
  'string exceeds maximum allowed size (proto-max-bulk-len)',
);
export const EMPTY = Buffer.alloc(0);

/** An integer of a Redis argument or value: a number when it is safe, otherwise a bigint. */
export type Integer = number | bigint;

export const INT64_MAX = 2n ** 63n - 1n;
export const INT64_MIN = -(2n ** 63n);

/** Maximum length of a client's argument that an error message quotes. */
const MAX_QUOTED_LENGTH = 128;

/** Greatest number of decimal digits that always make a safe number. */
const SAFE_DIGITS = 15;

export function invalidExpireTime(commandName: string): ErrorReply {
  return ErrorReply.of('WRONG_ARGUMENTS', `invalid expire time in '${commandName}' command`);
}

export function wrongArgumentCount(commandName: string): ErrorReply {
  return ErrorReply.of('WRONG_ARGUMENTS', `wrong number of arguments for '${commandName}' command`);
}

/** Formats a client's argument for an error message: cut at a zero byte, and without line ends, which would end the reply. */
export function quoteArg(arg: Buffer): string {
  const zero = arg.indexOf(0);
  const text = arg.toString('utf8', 0, zero < 0 ? arg.length : zero);
  return text.slice(0, MAX_QUOTED_LENGTH).replace(/[\r\n]/g, ' ');
}

/**
 * A 64-bit signed integer in its one canonical form: no sign but a minus, no leading zeros, no spaces. Anything else
 * is undefined.
 */
export function parseInteger(text: Buffer): Integer | undefined {
  const length = text.length;
  if (length === 0 || length > 20) return undefined;
  let at = 0;
  const negative = text[0] === 0x2d;
  if (negative) at = 1;
  const first = text[at];
  if (first === undefined || first < 0x30 || first > 0x39) return undefined;
  if (first === 0x30) return length === 1 ? 0 : undefined;
  if (length - at <= SAFE_DIGITS) {
    let value = 0;
    for (; at < length; at++) {
      const digit = text[at]! - 0x30;
      if (digit < 0 || digit > 9) return undefined;
      value = value * 10 + digit;
    }
    return negative ? -value : value;
  }
  for (; at < length; at++) if (text[at]! < 0x30 || text[at]! > 0x39) return undefined;
  const value = BigInt(text.toString('latin1'));
  return value > INT64_MAX || value < INT64_MIN ? undefined : toInteger(value);
}

/** The same value, as a number when it is safe. */
export function toInteger(value: bigint): Integer {
  return value <= BigInt(Number.MAX_SAFE_INTEGER) && value >= BigInt(Number.MIN_SAFE_INTEGER)
    ? Number(value)
    : value;
}

/** Adds within 64 bits; undefined when the sum does not fit. */
export function addIntegers(left: Integer, right: Integer): Integer | undefined {
  if (typeof left === 'number' && typeof right === 'number') {
    const sum = left + right;
    if (Number.isSafeInteger(sum)) return sum;
  }
  const sum = BigInt(left) + BigInt(right);
  return sum > INT64_MAX || sum < INT64_MIN ? undefined : toInteger(sum);
}

/** The nearest safe number: for offsets and counts, where any larger value means 'all'. */
export function clampToSafe(value: Integer): number {
  if (typeof value === 'number') return value;
  return value > 0n ? Number.MAX_SAFE_INTEGER : Number.MIN_SAFE_INTEGER;
}

/** Returns whether `text` equals `keyword`, ignoring case. `keyword` must have only ASCII letters. */
export function isKeyword(text: Buffer, keyword: string): boolean {
  const length = keyword.length;
  if (text.length !== length) return false;
  for (let i = 0; i < length; i++) {
    const byte = text[i]!;
    const upper = byte >= 0x61 && byte <= 0x7a ? byte - 0x20 : byte;
    if (upper !== keyword.charCodeAt(i)) return false;
  }
  return true;
}

/** The decimal text of an integer, in a new buffer. */
export function encodeInteger(value: Integer): Buffer {
  return Buffer.from(value.toString(), 'latin1');
}

/** Parses a non-negative safe integer that the node itself has written into an internal command. */
export function parseCount(text: Buffer | undefined): number | undefined {
  if (text === undefined) return undefined;
  const value = parseInteger(text);
  return typeof value === 'number' && value >= 0 ? value : undefined;
}
