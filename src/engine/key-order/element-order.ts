/**
 * The order of the elements of collections, whose keys begin with their slot. The nth element is found as fast as one with a
 * known key.
 *
 * Commands of the log depend on this order, so it must always be available: a missing or damaged order is rebuilt synchronously,
 * however many keys there are. An order that is kept only in memory is built when the node starts.
 *
 * Invariant: the order has exactly the keys of its engine.
 */

import type { ScratchBuffer } from '../../base/encoding/scratch-buffer.js';
import { compareBytes, countSharedBytes, encodeLatin1, sliceBytes } from '../../base/encoding/short-bytes.js';
import { COLLECTION_PREFIX_BYTES, hashElementKey, slotPrefix } from '../../base/key-mapping.js';
import { type KeyRange, rangeBefore, toKeyRange } from '../../base/key-range.js';
import type { Engine, KeyRanks, OrderVisitor } from '../types.js';
import { KeyOrder } from './key-order.js';
import type { PageCache } from './page-cache.js';

const NOTHING = Buffer.alloc(0);

interface Batch {
  /** The new keys that are not in the tree yet. Keys that arrive in ascending order need no sorting, and are added at once. */
  readonly pending: string[];
  /** The last key that was added at once. It is only a hint, so it is not copied. */
  greatest: Buffer;
  /** The collection that was looked up last, and whether the tree had none of its keys then. */
  prefix: Buffer;
  isNew: boolean;
}

export class ElementOrder extends KeyOrder implements KeyRanks {
  readonly ranks: KeyRanks = this;
  readonly #engine: Engine;
  #isChecked = false;
  #batch: Batch | undefined;

  constructor(engine: Engine, pages: Engine, cache?: PageCache) {
    super(engine, pages, cache);
    this.#engine = engine;
  }

  batch<Result>(work: () => Result): Result {
    if (this.#batch !== undefined) return work();
    const pending: string[] = [];
    this.#batch = { pending, greatest: NOTHING, prefix: NOTHING, isNew: false };
    try {
      return work();
    } finally {
      this.#batch = undefined;
      this.#addAll(pending);
    }
  }

  override add(key: Buffer): void {
    const batch = this.#batch;
    if (batch === undefined) super.add(key);
    else if (compareBytes(key, batch.greatest) < 0) batch.pending.push(key.toString('latin1'));
    else {
      batch.greatest = key;
      super.add(key);
    }
  }

  /** Filling a new collection would otherwise spend a third of its time on searching the disk for each key. */
  override isNewInBatch(key: Buffer): boolean {
    const batch = this.#batch;
    if (batch === undefined || !this.isBuilt || !this.#isChecked) return false;
    if (countSharedBytes(key, batch.prefix) < COLLECTION_PREFIX_BYTES) {
      const prefix = sliceBytes(key, 0, Math.min(key.length, COLLECTION_PREFIX_BYTES));
      batch.isNew = this.excludesRange(toKeyRange({ prefix }));
      batch.prefix = prefix;
    }
    return batch.isNew;
  }

  override addIfNew(key: Buffer): boolean {
    if (this.#batch !== undefined || !this.isBuilt) return false;
    let isNew = false;
    this.attempt(() => {
      isNew = this.tree.add(key);
    });
    return isNew;
  }

  override remove(key: Buffer): void {
    this.#flush();
    super.remove(key);
  }

  #flush(): void {
    const pending = this.#batch?.pending;
    if (pending !== undefined && pending.length > 0) this.#addAll(pending.splice(0));
  }

  /** Sorted keys visit each page once, also in a tree that is larger than the cache. */
  #addAll(keys: string[]): void {
    for (const key of keys.sort()) super.add(encodeLatin1(key));
  }

  protected override hashKey(key: Buffer): number {
    return hashElementKey(key);
  }

  protected override clearOne(slot: number): void {
    if (this.isStarted)
      this.attempt(() => this.tree.removeRange({ from: slotPrefix(slot), to: slotPrefix(slot + 1) }));
  }

  /** Adds a few thousand more keys to the tree. Returns whether more remain. */
  advance(): boolean {
    this.advanceBuild();
    return !this.isBuilt;
  }

  /** Brings the tree up to date: adds pending keys and finishes building it. Must be called before each use. */
  #finish(): void {
    this.#flush();
    while (this.advance());
    if (this.#isChecked) return;
    this.#isChecked = true;
    // A store that was rebuilt may have lost records.
    this.attempt(() => {
      if (this.tree.keyCount !== this.#engine.keyCount()) this.restartBuild();
    });
    while (this.advance());
  }

  override walk(
    range: KeyRange,
    isReverse: boolean,
    visitor: OrderVisitor,
    scratch?: ScratchBuffer,
  ): boolean {
    let rest = range;
    let last: Buffer | undefined;
    const visit = (key: Buffer): boolean => {
      last = key;
      return visitor(key);
    };
    for (;;) {
      this.#finish();
      if (this.attempt(() => this.tree.walk(rest, isReverse, visit, scratch))) return true;
      // The tree was lost. The walk resumes after the last visited key in a rebuilt tree.
      if (last !== undefined) rest = rangeBefore(range, sliceBytes(last), !isReverse);
      last = undefined;
    }
  }

  findRank(key: Buffer): number {
    return this.#query(() => this.tree.findRank(key));
  }

  keyAt(rank: number): Buffer | undefined {
    return this.#query(() => this.tree.keyAt(rank));
  }

  #query<Result>(read: () => Result): Result {
    const results: Result[] = [];
    do this.#finish();
    while (!this.attempt(() => results.push(read())));
    return results[0]!;
  }
}
