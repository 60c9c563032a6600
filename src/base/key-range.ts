/** Ranges of keys in the order of their bytes. A range includes its beginning, and not its end. */
import { compareBytes, sliceBytes } from './encoding/short-bytes.js';

export interface KeyRange {
  /** Inclusive. The empty key sorts before all others. */
  readonly from: Buffer;
  /** Exclusive. Undefined if the range has no upper bound. */
  readonly to: Buffer | undefined;
}

/** A range as the caller specifies it. An empty `to` means no upper bound. */
export interface KeyRangeOptions {
  readonly from?: Buffer | undefined;
  readonly to?: Buffer | undefined;
  /** Only keys that begin with this. */
  readonly prefix?: Buffer | undefined;
}

const NOTHING = Buffer.alloc(0);
const ZERO = Buffer.alloc(1);

function later(one: Buffer, other: Buffer): Buffer {
  return compareBytes(one, other) < 0 ? other : one;
}

function earlierEnd(one: Buffer | undefined, other: Buffer | undefined): Buffer | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return compareBytes(one, other) < 0 ? one : other;
}

/** Returns the first key after all keys with this prefix, or undefined if there is none. */
export function endOfPrefix(prefix: Buffer): Buffer | undefined {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  if (length === 0) return undefined;
  const end = sliceBytes(prefix, 0, length);
  end[length - 1]! += 1;
  return end;
}

export function toKeyRange({ from = NOTHING, to = NOTHING, prefix = NOTHING }: KeyRangeOptions): KeyRange {
  return {
    from: later(from, prefix),
    to: earlierEnd(to.length === 0 ? undefined : to, endOfPrefix(prefix)),
  };
}

export function startsWithBytes(key: Buffer, prefix: Buffer): boolean {
  return prefix.equals(key.subarray(0, prefix.length));
}

export function findCommonPrefix(one: Buffer, other: Buffer): Buffer {
  let length = 0;
  while (length < one.length && one[length] === other[length]) length++;
  return one.subarray(0, length);
}

/** Returns a prefix, as long as possible, that all keys of a range share. */
export function findRangePrefix({ from, to }: KeyRange): Buffer {
  if (to === undefined) return NOTHING;
  const common = findCommonPrefix(from, to);
  const longer = from.subarray(0, common.length + 1);
  return endOfPrefix(longer)?.equals(to) === true ? longer : common;
}

export function isInRange({ from, to }: KeyRange, key: Buffer): boolean {
  return from.compare(key) <= 0 && (to === undefined || key.compare(to) < 0);
}

export function isEmptyRange({ from, to }: KeyRange): boolean {
  return to !== undefined && from.compare(to) >= 0;
}

/** Returns the part of a range that remains when the next key to read is `next`. `isReverse` means that the range is read backwards. */
export function restOfRange({ from, to }: KeyRange, next: Buffer, isReverse: boolean): KeyRange {
  return isReverse
    ? { from, to: earlierEnd(to, Buffer.concat([next, ZERO])) }
    : { from: later(from, next), to };
}

/** The part of a range that comes before `next`, in the order in which it is read. */
export function rangeBefore({ from, to }: KeyRange, next: Buffer, isReverse: boolean): KeyRange {
  return isReverse
    ? { from: later(from, Buffer.concat([next, ZERO])), to }
    : { from, to: earlierEnd(to, next) };
}
