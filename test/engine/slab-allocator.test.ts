/** Slab capacity for records of various sizes, and what happens to records when it is exhausted. */
import { describe, expect, test, vi } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { LIMITS } from '../../src/base/limits.js';
import { RecordStore } from '../../src/engine/memory/record-store.js';
import {
  CELL_REFERENCES,
  cellBytesFor,
  cellsOfNewSlab,
  MAX_CELL_BYTES,
  MAX_SLABS,
  SlabAllocator,
} from '../../src/engine/memory/slab-allocator.js';

const GIB = 1024 ** 3;
const ALL_SIZES = [...new Set(Array.from({ length: MAX_CELL_BYTES - 23 }, (_, i) => cellBytesFor(i + 24)))];

/** Returns the bytes held when slab numbers run out, while all record sizes grow in the proportions of `weights`. */
function roomFor(sizes: readonly number[], weights: readonly number[], fine: boolean): number {
  const classes = sizes.map((cellBytes, i) => ({ cellBytes, weight: weights[i]!, bytes: 0 }));
  let total = 0;
  for (let taken = 0; taken < MAX_SLABS; taken++) {
    let next = classes[0]!;
    for (const candidate of classes)
      if (candidate.bytes / candidate.weight < next.bytes / next.weight) next = candidate;
    const bytes = cellsOfNewSlab(next.cellBytes, next.bytes, taken, fine) * next.cellBytes;
    next.bytes += bytes;
    total += bytes;
  }
  return total;
}

describe('the numbers of slabs', () => {
  test('last for 16 GiB of records in any mix of sizes, under a bound of memory and without', () => {
    const random = new SeededRandom('mixes');
    const mixes = [ALL_SIZES.map(() => 1), ALL_SIZES, ALL_SIZES.map(() => 1 + random.integer(1000))];
    for (const fine of [true, false])
      for (const weights of mixes) expect(roomFor(ALL_SIZES, weights, fine)).toBeGreaterThan(16 * GIB);
    for (const size of ALL_SIZES) expect(roomFor([size], [1], true)).toBeGreaterThan(16 * GIB);
  });
});

describe('a store with few slabs left', () => {
  const key = Buffer.from('key');
  const sizes = [10, 100, 1000, 5000, 200, 10, 2000];

  function put(store: RecordStore, size: number, version: number): number {
    return store.allocate(0, key, Buffer.alloc(size, version), version, 0, 0, false);
  }

  test('keeps small records outside when there is none, and in slabs again once there are some', () => {
    const store = new RecordStore({ ownWords: 0, fine: true, firstSlab: MAX_SLABS - 3 });
    const references = sizes.map((size, i) => put(store, size, i + 1));
    const isOutside = references.map((reference) => reference >= CELL_REFERENCES);
    expect(isOutside).toEqual([false, false, false, true, true, false, true]);
    for (const [i, reference] of references.entries()) {
      expect(store.value(reference)).toEqual(Buffer.alloc(sizes[i]!, i + 1));
      expect(store.version(reference)).toBe(i + 1);
    }
    for (const reference of references) store.free(reference);
    expect(store.memoryBytes).toBe(0);
    expect(put(store, 2000, 1)).toBeLessThan(CELL_REFERENCES);
  });

  test('reports that it is full while it still has space for writes in flight', () => {
    const nearlyFull = (slabsLeft: number): boolean => {
      const store = new RecordStore({ ownWords: 0, fine: true, firstSlab: MAX_SLABS - slabsLeft });
      put(store, 100, 1);
      return store.isFull;
    };
    expect(nearlyFull(LIMITS.reservedSlabs + 1)).toBe(false);
    expect(nearlyFull(LIMITS.reservedSlabs)).toBe(true);
  });

  test('is full when many small records are outside, although there are free cells of other sizes', () => {
    const store = new RecordStore({ ownWords: 0, fine: true, firstSlab: MAX_SLABS });
    vi.spyOn(SlabAllocator.prototype, 'isNearlyFull', 'get').mockReturnValue(false);
    const references = Array.from({ length: LIMITS.maxRecordsOutsideSlabs }, () => put(store, 10, 1));
    expect(store.isFull).toBe(true);
    store.free(references[0]!);
    expect(store.isFull).toBe(false);
    // A large record does not mean that the store is full.
    put(store, MAX_CELL_BYTES, 1);
    expect(store.isFull).toBe(false);
    vi.restoreAllMocks();
  });

  test('moves records out of sparse slabs', () => {
    const store = new RecordStore({ ownWords: 0, fine: true, firstSlab: MAX_SLABS - 9 });
    let references = Array.from({ length: 400 }, (_, i) => put(store, 100, i));
    const full = store.memoryBytes;
    for (const reference of references.filter((_, i) => i % 4 > 0)) store.free(reference);
    references = references.filter((_, i) => i % 4 === 0);
    while (store.compact(10, (from, to) => references.splice(references.indexOf(from), 1, to)) > 0);
    expect(store.memoryBytes).toBeLessThan(full * 0.7);
    expect(references.map((reference) => store.version(reference))).toEqual(
      Array.from({ length: 100 }, (_, i) => i * 4),
    );
  });
});
