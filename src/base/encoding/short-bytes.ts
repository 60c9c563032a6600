/**
 * Operations on keys and other short byte strings. The methods of `Buffer` validate their arguments, create views or call native
 * code, which costs more than a loop over a few dozen bytes. Longer input goes to those methods.
 */

const MAX_COPIED_BYTES = 24;
/** Keys mostly differ early, so a loop that compares them may be longer. */
const MAX_COMPARED_BYTES = 64;
/** Encoding a string calls into Node.js, which costs more than the copy of an array. */
const MAX_ENCODED_BYTES = 48;

/** Copies the bytes [start, end) of `source` to position `at` of another array. */
export function copyBytes(
  source: Uint8Array,
  start: number,
  end: number,
  target: Uint8Array,
  at: number,
): void {
  if (end - start <= MAX_COPIED_BYTES) for (let i = start; i < end; i++) target[at++] = source[i]!;
  else target.set(end - start === source.length ? source : source.subarray(start, end), at);
}

export function concatBytes(first: Uint8Array, second: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(first.length + second.length);
  copyBytes(first, 0, first.length, bytes, 0);
  copyBytes(second, 0, second.length, bytes, first.length);
  return bytes;
}

/** Returns a copy of the bytes [start, end). */
export function sliceBytes(source: Uint8Array, start = 0, end = source.length): Buffer {
  const bytes = Buffer.allocUnsafe(end - start);
  copyBytes(source, start, end, bytes, 0);
  return bytes;
}

/** Returns the length of the common prefix. */
export function countSharedBytes(one: Uint8Array, other: Uint8Array): number {
  const most = Math.min(one.length, other.length);
  let shared = 0;
  while (shared < most && one[shared] === other[shared]) shared++;
  return shared;
}

/** Returns a negative number when `one` sorts first, 0 when both are equal, and otherwise a positive number. */
export function compareBytes(one: Uint8Array, other: Uint8Array): number {
  const most = Math.min(one.length, other.length);
  if (most > MAX_COMPARED_BYTES) return Buffer.compare(one, other);
  const shared = countSharedBytes(one, other);
  return shared < most ? one[shared]! - other[shared]! : one.length - other.length;
}

/** Like `Buffer.from(text, 'latin1')`. */
export function encodeLatin1(text: string): Buffer {
  const { length } = text;
  if (length > MAX_ENCODED_BYTES) return Buffer.from(text, 'latin1');
  const bytes = Buffer.allocUnsafe(length);
  for (let i = 0; i < length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}
