/** Scores of sorted sets: numbers as Redis reads them, and bytes that have the order of the numbers. */
import { ErrorReply } from '../reply.js';

const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
const INFINITE = /^([+-]?)inf(?:inity)?$/i;
const HEXADECIMAL = /^([+-]?)0x(?=\.?[\da-f])([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i;
const SOME_DIGIT = /^[^e]*[1-9]/i;

export const SCORE_BYTES = 8;
const SIGN = 0x80;
const NO_FLOATS = ErrorReply.of('WRONG_ARGUMENTS', 'min or max is not a float');

/** As C's `strtod` reads a whole text; undefined: it is no number. */
function numberIn(text: string): number | undefined {
  if (DECIMAL.test(text)) return Number(text);
  const [isInfinite, infiniteSign] = INFINITE.exec(text) ?? [];
  if (isInfinite !== undefined) return infiniteSign === '-' ? -Infinity : Infinity;
  const hexadecimal = HEXADECIMAL.exec(text);
  if (hexadecimal === null) return undefined;
  const [, sign, whole = '', fraction = '', exponent = '0'] = hexadecimal;
  const value = Number.parseInt(`${whole}${fraction}`, 16) * 2 ** (Number(exponent) - 4 * fraction.length);
  return sign === '-' ? -value : value;
}

/** Undefined: it is no number, or none that a score can have. */
export function parseScore(bytes: Buffer): number | undefined {
  const text = bytes.toString('latin1');
  const value = numberIn(text);
  if (value === undefined || INFINITE.test(text)) return value;
  const isTooSmall = value === 0 && DECIMAL.test(text) && SOME_DIGIT.test(text);
  return Number.isFinite(value) && !isTooSmall ? value : undefined;
}

/** A score as clients see it in texts. */
export function scoreText(score: number): string {
  if (Number.isFinite(score)) return Object.is(score, -0) ? '-0' : String(score);
  return score > 0 ? 'inf' : '-inf';
}

/** Eight bytes whose order is that of the scores. */
export function sortedBytes(score: number): Buffer {
  const bytes = Buffer.allocUnsafe(SCORE_BYTES);
  // Zero has two signs and one place.
  bytes.writeDoubleBE(score === 0 ? 0 : score);
  if (bytes[0]! < SIGN) bytes[0]! |= SIGN;
  else for (let i = 0; i < SCORE_BYTES; i++) bytes[i]! ^= 0xff;
  return bytes;
}

/** The bytes that follow those of a score, whatever is behind them. */
export function bytesAfter(score: number): Buffer {
  const bytes = sortedBytes(score);
  bytes.writeBigUInt64BE(bytes.readBigUInt64BE() + 1n);
  return bytes;
}

/** One end of a range of scores. */
export interface ScoreBound {
  readonly score: number;
  readonly isExclusive: boolean;
}

function boundIn(bytes: Buffer): ScoreBound | undefined {
  const text = bytes.toString('latin1');
  const isExclusive = text.startsWith('(');
  // As in Redis, blanks before a number do not matter, and nothing is 0.
  const number = text.slice(isExclusive ? 1 : 0).replace(/^[ \t\n\v\f\r]+/, '');
  const score = number === '' ? 0 : numberIn(number);
  return score === undefined ? undefined : { score, isExclusive };
}

export interface ScoreRange {
  readonly min: ScoreBound;
  readonly max: ScoreBound;
}

export function parseScoreRange(min: Buffer, max: Buffer): ScoreRange | ErrorReply {
  const [from, to] = [boundIn(min), boundIn(max)];
  return from === undefined || to === undefined ? NO_FLOATS : { min: from, max: to };
}
