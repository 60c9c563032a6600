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
import { countSharedBytes, sliceBytes } from '../../base/encoding/short-bytes.js';
import { hashElementKey, slotPrefix } from '../../base/key-mapping.js';
import { type KeyRange, rangeBefore, toKeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import type { Engine, KeyRanks, OrderVisitor } from '../types.js';
import { KeyBatch } from './key-batch.js';
import { KeyOrder } from './key-order.js';
import type { PageCache } from './page-cache.js';

interface Batch {
  /** The new keys that are not in the tree yet. */
  readonly pending: KeyBatch;
  /** The key prefix of the collection that the batch has created. */
  newPrefix: Buffer | undefined;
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
    const pending = new KeyBatch();
    this.#batch = { pending, newPrefix: undefined };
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
    else {
      batch.pending.add(key);
      if (batch.pending.sizeBytes >= LIMITS.maxKeyBatchBytes) this.#flush();
    }
  }

  noteNewCollection(prefix: Buffer): void {
    // A record that the engine overlooked would be counted twice, so the order has to confirm that there is none.
    if (this.#batch !== undefined && this.excludesRange(toKeyRange({ prefix })))
      this.#batch.newPrefix = prefix;
  }

  /** Filling a new collection would otherwise spend a third of its time on searching the disk for each key. */
  override isNewInBatch(key: Buffer): boolean {
    const prefix = this.#batch?.newPrefix;
    return prefix !== undefined && countSharedBytes(key, prefix) === prefix.length;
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
    if (this.#batch !== undefined) this.#addAll(this.#batch.pending);
  }

  #addAll(keys: KeyBatch): void {
    if (keys.count === 0) return;
    if (this.isStarted) this.attempt(() => this.tree.addAll(keys));
    keys.clear();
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
