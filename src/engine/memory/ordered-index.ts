/**
 * An ordered hash table from (key hash, key) to record references, without a JavaScript object for each key.
 *
 * Idea: linear probing in which a key's home position grows with its key hash and every run of entries is kept sorted (after Amble
 * and Knuth, "Ordered hash tables", 1974, and Celis, "Robin Hood hashing", 1986). A look-up is a hash look-up, and a scan from a
 * key hash is a walk through the array. There is no wrap-around: entries that overflow the last home position continue in a tail.
 *
 * Key hashes are spread over segments, each with its own array for an aligned range of 2^depth slots (as in Fagin et al.,
 * "Extendible hashing", 1979, with slots as the hash prefix). A segment that has grown large, or whose keys crowd in a few of its
 * slots, splits in two; a segment of a single slot grows in steps. So every pause is short. The hash within a slot is uniform, so
 * probing stays short even when all keys are in one slot. A part of a slot forms one long run, which `findPosition` bisects.
 * If insertions keep shifting such a run, the segment spreads its home positions by the quantiles of its tags.
 *
 * The key hash's bits below an entry's tag are in the record; `segment.ts` has the invariants of a segment.
 */
import { KEY_HASHES_PER_SLOT } from '../../base/slots.js';
import { IndexCursor } from './index-cursor.js';
import type { RecordStore } from './record-store.js';
import {
  collectEntries,
  computeHome,
  computeQuantiles,
  computeTag,
  EMPTY_TAGS,
  FULL_ARRAY_LENGTH,
  findPosition,
  getSegmentBytes,
  layOut,
  MIN_CAPACITY,
  ROOT_COUNT,
  ROOT_DEPTH,
  ROOT_SLOTS,
  type Root,
  type Segment,
  SLOT_SCALE,
  TAG_SPAN,
} from './segment.js';

/** A segment of more than one slot splits beyond this. */
const SPLIT_ENTRIES = 2048;
/** An insertion that would move more entries than this splits a segment of several slots. */
const MAX_SHIFT = 256;
/** A segment of one slot regrows beyond this. Clustered elements share a home position, so their runs are 16 times as long as others. */
const MAX_SHIFT_IN_SLOT = 16 * MAX_SHIFT;
/** A new layout costs about as much as shifting all entries this many times. */
const SHIFTS_PER_LAYOUT = 32;
const MAX_LOAD = 0.8;
/** A segment emptier than this is laid out again, smaller. */
const MIN_LOAD = 0.25;
/** Arrays of grown segments kept for the next split, instead of being left to the garbage collector. */
const MAX_SPARE_ARRAYS = 4;
/** The reason why `#insertAt` could not insert an entry, or `none` if it did. */
type InsertResult = 'none' | 'large' | 'full' | 'crowded' | 'uneven' | 'tail';

export class OrderedIndex {
  readonly #records: RecordStore;
  #roots: (Root | undefined)[] = new Array<Root | undefined>(ROOT_COUNT).fill(undefined);
  #count = 0;
  #memoryBytes = 0;
  readonly #spareArrays: Uint32Array[] = [];
  // Result of the last seek: the position of the entry found, or the insertion point.
  #segment: Segment | undefined;
  #position = 0;
  /** The result of the reads in `prefetch`. It means nothing, but without it the compiler would remove the reads. */
  prefetched = 0;

  constructor(records: RecordStore) {
    this.#records = records;
  }

  get count(): number {
    return this.#count;
  }

  get memoryBytes(): number {
    return this.#memoryBytes + this.#spareArrays.length * FULL_ARRAY_LENGTH * 4;
  }

  #findSegment(keyHash: number): Segment | undefined {
    const slot = (keyHash * SLOT_SCALE) | 0;
    const root = this.#roots[slot >>> ROOT_DEPTH];
    return root === undefined ? undefined : root.segments[(slot & (ROOT_SLOTS - 1)) >>> root.shift];
  }

  /** The reference stored for a key hash and key; 0 when there is none. */
  find(keyHash: number, key: Uint8Array): number {
    const segment = this.#findSegment(keyHash);
    if (segment === undefined) return 0;
    const entries = segment.entries;
    const tag = computeTag(segment, keyHash);
    for (let at = findPosition(segment, tag) << 1; ; at += 2) {
      const reference = entries[at + 1]!;
      if (reference === 0 || entries[at] !== tag) return 0;
      const order = this.#records.compare(reference, keyHash, key);
      if (order >= 0) return order === 0 ? reference : 0;
    }
  }

  /** See `Engine.prefetch`. It takes two walks, so that within each no load waits for the one before it. */
  prefetch(keyHashes: Float64Array, from: number, to: number): void {
    let read = 0;
    for (let i = from; i < to; i++) {
      const keyHash = keyHashes[i]!;
      const segment = this.#findSegment(keyHash);
      if (segment === undefined) continue;
      const tag = computeTag(segment, keyHash);
      read ^= segment.entries[computeHome(tag, segment.capacity, segment.quantiles) << 1]!;
    }
    for (let i = from; i < to; i++) {
      const keyHash = keyHashes[i]!;
      const segment = this.#findSegment(keyHash);
      if (segment === undefined) continue;
      const entries = segment.entries;
      const tag = computeTag(segment, keyHash);
      const at = findPosition(segment, tag) << 1;
      const reference = entries[at + 1]!;
      if (reference !== 0 && entries[at] === tag) read ^= this.#records.touch(reference);
    }
    this.prefetched = read;
  }

  /**
   * Finds a key hash and key and remembers the position for the following call of `replaceFound`, `removeFound` or `insertAtSeek`.
   * Returns the reference; 0 when there is none.
   */
  seek(keyHash: number, key: Uint8Array): number {
    const segment = this.#findSegment(keyHash);
    this.#segment = segment;
    if (segment === undefined) return 0;
    const entries = segment.entries;
    const tag = computeTag(segment, keyHash);
    for (let at = findPosition(segment, tag) << 1; ; at += 2) {
      this.#position = at >>> 1;
      const reference = entries[at + 1]!;
      if (reference === 0 || entries[at] !== tag) return 0;
      const order = this.#records.compare(reference, keyHash, key);
      if (order >= 0) return order === 0 ? reference : 0;
    }
  }

  /** Puts another reference into the entry that `seek` found. */
  replaceFound(reference: number): void {
    this.#segment!.entries[this.#position * 2 + 1] = reference;
  }

  /** Inserts a reference at the position where `seek` found none. Key hash and key must be the ones passed to `seek`. */
  insertAtSeek(keyHash: number, key: Uint8Array, reference: number): void {
    let segment = this.#segment ?? this.#newRoot(keyHash);
    for (;;) {
      const reason = this.#insertAt(segment, this.#position, keyHash, reference);
      if (reason === 'none') break;
      this.#growSegment(segment, reason);
      this.seek(keyHash, key);
      segment = this.#segment!;
    }
    segment.count++;
    this.#count++;
  }

  #newRoot(keyHash: number): Segment {
    const slot = (keyHash * SLOT_SCALE) | 0;
    const rootIndex = slot >>> ROOT_DEPTH;
    const segment = this.#layOut(
      rootIndex * ROOT_SLOTS,
      ROOT_DEPTH,
      MIN_CAPACITY,
      EMPTY_TAGS,
      EMPTY_TAGS,
      0,
      0,
    );
    this.#roots[rootIndex] = { shift: ROOT_DEPTH, segments: [segment] };
    this.#segment = segment;
    const tag = computeTag(segment, keyHash);
    this.#position = computeHome(tag, segment.capacity, segment.quantiles);
    return segment;
  }

  /** Shifts the rest of the run right by one and writes the entry, or returns the reason why it cannot. */
  #insertAt(segment: Segment, position: number, keyHash: number, reference: number): InsertResult {
    if (segment.depth > 0 && segment.count >= SPLIT_ENTRIES) return 'large';
    if (segment.count >= segment.capacity * MAX_LOAD) return 'full';
    const entries = segment.entries;
    const at = position * 2;
    let gap = at;
    while (entries[gap + 1] !== 0) gap += 2;
    // The last position stays empty.
    if (gap + 2 >= entries.length) return 'tail';
    if (segment.depth > 0 && gap - at > MAX_SHIFT * 2) return 'large';
    if (gap - at > MAX_SHIFT_IN_SLOT * 2) {
      if (segment.quantiles === undefined && segment.count * 4 > segment.capacity) return 'crowded';
      // Keys with equal hashes cannot be spread, so a new layout waits until the shifts have cost as much.
      segment.shifted += (gap - at) >>> 1;
      if (segment.shifted > SHIFTS_PER_LAYOUT * segment.count) return 'uneven';
    }
    if (gap > at) entries.copyWithin(at + 2, at, gap);
    entries[at] = computeTag(segment, keyHash);
    entries[at + 1] = reference;
    return 'none';
  }

  /** Removes the entry that `seek` found, by moving the following ones back (Robin Hood's backward shift). */
  removeFound(): void {
    const segment = this.#segment!;
    const entries = segment.entries;
    const { capacity, quantiles } = segment;
    let hole = this.#position;
    const first = hole;
    while (entries[hole * 2 + 3] !== 0 && computeHome(entries[hole * 2 + 2]!, capacity, quantiles) <= hole)
      hole++;
    if (hole > first) entries.copyWithin(first * 2, first * 2 + 2, hole * 2 + 2);
    entries[hole * 2 + 1] = 0;
    segment.count--;
    this.#count--;
    if (segment.capacity > MIN_CAPACITY && segment.count < segment.capacity * MIN_LOAD)
      this.#rebuild(segment);
  }

  #growSegment(segment: Segment, reason: InsertResult): void {
    if (reason === 'large') this.#split(segment);
    else if (reason === 'uneven') this.#rebuild(segment, 2 * segment.count, true);
    else if (reason === 'full') this.#rebuild(segment);
    else this.#rebuild(segment, reason === 'crowded' ? segment.capacity * 2 : segment.capacity);
  }

  #split(segment: Segment): void {
    const { tags, references } = collectEntries(segment);
    const depth = segment.depth - 1;
    const count = segment.count;
    // The upper half begins where the tag's top bit is set. The range is halved, so every tag gains one bit from below.
    let middle = 0;
    while (middle < count && tags[middle]! < 0x80000000) middle++;
    for (let i = 0; i < count; i++) {
      const bit = (this.#records.keyHashBits(references[i]!) >>> (depth + 2)) & 1;
      tags[i] = (tags[i]! << 1) | bit;
    }
    const lower = this.#layOut(segment.firstSlot, depth, 0, tags, references, 0, middle);
    const upper = this.#layOut(segment.firstSlot + (1 << depth), depth, 0, tags, references, middle, count);
    this.#memoryBytes -= getSegmentBytes(segment);
    this.#reuseArray(segment.entries);
    const root = this.#roots[segment.firstSlot >>> ROOT_DEPTH]!;
    if (root.shift > depth) {
      root.segments = root.segments.flatMap((entry) => [entry, entry]);
      root.shift--;
    }
    for (let i = 0; i < root.segments.length; i++) {
      if (root.segments[i] !== segment) continue;
      const slot = (segment.firstSlot & ~(ROOT_SLOTS - 1)) + (i << root.shift);
      root.segments[i] = slot < upper.firstSlot ? lower : upper;
    }
    this.#segment = undefined;
  }

  #rebuild(segment: Segment, capacity = 0, isUneven = segment.quantiles !== undefined): void {
    const { tags, references } = collectEntries(segment);
    const quantiles = isUneven ? computeQuantiles(tags) : undefined;
    this.#replaceLayout(
      segment,
      this.#layOut(segment.firstSlot, segment.depth, capacity, tags, references, 0, segment.count, quantiles),
    );
  }

  /** Replaces a segment's entries with a new layout of the same range. */
  #replaceLayout(segment: Segment, fresh: Segment): void {
    this.#memoryBytes -= getSegmentBytes(segment);
    this.#reuseArray(segment.entries);
    segment.entries = fresh.entries;
    segment.capacity = fresh.capacity;
    segment.count = fresh.count;
    segment.quantiles = fresh.quantiles;
    segment.shifted = 0;
  }

  #layOut(
    firstSlot: number,
    depth: number,
    capacity: number,
    tags: Uint32Array,
    references: Uint32Array,
    from: number,
    to: number,
    quantiles?: Float64Array,
  ): Segment {
    const segment = layOut(this.#newArray, firstSlot, depth, capacity, tags, references, from, to, quantiles);
    this.#memoryBytes += getSegmentBytes(segment);
    return segment;
  }

  readonly #newArray = (length: number): Uint32Array => {
    const spares = this.#spareArrays;
    if (spares.length > 0 && spares[0]!.length === length) {
      const spare = spares.pop()!;
      spare.fill(0);
      return spare;
    }
    return new Uint32Array(length);
  };

  /** Keeps the array of a segment that has a new layout: most arrays have the same size, so reuse avoids fragmented memory. */
  #reuseArray(entries: Uint32Array): void {
    const spares = this.#spareArrays;
    if (entries.length === FULL_ARRAY_LENGTH && spares.length < MAX_SPARE_ARRAYS) spares.push(entries);
  }

  /** Returns whether the slot has a segment of its own that holds all entries of the index. */
  holdsOnlySlot(slot: number): boolean {
    const segment = this.#findSegment(slot * KEY_HASHES_PER_SLOT);
    return segment?.depth === 0 && segment.count === this.#count;
  }

  /** Removes every entry of a slot; `removed` gets the references in order. */
  removeSlot(slot: number, removed: (reference: number) => void): void {
    const segment = this.#findSegment(slot * KEY_HASHES_PER_SLOT);
    if (segment === undefined || segment.count === 0) return;
    const slotTags = TAG_SPAN / (1 << segment.depth);
    const firstTag = (slot - segment.firstSlot) * slotTags;
    const { tags, references } = collectEntries(segment);
    let kept = 0;
    for (let i = 0; i < segment.count; i++) {
      const tag = tags[i]!;
      if (tag >= firstTag && tag < firstTag + slotTags) {
        removed(references[i]!);
        continue;
      }
      tags[kept] = tag;
      references[kept] = references[i]!;
      kept++;
    }
    if (kept === segment.count) return;
    this.#count -= segment.count - kept;
    this.#replaceLayout(
      segment,
      this.#layOut(segment.firstSlot, segment.depth, 0, tags, references, 0, kept),
    );
  }

  clear(): void {
    this.#roots = new Array<Root | undefined>(ROOT_COUNT).fill(undefined);
    this.#count = 0;
    this.#memoryBytes = 0;
    this.#spareArrays.length = 0;
    this.#segment = undefined;
  }

  /** A cursor at the first entry of `fromKeyHash` or later. Valid until the next write. */
  cursor(fromKeyHash: number): IndexCursor {
    // A cursor would otherwise search all roots of an empty index for an entry.
    return new IndexCursor(
      this.#roots,
      this.#records,
      this.#count === 0 ? Number.POSITIVE_INFINITY : fromKeyHash,
    );
  }
}
