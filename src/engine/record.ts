/** The record that engines store, and the ranges of key hashes by which records are found. */

/** The record under a key. */
export interface EngineRecord {
  readonly value: Buffer;
  /** The order of writes in the group's log (or a hybrid timestamp in quorum buckets). At most 2^53 - 1. */
  readonly version: number;
  /** Wall-clock milliseconds since 1970; 0 = never. At most 2^53 - 1. */
  readonly expiresAtMs: number;
}

/** Key hashes from `fromKeyHash` (inclusive) to `toKeyHash` (exclusive). */
export interface KeyHashRange {
  readonly fromKeyHash: number;
  readonly toKeyHash: number;
}
