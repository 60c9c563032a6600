/** Ranges of keys in the order of their bytes. A range includes its beginning, and not its end. */
import { compareBytes, sliceBytes } from './short-bytes.js';

export interface KeyRange {
  /** The empty key comes first. */
  readonly from: Buffer;
  /** Undefined: the range has no end. */
  readonly to: Buffer | undefined;
}

/** What a caller asks for. An empty `to` is no end. */
export interface RangeChoice {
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

/** The first key after all that begin with the prefix; undefined: there is none. */
export function endOfPrefix(prefix: Buffer): Buffer | undefined {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  if (length === 0) return undefined;
  const end = sliceBytes(prefix, 0, length);
  end[length - 1]! += 1;
  return end;
}

export function rangeOf({ from = NOTHING, to = NOTHING, prefix = NOTHING }: RangeChoice): KeyRange {
  return {
    from: later(from, prefix),
    to: earlierEnd(to.length === 0 ? undefined : to, endOfPrefix(prefix)),
  };
}

export function isInRange({ from, to }: KeyRange, key: Buffer): boolean {
  return from.compare(key) <= 0 && (to === undefined || key.compare(to) < 0);
}

export function isEmptyRange({ from, to }: KeyRange): boolean {
  return to !== undefined && from.compare(to) >= 0;
}

/** The part of a range that is left when the next key to read is `next`. `isReverse`: it is read from its end. */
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
