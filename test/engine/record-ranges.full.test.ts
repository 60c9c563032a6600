/** Ranges of elements on disk: cached or not, a read returns what the engine has. */
import { describe, expect, test, vi } from 'vitest';
import { getKeyMapping, toElementsBucketId } from '../../src/base/key-mapping.js';
import { SEGMENT_BYTES, SpareMemory } from '../../src/base/memory/spare-memory.js';
import { EngineHost } from '../../src/engine/engine-host.js';
import { ElementOrder } from '../../src/engine/key-order/element-order.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { RangeCache } from '../../src/engine/record-ranges/range-cache.js';
import { RangeReader } from '../../src/engine/record-ranges/range-reader.js';
import type { Engine, RecordRanges, SliceRequest } from '../../src/engine/types.js';
import { SECTION_AT, sectionPrefix } from '../../src/keyspace/element-keys.js';
import { effort } from '../support/effort.js';
import { seededRandom } from '../support/seeded-random.js';
import { hosted, simulatedStores, spyOnSearches, storesOnFiles } from './support/hosted-engine.js';

const BUCKET = { id: toElementsBucketId(0), name: 'elements', engine: 'lmdb' } as const;
const KEYS = getKeyMapping(BUCKET);
const END = 0xffff;

/** Collections with an odd number lie in another slot. */
function toKey(collection: number, position: number): Buffer {
  const id = Buffer.alloc(10);
  id.writeUInt16BE(collection + 1, 8);
  return Buffer.concat([sectionPrefix(collection % 2, id, 1), Buffer.of(position >> 8, position & 0xff)]);
}

function put(engine: Engine, key: Buffer, value: string, expiresAtMs = 0): void {
  engine.put(KEYS.computeKeyHash(key), key, Buffer.from(value), 1, expiresAtMs);
}

function fill(engine: Engine, collection: number, count: number, value = 'v'): void {
  for (let position = 0; position < count; position++) put(engine, toKey(collection, position), value);
}

/** Returns `position=value` for each record. */
function read(
  engine: Engine,
  collection: number,
  { from = 0, to = END, isReverse = false, limit = Number.POSITIVE_INFINITY } = {},
  ranges: RecordRanges = engine.ranges!,
): string[] {
  const bounds = { from: toKey(collection, from), to: toKey(collection, to) };
  const found: string[] = [];
  let request: SliceRequest | undefined = { ...bounds, isReverse, limit, areEmpty: false, readCount: 0 };
  while (request !== undefined) {
    const { block, first, end, rest }: NonNullable<ReturnType<RecordRanges['read']>> = ranges.read(request)!;
    const records = Array.from({ length: end - first }, (_, n) => {
      const key = block.keyAt(first + n, 0).toBuffer();
      const value = block.valueAt(first + n)?.toBuffer() ?? engine.get(KEYS.computeKeyHash(key), key)!.value;
      return `${key.readUInt16BE(key.length - 2)}=${value.toString()}`;
    });
    found.push(...(isReverse ? records.reverse() : records));
    request = rest;
  }
  return found;
}

test('reads follow writes, removals, cleared slots and checkpoints', async () => {
  for (let seed = 1; seed <= effort(4, 1); seed++) {
    const random = seededRandom(seed);
    const pick = (bound: number): number => Math.floor(random() * bound);
    const harness = hosted(BUCKET, simulatedStores());
    const engine = harness.engine();
    const models = [0, 1, 2].map(() => new Map<number, string>());
    for (let step = 0; step < 600; step++) {
      const collection = pick(models.length);
      const model = models[collection]!;
      const [first, isPut] = [pick(700), pick(3) > 0];
      for (let position = first + [0, 1, 1, 2, 3, 20, 300][pick(7)]!; position > first; position--) {
        const key = toKey(collection, position);
        const value = `${step}`.padEnd(pick(400) === 0 ? 3000 : pick(300));
        if (isPut) put(engine, key, value, pick(50) === 0 ? 99 : 0);
        else engine.remove(KEYS.computeKeyHash(key), key);
        if (isPut) model.set(position, value);
        else model.delete(position);
      }
      if (pick(100) === 0) {
        engine.clearSlot(1);
        models[1]!.clear();
      }
      if (pick(60) === 0) harness.beginCheckpoint();
      if (pick(30) === 0) await harness.endCheckpoint();
      const from = pick(2) * pick(900);
      const range = { from, to: pick(2) === 0 ? END : from + 1 + pick(400), isReverse: pick(2) === 0 };
      const limit = [5, 30, 256, 2000][pick(4)]!;
      const expected = [...model]
        .filter(([position]) => position >= range.from && position < range.to)
        .sort(([one], [other]) => (range.isReverse ? other - one : one - other))
        .slice(0, limit)
        .map(([position, value]) => `${position}=${value}`);
      expect(read(engine, collection, { ...range, limit }).join(), `${seed}/${step}`).toBe(expected.join());
    }
    await harness.close();
  }
});

test('keys and values on both sides of the size of a scratch buffer come back whole from LMDB', async () => {
  const harness = hosted(BUCKET, storesOnFiles());
  const sizes = [0, 3, 19, 64, 129, 496, 497, 498, 513, 2000];
  const records = sizes.flatMap((keyBytes) =>
    sizes.map((valueBytes, n) => ({
      // Short keys follow long ones and share their beginnings.
      key: Buffer.concat([
        toKey(0, 1 + (n % 2)),
        Buffer.alloc(Math.max(0, keyBytes - 2), 'k'),
        Buffer.of(n % 3 === 0 ? 0 : 255, n),
      ]),
      value: ''.padEnd(valueBytes, `${keyBytes}/${n}`),
    })),
  );
  for (const { key, value } of records) put(harness.engine(), key, value);
  await harness.restart();
  const expected = records
    .sort((one, other) => one.key.compare(other.key))
    .map(({ key, value }) => `${key.readUInt16BE(key.length - 2)}=${value}`);
  expect(read(harness.engine(), 0)).toEqual(expected);
  await harness.restart();
  expect(read(harness.engine(), 0, { isReverse: true })).toEqual(expected.reverse());
  await harness.close();
});

test('a second read looks up only the records that were written since the first', async () => {
  const harness = hosted(BUCKET, simulatedStores());
  const engine = harness.engine();
  fill(engine, 0, 600);
  read(engine, 0);
  const get = vi.spyOn(engine, 'get');
  expect(read(engine, 0, { from: 100, limit: 300, isReverse: true })).toHaveLength(300);
  expect(get).toHaveBeenCalledTimes(0);
  put(engine, toKey(0, 600), 'pushed');
  put(engine, toKey(0, 0), 'replaced');
  const records = read(engine, 0);
  expect([records[0], records.at(-1), records.length]).toEqual(['0=replaced', '600=pushed', 601]);
  expect(get).toHaveBeenCalledTimes(2);
  engine.clear();
  expect(read(engine, 0)).toEqual([]);
  await harness.close();
});

test('the cache keeps to its size, and once full admits only what is read often', () => {
  const engine = new MemoryEngine(KEYS);
  const order = new ElementOrder(engine, new MemoryEngine());
  engine.keyOrder = order;
  const cache = new RangeCache(100_000);
  const ranges = new RangeReader(engine, KEYS, order, cache);
  const get = vi.spyOn(engine, 'get');
  for (let collection = 0; collection < 50; collection++) {
    fill(engine, collection, 100, 'v'.repeat(64));
    for (const each of [collection, 0]) read(engine, each, {}, ranges);
    expect(cache.memoryBytes).toBeLessThanOrEqual(100_000);
  }
  expect(get).toHaveBeenCalledTimes(50 * 100);
  const isCached = (collection: number): boolean => ranges.index.findFrom(toKey(collection, 0)) !== undefined;
  const listCached = (): number[] => Array.from({ length: 50 }, (_, n) => n).filter(isCached);
  expect(listCached().filter((collection) => collection < 10).length).toBeGreaterThan(3);
  const frequent = [40, 41, 42, 43, 44, 45, 46, 47];
  for (let round = 0; round < 100; round++) for (const each of frequent) read(engine, each, {}, ranges);
  expect(listCached()).toEqual(expect.arrayContaining(frequent));
  expect(isCached(1)).toBe(false);
  expect(cache.memoryBytes).toBeLessThanOrEqual(100_000);
  ranges.index.clear();
  expect(cache.memoryBytes).toBe(0);
});

test('clearing a slot keeps the ranges of other slots cached', async () => {
  const harness = hosted(BUCKET, simulatedStores());
  const engine = harness.engine();
  for (const collection of [0, 1]) {
    fill(engine, collection, 20);
    read(engine, collection);
  }
  engine.clearSlot(1);
  const get = vi.spyOn(engine, 'get');
  expect([read(engine, 0).length, read(engine, 1).length, get.mock.calls.length]).toEqual([20, 0, 0]);
  await harness.close();
});

test('dropping a bucket frees its cached ranges', async () => {
  const stores = simulatedStores();
  const host = new EngineHost({ openDiskStore: () => stores.open(), clock: { defer: () => {} } });
  const engine = host.open(BUCKET);
  fill(engine, 0, 200, 'v'.repeat(2000));
  read(engine, 0);
  host.drop({ id: 0 });
  expect(host.memoryBytes()).toBeLessThan(100_000);
  await host.close();
});

describe('with spare memory', () => {
  const BLOCK_BYTES = 50_000;
  /** A collection takes a block of about 20 kB, so a segment holds about 50. */
  const VALUE = 'v'.repeat(1000);

  function createReader(segmentCount: number) {
    const engine = new MemoryEngine(KEYS);
    const order = new ElementOrder(engine, new MemoryEngine());
    engine.keyOrder = order;
    const spare = new SpareMemory();
    spare.setLimit(segmentCount * SEGMENT_BYTES, 0);
    const cache = new RangeCache(BLOCK_BYTES, spare);
    const ranges = new RangeReader(engine, KEYS, order, cache);
    const get = vi.spyOn(engine, 'get');
    /** Reads the first collections, and returns how many records were not cached. */
    const countMisses = (count: number): number => {
      get.mockClear();
      for (let collection = 0; collection < count; collection++) read(engine, collection, {}, ranges);
      return get.mock.calls.length;
    };
    return { engine, spare, cache, ranges, countMisses };
  }

  test('ranges beyond the share stay cached until the memory is taken back, the oldest first', () => {
    const { engine, spare, cache, countMisses } = createReader(4);
    for (let collection = 0; collection < 150; collection++) fill(engine, collection, 20, VALUE);
    expect([countMisses(150), countMisses(150), countMisses(150)]).toEqual([3000, 0, 0]);
    expect(cache.memoryBytes).toBeGreaterThan(3 * SEGMENT_BYTES - 1);
    spare.setLimit(2 * SEGMENT_BYTES, 0);
    expect(countMisses(10)).toBeGreaterThan(100);
    spare.setLimit(0, 0);
    expect(cache.memoryBytes).toBeLessThanOrEqual(BLOCK_BYTES);
    expect(countMisses(150)).toBeGreaterThan(2900);
  });

  test('a spilled range that is read often is no longer copied for each read', () => {
    const { engine, ranges, countMisses } = createReader(1);
    for (let collection = 0; collection < 10; collection++) fill(engine, collection, 20, VALUE);
    countMisses(10);
    const range = ranges.index.findFrom(toKey(0, 0))!;
    expect(range.block).toBeUndefined();
    for (let count = 0; count < 200; count++) countMisses(1);
    expect(range.block).toBeDefined();
  });

  test('a segment holds few small ranges, and is released with the last of them', () => {
    const { engine, spare, ranges, countMisses } = createReader(8);
    for (let collection = 0; collection < 1000; collection++) fill(engine, collection, 8);
    countMisses(1000);
    expect(spare.lentBytes).toBe(4 * SEGMENT_BYTES);
    ranges.index.clear();
    expect(spare.lentBytes).toBe(SEGMENT_BYTES);
  });

  test('a block that a reply holds is unchanged after its memory is taken back', () => {
    const { engine, spare, ranges, countMisses } = createReader(1);
    for (let collection = 0; collection < 10; collection++) fill(engine, collection, 20, VALUE);
    countMisses(10);
    const bounds = { from: toKey(0, 0), to: toKey(0, END) };
    const { block } = ranges.read({ ...bounds, isReverse: false, limit: 20, areEmpty: false, readCount: 0 });
    spare.setLimit(0, 0);
    expect(block.valueAt(19)?.toBuffer().toString()).toBe(VALUE);
  });

  test('reads follow writes and cleared slots while the limit rises and falls', () => {
    for (let seed = 1; seed <= effort(8, 1); seed++) {
      const random = seededRandom(seed);
      const pick = (bound: number): number => Math.floor(random() * bound);
      const { engine, spare, cache, ranges } = createReader(2);
      const models = Array.from({ length: 120 }, () => new Map<number, string>());
      let limitBytes = 2 * SEGMENT_BYTES;
      for (let step = 0; step < 1200; step++) {
        const collection = pick(models.length);
        const model = models[collection]!;
        for (let count = model.size === 0 ? 40 : [0, 0, 0, 0, 1, 1, 2, 20][pick(8)]!; count > 0; count--) {
          const [position, isPut] = [pick(60), pick(5) > 0];
          const key = toKey(collection, position);
          const value = `${step}`.padEnd(pick(1500));
          if (isPut) put(engine, key, value);
          else engine.remove(KEYS.computeKeyHash(key), key);
          if (isPut) model.set(position, value);
          else model.delete(position);
          ranges.index.noteChange(key);
        }
        if (pick(500) === 0) {
          engine.clearSlot(1);
          ranges.index.clearSlot(1);
          for (let odd = 1; odd < models.length; odd += 2) models[odd]!.clear();
        }
        if (pick(150) === 0) {
          limitBytes = pick(4) * SEGMENT_BYTES;
          spare.setLimit(limitBytes, step * 1000);
        }
        const range = { from: pick(2) * pick(40), isReverse: pick(2) === 0 };
        const expected = [...model]
          .filter(([position]) => position >= range.from)
          .sort(([one], [other]) => (range.isReverse ? other - one : one - other))
          .map(([position, value]) => `${position}=${value}`);
        if (read(engine, collection, range, ranges).join() !== expected.join())
          expect.fail(`seed ${seed} reads other records in step ${step}`);
        // The newest block stays, even if it exceeds the share by itself.
        if (cache.memoryBytes > limitBytes + 2 * BLOCK_BYTES) expect.fail(`seed ${seed} exceeds its limit`);
      }
    }
  });
});

test('a batch searches the disk only for the keys of a collection that has some', async () => {
  const { stores, searched } = spyOnSearches();
  const harness = hosted(BUCKET, stores);
  fill(harness.engine(), 0, 10);
  await harness.restart();
  const engine = harness.engine();
  expect(read(engine, 0)).toHaveLength(10);
  searched.length = 0;
  engine.keyOrder!.batch!(() => {
    for (const collection of [2, 0, 2]) {
      engine.keyOrder!.noteNewCollection!(toKey(collection, 0).subarray(0, SECTION_AT));
      fill(engine, collection, 20);
    }
  });
  expect(searched).toEqual(Array.from({ length: 20 }, (_, position) => toKey(0, position)));
  expect([engine.keyCount(), read(engine, 0).length, read(engine, 2).length]).toEqual([40, 20, 20]);
  await harness.close();
});
