/**
 * Encodes the values of a key or an index as text. Each value is a type letter, its content and `#`.
 *
 * Invariants:
 * - the UTF-8 bytes of two encodings sort as their tuples do, because no content has a byte below `%`;
 * - one encoding is a prefix of another only if its tuple is;
 * - null sorts before all other values. Only an index has it, and `encodeTuple` rejects it.
 */
import { encodeScalar, NULL_PART } from '../../base/encoding/key-scalars.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { getTypeTag } from '../json/values.js';

type Scalar = string | number | boolean;

export { NULL_PART };
/** Every other value sorts after this text, and null before it. */
export const AFTER_NULL = 'b';

const SIGN_BIT = 1n << 63n;
const ALL_BITS = (1n << 64n) - 1n;
const DOUBLE = new DataView(new ArrayBuffer(8));

export function isDate(value: unknown): value is Date {
  return typeof value === 'object' && getTypeTag(value) === 'Date';
}

/** Returns the form that a value has in JSON, or undefined if it cannot be part of a key. */
export function toKeyScalar(value: unknown): Scalar | undefined {
  if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') return value;
  return isDate(value) ? (value.toJSON() ?? undefined) : undefined;
}

/** The ISO text of other years begins with a sign, which would sort it before all other dates. */
export function checkKeyDate(value: unknown): void {
  const year = isDate(value) ? value.getUTCFullYear() : 0;
  if (year < 0 || year > 9999)
    throw new QuoinError('WRONG_ARGUMENTS', 'a date in a key or an index must have a year from 0 to 9999');
}

function encodePart(part: unknown): string {
  checkKeyDate(part);
  const encoded = encodeScalar(toKeyScalar(part));
  if (encoded !== undefined) return encoded;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    'each value of a key or an index must be well-formed text, a number, a boolean or a date',
  );
}

function decodePart(text: string): Scalar | null {
  if (text === 'a') return null;
  const content = text.slice(1);
  if (text.startsWith('s')) return decodeURIComponent(content);
  if (text.startsWith('b')) return content === '1';
  const bits = BigInt(`0x${content}`);
  DOUBLE.setBigUint64(0, bits ^ (bits < SIGN_BIT ? ALL_BITS : SIGN_BIT));
  return DOUBLE.getFloat64(0);
}

/** Returns the value that begins at `start`, or undefined for malformed text, which another program may have put into a key. */
export function tryDecodePart(text: string, start = 0): Scalar | null | undefined {
  try {
    return decodePart(text.slice(start, text.indexOf('#', start)));
  } catch {
    return undefined;
  }
}

export function encodeTuple(parts: readonly unknown[]): string {
  let text = '';
  for (const part of parts) text += encodePart(part);
  return text;
}

/** Encodes the values of an index, which may be null. */
export function encodeIndexTuple(parts: readonly unknown[]): string {
  let text = '';
  for (const part of parts) text += part === null ? NULL_PART : encodePart(part);
  return text;
}

export function decodeTuple(text: string): (Scalar | null)[] {
  return text.split('#').slice(0, -1).map(decodePart);
}

/** Returns the length of the first `count` values of an encoded tuple, or of all that it has. */
export function findTupleEnd(text: string, count: number): number {
  let end = 0;
  for (let left = count; left > 0; left--) end = text.indexOf('#', end) + 1 || text.length;
  return end;
}

/** Returns whether one of the values at these positions of an encoded tuple is null. */
export function hasNullAt(text: string, from: number, to: number): boolean {
  return text.includes(NULL_PART) && text.split('#', to).includes('a', from);
}

/** Returns a primary key as `get` takes it: a single value needs no tuple. */
export function decodeRowKey(id: string): Scalar | Scalar[] | undefined {
  const values = decodeTuple(id) as Scalar[];
  return values.length > 1 ? values : values[0];
}

/** Formats an encoded tuple for a message. */
export function quoteTuple(text: string): string {
  return JSON.stringify(decodeTuple(text));
}

/** Throws KEY_TOO_LARGE. No row has such a key, so no lookup needs one. */
export function checkKeyLength(subject: string, bytes: number): void {
  if (bytes > LIMITS.maxKeyBytes)
    throw new QuoinError('KEY_TOO_LARGE', `${subject} is longer than a key of ${LIMITS.maxKeyBytes} bytes`, {
      remedy: 'Limit the length of the value before the call.',
    });
}

/** A row that is older than an index may have values that no key can hold: too long ones, or malformed text. */
export function isUnindexable(error: unknown): error is QuoinError {
  return hasErrorCode(error, 'KEY_TOO_LARGE', 'WRONG_ARGUMENTS');
}

export function ignoreUnindexable(error: unknown): undefined {
  if (!isUnindexable(error)) throw error;
}

/** Encodes values of a lookup. Long text is rejected before it is escaped, because it may come from a request. */
export function encodeArgument(subject: string, parts: readonly unknown[]): string {
  for (const part of parts) if (typeof part === 'string') checkKeyLength(subject, part.length);
  return encodeTuple(parts);
}

export interface ParsedKey {
  readonly values: readonly unknown[];
  readonly encoded: string;
}

/** Parses an argument that has a value for each field. */
export function parseLookupKey(fields: readonly string[], key: unknown): ParsedKey {
  const values: unknown[] = Array.isArray(key) ? [...(key as unknown[])] : [key];
  if (values.length === fields.length) return { values, encoded: encodeArgument('the key', values) };
  throw new QuoinError('WRONG_ARGUMENTS', `the key must have the values of [${fields.join(', ')}]`);
}

/** Checks an argument that has values for the first fields. */
export function checkLeadingTuple(option: string, fields: readonly string[], parts: unknown = []): unknown[] {
  if (Array.isArray(parts) && parts.length <= fields.length) return [...(parts as unknown[])];
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `${option} must be an array with the first values of [${fields.join(', ')}]`,
  );
}

export function encodeLeadingTuple(option: string, fields: readonly string[], parts: unknown): string {
  return encodeArgument(option, checkLeadingTuple(option, fields, parts));
}
