/**
 * Runs before each test file: `toEqual` compares bytes and long lists of plain values at once. By itself it takes them apart one by one,
 * which costs a test of megabytes seconds.
 */
import { expect } from 'vitest';

/** Undefined falls back to the usual comparison. */
type Verdict = boolean | undefined;

function areEqualBytes(one: unknown, other: unknown): Verdict {
  if (!(one instanceof Uint8Array && other instanceof Uint8Array)) return undefined;
  return one.constructor === other.constructor ? Buffer.compare(one, other) === 0 : undefined;
}

function areEqualLists(one: unknown, other: unknown): Verdict {
  if (!(Array.isArray(one) && Array.isArray(other)) || one.length !== other.length) return undefined;
  for (let at = 0; at < one.length; at++) {
    const value: unknown = one[at];
    if (typeof value !== 'number' && typeof value !== 'string') return undefined;
    if (!Object.is(value, other[at])) return undefined;
  }
  return true;
}

expect.addEqualityTesters([areEqualBytes, areEqualLists]);
