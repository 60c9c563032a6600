/** The contract between a collection and the key space that has its elements (`element-space.ts`). */
import type { KeyRange } from '../../base/key-range.js';
import type { EngineRecord, OrderVisitor } from '../../engine/types.js';
import type { JoinedStrings } from '../pieces/joined-strings.js';
import type { CollectionId } from './element-keys.js';
import type { ListIndex } from './list-index.js';

/** The records of all collections of a bucket, by key (`element-keys.ts`). */
export interface Elements {
  readonly joined: JoinedStrings;
  /** Only a trial has one. */
  readonly listIndex: ListIndex | undefined;
  /** Does the present command pay for what it reads, as a script does? */
  readonly isMetered: boolean;
  newId(slot: number): CollectionId;
  read(key: Buffer): EngineRecord | undefined;
  has(key: Buffer): boolean;
  write(key: Buffer, value: Buffer, expiresAtMs: number): void;
  /** False: there was none. */
  erase(key: Buffer): boolean;
  /**
   * Removes the keys from `from` to before `to`, of which there are `count`. Many are removed later, in slices: the caller must not look at that
   * range or write to it again.
   */
  discardRange(slot: number, from: Buffer, to: Buffer, count: number): void;
  /** Removes all elements of the collection with this stored metadata. Many are removed later, in slices. */
  leave(slot: number, stored: Buffer): void;
  /** The ranges of a collection that `discardRange` has not emptied yet, in the order of their beginnings. */
  discardedRanges(slot: number, id: CollectionId): KeyRange[];
  /** Has an element with this expiry expired? Elements are there until they are erased. */
  isExpiredAt(expiresAtMs: number): boolean;
  /** Runs work that writes many new elements. It has the same result as without a batch, and is faster. */
  batch<Result>(work: () => Result): Result;
  /** Number of keys before this one. */
  rankOf(key: Buffer): number;
  keyAt(slot: number, rank: number): Buffer | undefined;
  walkKeys(
    slot: number,
    from: Buffer,
    to: Buffer | undefined,
    isReverse: boolean,
    visitor: OrderVisitor,
  ): void;
}
