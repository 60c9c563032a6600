/**
 * The latest RDB version and the types of values that RESTORE accepts at level 1. They never change.
 *
 * Legacy: only entries of level 1 (Quoin 0.3) need this file. It stays as long as logs of that level are read.
 */

export const LATEST_VERSION = 12;

const FORM = {
  string: 0,
  list: 1,
  set: 2,
  hash: 4,
  sortedSet: 5,
  integers: 11,
  stream1: 15,
  compactHash: 16,
  compactSortedSet: 17,
  compactList: 18,
  stream2: 19,
  compactSet: 20,
  stream3: 21,
} as const;

export const LEVEL_1_TYPES: ReadonlySet<number> = new Set(Object.values(FORM));
