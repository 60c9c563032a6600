/** The text of one value in the key of a row or an index (`client/tables/tuples.ts`). Nodes need it to count by an index. */

/** How a client describes an index to `quoin.count-rows`, as JSON. */
export interface CountedIndex {
  /** For each field, the names that lead to its value. Null stands for any element of an array. */
  readonly paths: readonly (readonly (string | null)[])[];
  readonly isUnique: boolean;
  /** An entry with null in an earlier field is left to the client. */
  readonly nullsFrom: number;
}

export const NULL_PART = 'a#';

const DOUBLE = new DataView(new ArrayBuffer(8));
const LONE_SURROGATE = /\p{Surrogate}/u;
const UP_TO_PERCENT = /[^&-\uffff]/g;
const NEEDS_NO_ESCAPE = /^[&-\ud7ff]*$/;
const HEX_BYTES = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

function toHex(word: number): string {
  return (
    HEX_BYTES[word >>> 24]! +
    HEX_BYTES[(word >>> 16) & 255]! +
    HEX_BYTES[(word >>> 8) & 255]! +
    HEX_BYTES[word & 255]!
  );
}

/** Flips the sign bit, and all bits of a negative number, so that the digits sort as the numbers do. */
function encodeNumber(value: number): string {
  // Adding zero makes -0 equal to 0.
  DOUBLE.setFloat64(0, value + 0);
  const flip = value < 0 ? -1 : 0;
  return toHex(DOUBLE.getInt32(0) ^ (flip | (1 << 31))) + toHex(DOUBLE.getInt32(4) ^ flip);
}

/** Returns undefined for a value that no key can hold. */
export function encodeScalar(value: unknown): string | undefined {
  if (typeof value === 'boolean') return `b${Number(value)}#`;
  if (typeof value === 'number') return Number.isNaN(value) ? undefined : `n${encodeNumber(value)}#`;
  if (typeof value !== 'string') return undefined;
  if (NEEDS_NO_ESCAPE.test(value)) return `s${value}#`;
  if (LONE_SURROGATE.test(value)) return undefined;
  return `s${value.replace(UP_TO_PERCENT, (low) => `%${HEX_BYTES[low.charCodeAt(0)]!}`)}#`;
}
