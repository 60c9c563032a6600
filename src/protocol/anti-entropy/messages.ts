/**
 * The messages of anti-entropy. The initiator sends requests, and the responder serves them from its records without keeping any
 * state. Every request gets one response with its id.
 *
 *   request          response          about
 *   roots            roots-answer      whole buckets
 *   compare          compare-answer    digests of the children of differing ranges
 *   list             records           key hashes and versions of small ranges; returns records that the initiator needs
 *   want             records           ranges that are empty at the initiator
 *   push             pushed            records that are newer at the initiator, or missing at the responder
 *   purge-query      purge-answer      digests of slots that hold old dead records
 *   purge            nothing           slots whose dead records are dropped for good
 *   compared         compared-answer   what was learned by a comparison (`removal-knowledge.ts`)
 *   replaced         nothing           records that were refused, since they may have been replaced
 */
import type { MutationBatch } from '../quorum/types.js';

/** A range of the Merkle tree. */
export interface RangeName {
  readonly bucketId: number;
  readonly level: number;
  readonly index: number;
  /** Number of key hashes to skip at its beginning (already done); a multiple of 4. */
  readonly skip: number;
}

/** Tells a node that still holds purged records that the slot was purged. */
export interface PurgeNote {
  readonly bucketId: number;
  readonly slot: number;
  readonly throughMs: number;
}

export interface RootOfBucket {
  readonly bucketId: number;
  readonly flushedThrough: number;
  readonly low: number;
  readonly high: number;
}

export interface ComparedRange {
  readonly bucketId: number;
  readonly level: number;
  readonly index: number;
  readonly digests: readonly number[];
}

export interface ComparedResponse {
  /** A bit mask in which bit i is set if child i differs. */
  readonly differing: number;
  /** The responder's record count in each differing child, in order. Empty above the slot level. */
  readonly counts: readonly number[];
}

export interface ListedRange {
  readonly range: RangeName;
  readonly keyHashes: readonly number[];
  readonly versions: readonly number[];
  /** Sum of the digests of the listed records. */
  readonly digest: number;
}

/** Value of `RepairRangeResponse.resume` when nothing is left. */
export const WHOLE = -1;

export interface RepairRangeResponse {
  /** Indexes, in the initiator's list of key hashes, of the records that the responder wants. */
  readonly wanted: readonly number[];
  /**
   * Where the response was cut off for size, as the number of key hashes from the start of the range to skip next time. `WHOLE`
   * if it is complete.
   */
  readonly resume: number;
}

export type RepairRequest =
  | {
      readonly kind: 'roots';
      readonly id: number;
      readonly group: number;
      /** Hash of the group's members and slots: both sides must refer to the same ones. */
      readonly layout: number;
      readonly salt: number;
      readonly buckets: readonly RootOfBucket[];
    }
  | {
      readonly kind: 'compare';
      readonly id: number;
      readonly group: number;
      readonly layout: number;
      readonly salt: number;
      readonly ranges: readonly ComparedRange[];
    }
  | { readonly kind: 'list'; readonly id: number; readonly ranges: readonly ListedRange[] }
  | { readonly kind: 'want'; readonly id: number; readonly ranges: readonly RangeName[] }
  | {
      readonly kind: 'push';
      readonly id: number;
      readonly batch: MutationBatch;
      readonly notes: readonly PurgeNote[];
    }
  | {
      readonly kind: 'purge-query';
      readonly id: number;
      readonly bucketId: number;
      readonly slots: readonly number[];
      readonly digests: readonly number[];
    };

export type RepairResponse =
  /**
   * `differing` and `skipped` are indexes into the request's buckets. A bucket is skipped if the responder does not know it, or
   * knows a different flush of it. `agreed` is false if the responder has another map. `filling` is true if the responder has
   * lost its disk and is being filled.
   */
  | {
      readonly kind: 'roots-answer';
      readonly id: number;
      readonly agreed: boolean;
      readonly filling: boolean;
      readonly skipped: readonly number[];
      readonly differing: readonly number[];
    }
  /** `ranges` has one entry for each requested range, or none if the responder has another map. */
  | { readonly kind: 'compare-answer'; readonly id: number; readonly ranges: readonly ComparedResponse[] }
  | {
      readonly kind: 'records';
      readonly id: number;
      readonly batch: MutationBatch;
      readonly ranges: readonly RepairRangeResponse[];
    }
  | { readonly kind: 'pushed'; readonly id: number; readonly notes: readonly PurgeNote[] }
  /** `equal` has the indexes of the query's slots whose digests match. */
  | { readonly kind: 'purge-answer'; readonly id: number; readonly equal: readonly number[] };

export interface PurgeOrder {
  readonly kind: 'purge';
  readonly bucketId: number;
  readonly throughMs: number;
  readonly slots: readonly number[];
  readonly digests: readonly number[];
}

/** The state of one bucket after a comparison. */
export interface RemovalState {
  readonly bucketId: number;
  /** The sender has learned everything that the receiver had when the comparison began. */
  readonly hasLearned: boolean;
  /** The highest version at the sender at that time. */
  readonly version: number;
}

/** `id` is the id of the comparison's `roots` request. */
export interface ComparedMessage {
  readonly kind: 'compared' | 'compared-answer';
  readonly id: number;
  readonly buckets: readonly RemovalState[];
}

export interface NamedRecord {
  readonly key: Buffer;
  readonly version: number;
}

export interface ReplacedMessage {
  readonly kind: 'replaced';
  readonly bucketId: number;
  /** A lower bound on the time since the last use of the records that may have replaced those in `records`. */
  readonly unusedMs: number;
  readonly records: readonly NamedRecord[];
}

export type RepairMessage = RepairRequest | RepairResponse | PurgeOrder | ComparedMessage | ReplacedMessage;
