/**
 * Keeps ranges of elements that were read recently, for all buckets of a node, and evicts the least recently used.
 *
 * A watchdog may interrupt a script's read at any point, so each step here leaves the cache usable.
 *
 * Invariants:
 * - the ranges of an index do not overlap;
 * - a range that a read can find is also found by a write, which notes its key there or removes the range.
 */
import { compareBytes } from '../../base/encoding/short-bytes.js';
import { invariant } from '../../base/errors.js';
import { hashCollectionPrefix } from '../../base/key-mapping.js';
import { LIMITS } from '../../base/limits.js';
import { copyUnpooled } from '../../base/memory/retained-bytes.js';
import { mix32 } from '../../base/slots.js';
import type { PackedRecords } from './packed-records.js';

/** A range is removed when more of its keys are written between two reads, so that later writes cost nothing. */
const MAX_CHANGED_KEYS = 16;
/** The objects of a range and of its block. */
const OBJECT_BYTES = 1024;
/** A full cache admits one in this many ranges. */
const ADMISSION_ODDS = 16;
const NO_RANGES: readonly CachedRange[] = [];

export class CachedRange {
  readonly index: RangeIndex;
  readonly from: Buffer;
  readonly to: Buffer;
  /** All records from `from` up to, but excluding, `to`, except for the changes of `changedKeys`. */
  readonly block: PackedRecords;
  /** The keys that were written or removed after the block was built, in Latin-1. */
  readonly changedKeys: string[] = [];

  constructor(index: RangeIndex, from: Buffer, to: Buffer, block: PackedRecords) {
    this.index = index;
    this.from = from;
    this.to = to;
    this.block = block;
  }

  get memoryBytes(): number {
    return OBJECT_BYTES + this.from.length + this.to.length + this.block.memoryBytes;
  }
}

export class RangeCache {
  readonly #maxBytes: number;
  /** The least recently used comes first. */
  readonly #ranges = new Set<CachedRange>();
  #candidateCount = 0;
  memoryBytes = 0;

  constructor(maxBytes: number = LIMITS.maxCachedRangeBytes) {
    this.#maxBytes = maxBytes;
  }

  /**
   * Returns whether a new range with this many bytes of records should be cached. Replacing a range costs about as much as reading
   * one, and is for nothing if the new one is not read again. So a full cache draws lots, which a range that is read often soon wins.
   */
  admits(recordBytes: number): boolean {
    // The factor leaves space for the offsets.
    if (this.memoryBytes + 2 * (OBJECT_BYTES + recordBytes) <= this.#maxBytes) return true;
    return mix32(++this.#candidateCount) % ADMISSION_ODDS === 0;
  }

  /** Adds a range, or marks it as the most recently used. */
  use(range: CachedRange): void {
    this.forget(range);
    this.#ranges.add(range);
    this.memoryBytes += range.memoryBytes;
    if (this.memoryBytes <= this.#maxBytes) return;
    for (const oldest of this.#ranges) {
      if (this.memoryBytes <= this.#maxBytes || oldest === range) return;
      oldest.index.remove(oldest);
    }
  }

  forget(range: CachedRange): void {
    const { memoryBytes } = range;
    if (this.#ranges.delete(range)) this.memoryBytes -= memoryBytes;
  }
}

/** The cached ranges of one engine. Each lies within one collection. */
export class RangeIndex {
  readonly #cache: RangeCache;
  /** Sorted lists by the hash of the collection, so that a write to another collection costs one look-up. */
  readonly #lists = new Map<number, CachedRange[]>();

  constructor(cache: RangeCache) {
    this.#cache = cache;
  }

  /** Returns the first range that ends after the key. It may belong to another collection. */
  findFrom(key: Buffer): CachedRange | undefined {
    const list = this.#lists.get(hashCollectionPrefix(key)) ?? NO_RANGES;
    return list[countEnded(list, key)];
  }

  /** Returns the last range that begins before the key. It may belong to another collection. */
  findBefore(key: Buffer): CachedRange | undefined {
    const list = this.#lists.get(hashCollectionPrefix(key)) ?? NO_RANGES;
    const position = countEnded(list, key);
    const next = list[position];
    return next !== undefined && compareBytes(next.from, key) < 0 ? next : list[position - 1];
  }

  /** Adds a range where there is none. */
  add(from: Buffer, to: Buffer, block: PackedRecords): void {
    const bounds = copyUnpooled(Buffer.concat([from, to]));
    this.#insert(new CachedRange(this, bounds.subarray(0, from.length), bounds.subarray(from.length), block));
  }

  /** Gives a range a block that has all its changes. */
  update(range: CachedRange, block: PackedRecords): void {
    this.remove(range);
    this.#insert(new CachedRange(this, range.from, range.to, block));
  }

  #insert(range: CachedRange): void {
    this.#cache.use(range);
    const hash = hashCollectionPrefix(range.from);
    const list = this.#lists.get(hash) ?? [];
    const position = countEnded(list, range.from);
    const next = list[position];
    invariant(next === undefined || compareBytes(range.to, next.from) <= 0, 'two cached ranges overlap');
    list.splice(position, 0, range);
    this.#lists.set(hash, list);
  }

  touch(range: CachedRange): void {
    this.#cache.use(range);
  }

  remove(range: CachedRange): void {
    const hash = hashCollectionPrefix(range.from);
    const list = this.#lists.get(hash) ?? [];
    const position = countEnded(list, range.from);
    if (list[position] === range) list.splice(position, 1);
    if (list.length === 0) this.#lists.delete(hash);
    this.#cache.forget(range);
  }

  /** Called for each key that the engine writes or removes. */
  noteChange(key: Buffer): void {
    if (this.#lists.size === 0) return;
    const range = this.findFrom(key);
    if (range === undefined || compareBytes(key, range.from) < 0) return;
    if (range.changedKeys.push(key.toString('latin1')) > MAX_CHANGED_KEYS) this.remove(range);
  }

  clear(): void {
    for (const list of this.#lists.values()) for (const range of list) this.#cache.forget(range);
    this.#lists.clear();
  }
}

/** Returns the number of ranges that end at or before the key. */
function countEnded(list: readonly CachedRange[], key: Buffer): number {
  let low = 0;
  for (let high = list.length; low < high; ) {
    const middle = (low + high) >> 1;
    if (compareBytes(list[middle]!.to, key) <= 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
