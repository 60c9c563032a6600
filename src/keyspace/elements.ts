/** The contract between a collection and the key space that has its elements (`element-space.ts`). */
import type { KeyRange } from '../base/key-range.js';
import type { EngineRecord } from '../engine/record.js';
import type { BlockSlice, OrderVisitor, SliceRequest } from '../engine/types.js';
import type { CollectionId } from './element-keys.js';
import type { JoinedStrings } from './joined-strings.js';
import type { ListIndex } from './list-index.js';

/** The records of all collections of a bucket, by key (`element-keys.ts`). */
export interface Elements {
  readonly joined: JoinedStrings;
  /** Set only in a trial run, such as that of a script. */
  readonly listIndex: ListIndex | undefined;
  /** Whether the current command is charged for what it reads, as in a script. */
  readonly isMetered: boolean;
  /** The bytes of the keys and values of all elements of the bucket on this node. */
  readonly storedBytes: number;
  /** Whether the current command is a read that only this replica runs, for a client or in the trial of a script. */
  readonly isLocalRead: boolean;
  /** Returns whether elements of the slot are damaged on every replica. */
  hasLoss(slot: number): boolean;
  newId(slot: number): CollectionId;
  read(key: Buffer): EngineRecord | undefined;
  /** Returns the length of an element's value, if possible without reading it. */
  measureValue(key: Buffer): number;
  has(key: Buffer): boolean;
  write(key: Buffer, value: Buffer, expiresAtMs: number): void;
  /** Returns whether the element existed. */
  erase(key: Buffer): boolean;
  /**
   * Removes the `count` keys from `from` up to, but excluding, `to`. A large range is deleted later, in batches, so the caller
   * must not read or write that range again.
   */
  discardRange(slot: number, from: Buffer, to: Buffer, count: number): void;
  /** Removes all elements of the collection with this stored metadata. If there are many, they are deleted later, in batches. */
  removeElements(slot: number, stored: Buffer): void;
  /** Returns the ranges of a collection that were passed to `discardRange` and are not deleted yet, sorted by their start. */
  discardedRanges(slot: number, id: CollectionId): KeyRange[];
  /** Returns whether an element with this expiry has expired. Expired elements stay stored until they are erased. */
  isExpiredAt(expiresAtMs: number): boolean;
  /** Runs work that writes many new elements. It has the same result as without a batch, and is faster. */
  batch<Result>(work: () => Result): Result;
  /** Number of keys before this one. */
  findRank(key: Buffer): number;
  keyAt(slot: number, rank: number): Buffer | undefined;
  walkKeys(
    slot: number,
    from: Buffer,
    to: Buffer | undefined,
    isReverse: boolean,
    visitor: OrderVisitor,
  ): void;
  /** Returns the next records of a range. Returns undefined if they must be read with `walkKeys` and `read`. */
  readRange(slot: number, request: SliceRequest): BlockSlice | undefined;
}
