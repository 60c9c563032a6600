/** Scores of sorted sets: parses them as Redis does, and encodes them as bytes that sort in numeric order. */
import type { ByteSpan } from '../base/encoding/byte-span.js';
import { forLongText } from '../base/encoding/long-text-pattern.js';
import { ErrorReply } from '../keyspace/reply.js';

const DECIMAL = forLongText(/^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i);
const INFINITE = /^([+-]?)inf(?:inity)?$/i;
const HEXADECIMAL = forLongText(/^([+-]?)0x(?=\.?[\da-f])([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i);
const SOME_DIGIT = /^[^e]*[1-9]/i;

export const SCORE_BYTES = 8;
const MAX_EXACT_DIGITS = 15;
const DIGIT_ZERO = 0x30;
const SIGN = 0x80;
const SCRATCH = new DataView(new ArrayBuffer(SCORE_BYTES));
const NO_FLOATS = ErrorReply.of('WRONG_ARGUMENTS', 'min or max is not a float');

/** Parses a whole text as C's `strtod` does. Returns undefined if it is not a number. */
function parseDouble(text: string): number | undefined {
  if (DECIMAL.test(text)) return Number(text);
  const [isInfinite, infiniteSign] = INFINITE.exec(text) ?? [];
  if (isInfinite !== undefined) return infiniteSign === '-' ? -Infinity : Infinity;
  const hexadecimal = HEXADECIMAL.exec(text);
  if (hexadecimal === null) return undefined;
  const [, sign, whole = '', fraction = '', exponent = '0'] = hexadecimal;
  const value = Number.parseInt(`${whole}${fraction}`, 16) * 2 ** (Number(exponent) - 4 * fraction.length);
  return sign === '-' ? -value : value;
}

/** Most scores are counts or times. Returns undefined for anything but a few digits. */
function parseDigits(bytes: Buffer): number | undefined {
  if (bytes.length === 0 || bytes.length > MAX_EXACT_DIGITS) return undefined;
  let value = 0;
  for (let i = 0; i < bytes.length; i++) {
    const digit = bytes[i]! - DIGIT_ZERO;
    if (digit < 0 || digit > 9) return undefined;
    value = value * 10 + digit;
  }
  return value;
}

/** Returns undefined if the text is not a number, or overflows or underflows a double. */
export function parseScore(bytes: Buffer): number | undefined {
  const integer = parseDigits(bytes);
  if (integer !== undefined) return integer;
  const text = bytes.toString('latin1');
  const value = parseDouble(text);
  if (value === undefined || INFINITE.test(text)) return value;
  const isTooSmall = value === 0 && DECIMAL.test(text) && SOME_DIGIT.test(text);
  return Number.isFinite(value) && !isTooSmall ? value : undefined;
}

/** Formats a score as text for clients. */
export function formatScore(score: number): string {
  if (Number.isFinite(score)) return Object.is(score, -0) ? '-0' : String(score);
  return score > 0 ? 'inf' : '-inf';
}

/** Eight bytes whose order is that of the scores, and then `spareBytes` for the caller to fill. */
export function encodeSortableScore(score: number, spareBytes = 0): Buffer {
  const bytes = Buffer.allocUnsafe(SCORE_BYTES + spareBytes);
  // Negative zero must sort as equal to zero.
  bytes.writeDoubleBE(score === 0 ? 0 : score);
  if (bytes[0]! < SIGN) bytes[0]! |= SIGN;
  else for (let i = 0; i < SCORE_BYTES; i++) bytes[i]! ^= 0xff;
  return bytes;
}

/** Reads the score with which a span begins. */
export function decodeSortableScore({ bytes, start }: ByteSpan): number {
  const isNegative = bytes[start]! < SIGN;
  for (let i = 0; i < SCORE_BYTES; i++)
    SCRATCH.setUint8(i, isNegative ? ~bytes[start + i]! : bytes[start + i]!);
  return isNegative ? SCRATCH.getFloat64(0) : -SCRATCH.getFloat64(0);
}

/** Returns the smallest bytes that sort after every name that begins with this score. */
export function bytesAfter(score: number): Buffer {
  const bytes = encodeSortableScore(score);
  bytes.writeBigUInt64BE(bytes.readBigUInt64BE() + 1n);
  return bytes;
}

/** One end of a range of scores. */
export interface ScoreBound {
  readonly score: number;
  readonly isExclusive: boolean;
}

function parseBound(bytes: Buffer): ScoreBound | undefined {
  const text = bytes.toString('latin1');
  const isExclusive = text.startsWith('(');
  // As in Redis, leading whitespace is ignored, and an empty string is 0.
  const number = text.slice(isExclusive ? 1 : 0).replace(/^[ \t\n\v\f\r]*/, '');
  const score = number === '' ? 0 : parseDouble(number);
  return score === undefined ? undefined : { score, isExclusive };
}

export interface ScoreInterval {
  readonly min: ScoreBound;
  readonly max: ScoreBound;
}

export function parseScoreRange(min: Buffer, max: Buffer): ScoreInterval | ErrorReply {
  const [from, to] = [parseBound(min), parseBound(max)];
  return from === undefined || to === undefined ? NO_FLOATS : { min: from, max: to };
}
