/**
 * Keeps ranges of elements that were read recently, for all buckets of a node, and evicts the least recently used.
 *
 * Blocks have a fixed share of the memory budget. An evicted block is spilled to spare memory if the node has any
 * (`spilled-blocks.ts`), and its range stays in the index until that copy is lost.
 *
 * A watchdog may interrupt a script's read at any point, so each step here leaves the cache usable.
 *
 * Invariants:
 * - the ranges of an index do not overlap;
 * - a range that a read can find has a block, a copy, or both;
 * - a range that a read can find is also found by a write, which notes its key there or removes the range.
 */
import { compareBytes } from '../../base/encoding/short-bytes.js';
import { invariant } from '../../base/errors.js';
import { hashCollectionPrefix, type KeyMapping } from '../../base/key-mapping.js';
import { LIMITS } from '../../base/limits.js';
import { MEMORY_GUARD } from '../../base/memory/guard.js';
import { copyUnpooled } from '../../base/memory/retained-bytes.js';
import { mix32 } from '../../base/slots.js';
import type { PackedRecords } from './packed-records.js';
import { type BlockCopy, SpilledBlocks } from './spilled-blocks.js';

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
  block: PackedRecords | undefined;
  /** The same records in spare memory. */
  copy: BlockCopy | undefined;
  /** The keys that were written or removed after the block was built, in Latin-1. */
  readonly changedKeys: string[] = [];
  /** What the range takes while it has its block. */
  readonly memoryBytes: number;

  constructor(index: RangeIndex, from: Buffer, to: Buffer, block: PackedRecords) {
    this.index = index;
    this.from = from;
    this.to = to;
    this.block = block;
    this.memoryBytes = OBJECT_BYTES + from.length + to.length + block.memoryBytes;
  }

  loseCopy(): void {
    this.index.loseCopy(this);
  }
}

export class RangeCache {
  readonly #maxBlockBytes: number;
  /** The ranges that have their blocks. The least recently used comes first. */
  readonly #ranges = new Set<CachedRange>();
  readonly #spilled: SpilledBlocks;
  #candidateCount = 0;
  #blockBytes = 0;

  constructor(maxBlockBytes: number = LIMITS.maxCachedRangeBytes, spare = MEMORY_GUARD.spare) {
    this.#maxBlockBytes = maxBlockBytes;
    this.#spilled = new SpilledBlocks(spare);
  }

  get memoryBytes(): number {
    return this.#blockBytes + this.#spilled.memoryBytes;
  }

  /**
   * Returns whether a new range with this many bytes of records should be cached. Replacing a range costs about as much as reading
   * one, and is for nothing if the new one is not read again. So a full cache draws lots, which a range that is read often soon wins.
   */
  admits(recordBytes: number): boolean {
    // The factor leaves space for the offsets.
    if (this.#blockBytes + 2 * (OBJECT_BYTES + recordBytes) <= this.#maxBlockBytes) return true;
    return this.#spilled.requestCapacity() || this.#drawLot();
  }

  #drawLot(): boolean {
    return mix32(++this.#candidateCount) % ADMISSION_ODDS === 0;
  }

  /** Returns the block of a range. A spilled range that is read often soon keeps its block again, which saves the copying. */
  read(range: CachedRange): PackedRecords {
    if (range.block === undefined) {
      invariant(range.copy !== undefined, 'a cached range has neither a block nor a copy');
      if (!this.#drawLot()) return this.#spilled.read(range.copy, false);
      range.block = this.#spilled.read(range.copy, true);
    }
    this.use(range);
    return range.block;
  }

  /** Adds a range that has its block, or marks it as the most recently used. */
  use(range: CachedRange): void {
    this.#forgetBlock(range);
    this.#ranges.add(range);
    this.#blockBytes += range.memoryBytes;
    if (this.#blockBytes <= this.#maxBlockBytes) return;
    for (const oldest of this.#ranges) {
      if (this.#blockBytes <= this.#maxBlockBytes || oldest === range) return;
      this.#spill(oldest);
    }
  }

  #spill(range: CachedRange): void {
    if (range.block !== undefined) range.copy ??= this.#spilled.add(range, range.block);
    if (range.copy === undefined) range.index.remove(range);
    range.block = undefined;
    this.#forgetBlock(range);
  }

  forget(range: CachedRange): void {
    this.#forgetBlock(range);
    this.forgetCopy(range);
  }

  forgetCopy(range: CachedRange): void {
    const { copy } = range;
    range.copy = undefined;
    if (copy !== undefined) this.#spilled.remove(copy);
  }

  #forgetBlock(range: CachedRange): void {
    if (this.#ranges.delete(range)) this.#blockBytes -= range.memoryBytes;
  }
}

/** The cached ranges of one engine. Each lies within one collection. */
export class RangeIndex {
  readonly #cache: RangeCache;
  readonly #keyMapping: KeyMapping;
  /** For each slot, sorted lists by the hash of the collection, so that a write to another collection costs two look-ups. */
  readonly #slots = new Map<number, Map<number, CachedRange[]>>();

  constructor(cache: RangeCache, keyMapping: KeyMapping) {
    this.#cache = cache;
    this.#keyMapping = keyMapping;
  }

  #findList(key: Buffer): readonly CachedRange[] {
    return this.#slots.get(this.#keyMapping.computeSlot(key))?.get(hashCollectionPrefix(key)) ?? NO_RANGES;
  }

  /** Returns the first range that ends after the key. It may belong to another collection. */
  findFrom(key: Buffer): CachedRange | undefined {
    const list = this.#findList(key);
    return list[countEnded(list, key)];
  }

  /** Returns the last range that begins before the key. It may belong to another collection. */
  findBefore(key: Buffer): CachedRange | undefined {
    const list = this.#findList(key);
    const position = countEnded(list, key);
    const next = list[position];
    return next !== undefined && compareBytes(next.from, key) < 0 ? next : list[position - 1];
  }

  /** Adds a range where there is none. */
  add(from: Buffer, to: Buffer, block: PackedRecords): void {
    // V8 keeps short buffers on its heap, which shrinks again, unless there is a view of them.
    this.#insert(new CachedRange(this, copyUnpooled(from), copyUnpooled(to), block));
  }

  /** Gives a range a block that has all its changes. */
  update(range: CachedRange, block: PackedRecords): void {
    this.remove(range);
    this.#insert(new CachedRange(this, range.from, range.to, block));
  }

  #insert(range: CachedRange): void {
    this.#cache.use(range);
    const slot = this.#keyMapping.computeSlot(range.from);
    const lists = this.#slots.get(slot) ?? new Map<number, CachedRange[]>();
    this.#slots.set(slot, lists);
    const hash = hashCollectionPrefix(range.from);
    const list = lists.get(hash);
    if (list === undefined) {
      lists.set(hash, [range]);
      return;
    }
    const position = countEnded(list, range.from);
    const next = list[position];
    invariant(next === undefined || compareBytes(range.to, next.from) <= 0, 'two cached ranges overlap');
    list.splice(position, 0, range);
  }

  remove(range: CachedRange): void {
    const slot = this.#keyMapping.computeSlot(range.from);
    const hash = hashCollectionPrefix(range.from);
    const lists = this.#slots.get(slot);
    const list = lists?.get(hash) ?? [];
    const position = countEnded(list, range.from);
    if (list[position] === range) list.splice(position, 1);
    if (list.length === 0) lists?.delete(hash);
    if (lists?.size === 0) this.#slots.delete(slot);
    this.#cache.forget(range);
  }

  /** A range that has its block stays without its copy. */
  loseCopy(range: CachedRange): void {
    if (range.block === undefined) this.remove(range);
    else this.#cache.forgetCopy(range);
  }

  /** Called for each key that the engine writes or removes. */
  noteChange(key: Buffer): void {
    if (this.#slots.size === 0) return;
    const range = this.findFrom(key);
    if (range === undefined || compareBytes(key, range.from) < 0) return;
    if (range.changedKeys.push(key.toString('latin1')) > MAX_CHANGED_KEYS) this.remove(range);
  }

  clearSlot(slot: number): void {
    const lists = this.#slots.get(slot);
    this.#slots.delete(slot);
    for (const list of lists?.values() ?? []) for (const range of list) this.#cache.forget(range);
  }

  clear(): void {
    for (const slot of this.#slots.keys()) this.clearSlot(slot);
  }
}

/** Returns the number of ranges that end at or before the key. */
function countEnded(list: readonly CachedRange[], key: Buffer): number {
  let low = 0;
  for (let high = list.length; low < high;) {
    const middle = (low + high) >> 1;
    if (compareBytes(list[middle]!.to, key) <= 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
