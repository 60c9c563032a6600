/**
 * A set of damaged ranges of key hashes. Each write into a range splits it, so there may be millions, and they are kept in chunks.
 *
 * Invariant: the ranges are sorted and disjoint, and no range or chunk is empty.
 */
import { invariant } from '../../base/errors.js';
import { KEY_HASH_END, keyHashToSlot, slotToFirstKeyHash } from '../../base/slots.js';
import type { KeyHashRange } from '../record.js';

export interface DamagedPart extends KeyHashRange {
  /** Key of the damaged record; undefined: it is unknown which keys were there. */
  readonly key: Buffer | undefined;
  /** Version of the damaged record; 0: unknown. */
  readonly version: number;
  /** No replica has the data any more. */
  isLost: boolean;
  /** The records in this range are right, but others may be missing. */
  readonly isDoubt?: true;
}

const MAX_CHUNK_RANGES = 512;
/** Repairs look at the damage in every tick, and only count the lost ranges. */
const MAX_SAMPLED_RANGES = 64;

/** Returns the first position below `length` whose range ends after this key hash, or else `length`. */
function searchEnd(length: number, keyHash: number, getRange: (position: number) => KeyHashRange): number {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (getRange(middle).toKeyHash > keyHash) high = middle;
    else low = middle + 1;
  }
  return low;
}

export class DamagedRanges {
  readonly #chunks: DamagedPart[][] = [];
  #repairableCount = 0;
  size = 0;

  /** Returns where the first range that ends after this key hash is, or would be. */
  #locate(keyHash: number): { readonly chunk: number; readonly at: number } {
    const chunks = this.#chunks;
    const chunk = searchEnd(chunks.length - 1, keyHash, (position) => chunks[position]!.at(-1)!);
    const ranges = chunks[chunk] ?? [];
    return { chunk, at: searchEnd(ranges.length, keyHash, (position) => ranges[position]!) };
  }

  /** Returns the first range that overlaps these key hashes. */
  find(from: number, to = from + 1): DamagedPart | undefined {
    if (this.size === 0) return undefined;
    const { chunk, at } = this.#locate(from);
    const range = this.#chunks[chunk]![at];
    return range !== undefined && range.fromKeyHash < to ? range : undefined;
  }

  *list(from: number, to: number): Generator<DamagedPart> {
    for (let range = this.find(from, to); range !== undefined; range = this.find(range.toKeyHash, to))
      yield range;
  }

  *listRepairable(from: number, to: number): Generator<DamagedPart> {
    if (this.#repairableCount > 0) for (const range of this.list(from, to)) if (!range.isLost) yield range;
  }

  /** Yields a limited number of lost ranges in the slots that are held, and at most one for a slot. */
  *sampleLost(isHeld: (slot: number) => boolean): Generator<DamagedPart> {
    if (this.size === this.#repairableCount) return;
    let left = MAX_SAMPLED_RANGES;
    for (let slot = 0; left > 0 && slotToFirstKeyHash(slot) < KEY_HASH_END; slot++) {
      if (!isHeld(slot)) continue;
      const range = this.find(slotToFirstKeyHash(slot), KEY_HASH_END);
      if (range === undefined) return;
      slot = Math.max(slot, keyHashToSlot(range.fromKeyHash));
      if (!range.isLost || !isHeld(slot)) continue;
      yield range;
      left--;
      slot = keyHashToSlot(range.toKeyHash - 1);
    }
  }

  /** Returns the number of ranges that end between these key hashes. */
  countEnds(from: number, to: number): number {
    const [first, last] = [this.#locate(from), this.#locate(to - 1)];
    let count = last.at - first.at;
    for (let chunk = first.chunk; chunk < last.chunk; chunk++) count += this.#chunks[chunk]!.length;
    return count;
  }

  /** Replaces what the range overlaps. Adjacent ranges are merged, because there may be thousands of slots. */
  add(range: DamagedPart): void {
    if (range.fromKeyHash >= range.toKeyHash) return;
    const [before, after] = [this.find(range.fromKeyHash - 1), this.find(range.toKeyHash)];
    const { fromKeyHash } = before?.isLost === range.isLost ? before : range;
    const { toKeyHash } = after?.isLost === range.isLost ? after : range;
    this.clear(fromKeyHash, toKeyHash);
    this.#insert({ ...range, fromKeyHash, toKeyHash });
  }

  /** Returns whether a range overlapped these key hashes. */
  clear(from: number, to: number): boolean {
    const overlapping = from < to ? [...this.list(from, to)] : [];
    for (const range of overlapping) {
      this.#remove(range);
      if (range.fromKeyHash < from) this.#insert({ ...range, toKeyHash: from });
      if (range.toKeyHash > to) this.#insert({ ...range, fromKeyHash: to });
    }
    return overlapping.length > 0;
  }

  markLost(range: DamagedPart): void {
    if (!range.isLost && this.find(range.fromKeyHash) === range) this.#repairableCount--;
    range.isLost = true;
  }

  #insert(range: DamagedPart): void {
    const { chunk, at } = this.#locate(range.fromKeyHash);
    if (this.size === 0) this.#chunks.push([]);
    const ranges = this.#chunks[chunk]!;
    invariant(range.toKeyHash <= (ranges[at]?.fromKeyHash ?? Infinity), 'damaged ranges overlap');
    ranges.splice(at, 0, range);
    if (ranges.length > MAX_CHUNK_RANGES)
      this.#chunks.splice(chunk + 1, 0, ranges.splice(MAX_CHUNK_RANGES / 2));
    this.size++;
    if (!range.isLost) this.#repairableCount++;
  }

  #remove(range: DamagedPart): void {
    const { chunk, at } = this.#locate(range.fromKeyHash);
    const ranges = this.#chunks[chunk]!;
    ranges.splice(at, 1);
    if (ranges.length === 0) this.#chunks.splice(chunk, 1);
    this.size--;
    if (!range.isLost) this.#repairableCount--;
  }
}
