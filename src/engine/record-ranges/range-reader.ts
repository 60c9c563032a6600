/**
 * Reads the elements of a collection in key order, with their values. On disk each element is a record of its own, whose look-up
 * costs microseconds, so the records of a range are packed into a block and cached (`range-cache.ts`).
 *
 * A write only notes its key in the range. The next read looks up the noted keys and builds a new block, so a list that is pushed
 * to between reads stays cached, and one that is only written costs no copies.
 *
 * Invariant: a read returns the same records whether they are cached or not.
 */
import { ScratchBuffer } from '../../base/encoding/scratch-buffer.js';
import { compareBytes, encodeLatin1, sliceBytes } from '../../base/encoding/short-bytes.js';
import type { KeyMapping } from '../../base/key-mapping.js';
import type { EngineRecord } from '../record.js';
import type { BlockSlice, Engine, KeyRanks, RecordRanges, SliceRequest } from '../types.js';
import { BlockBuilder, type PackedRecords } from './packed-records.js';
import { type CachedRange, type RangeCache, RangeIndex } from './range-cache.js';

/** A change copies its block, and a reply keeps it alive, so blocks are small. One that has grown to twice this is not kept. */
const MAX_BLOCK_RECORDS = 256;
const MAX_BLOCK_BYTES = 32 * 1024;
/** Caching fewer records costs more than it saves. */
const MIN_CACHED_RECORDS = 8;
/** One read caches no more records, so that it does not evict all others. */
const MAX_CACHED_RECORDS = 16_384;
/** A larger value takes longer to copy than to look up. */
const MAX_VALUE_BYTES = 2048;

const EMPTY_RECORD: EngineRecord = { value: Buffer.alloc(0), version: 0, expiresAtMs: 0 };
const KEY_SCRATCH = new ScratchBuffer();
const VALUE_SCRATCH = new ScratchBuffer();
const builder = new BlockBuilder();

export class RangeReader implements RecordRanges {
  readonly #engine: Engine;
  readonly #keyMapping: KeyMapping;
  readonly #order: KeyRanks;
  readonly #cache: RangeCache;
  readonly index: RangeIndex;

  constructor(engine: Engine, keyMapping: KeyMapping, order: KeyRanks, cache: RangeCache) {
    this.#engine = engine;
    this.#keyMapping = keyMapping;
    this.#order = order;
    this.#cache = cache;
    this.index = new RangeIndex(cache, keyMapping);
  }

  read(request: SliceRequest): BlockSlice {
    const { from, to, isReverse } = request;
    const range = isReverse ? this.index.findBefore(to) : this.index.findFrom(from);
    if (range === undefined || compareBytes(range.from, to) >= 0 || compareBytes(range.to, from) <= 0)
      return this.#load(request, from, to);
    if (isReverse && compareBytes(range.to, to) < 0) return this.#load(request, range.to, to);
    if (!isReverse && compareBytes(range.from, from) > 0) return this.#load(request, from, range.from);
    return toSlice(request, range.from, range.to, this.#readBlock(range));
  }

  #readBlock(range: CachedRange): PackedRecords {
    const cached = this.#cache.read(range);
    if (range.changedKeys.length === 0) return cached;
    const block = this.#applyChanges(cached, range.changedKeys);
    const isOutgrown = block.count > 2 * MAX_BLOCK_RECORDS || block.memoryBytes > 2 * MAX_BLOCK_BYTES;
    if (isOutgrown || block.count === 0) this.index.remove(range);
    else this.index.update(range, block);
    return block;
  }

  #applyChanges(block: PackedRecords, changedKeys: readonly string[]): PackedRecords {
    builder.begin();
    let next = 0;
    for (const name of [...new Set(changedKeys)].sort()) {
      const key = encodeLatin1(name);
      const rank = block.findRank(key);
      builder.addFrom(block, next, rank);
      next = rank < block.count && block.compareKeyAt(rank, key) === 0 ? rank + 1 : rank;
      const record = this.#get(key);
      if (record !== undefined) builder.add(key, toPackedValue(record));
    }
    builder.addFrom(block, next, block.count);
    return builder.finish(true);
  }

  /** Reads the first block of [from, to), which has no cached range. */
  #load(request: SliceRequest, from: Buffer, to: Buffer): BlockSlice {
    const { isReverse, areEmpty, readCount } = request;
    const limit = Math.min(request.limit, MAX_BLOCK_RECORDS);
    let hasLargeValues = false;
    let nextKey: Buffer | undefined;
    const add = (key: Buffer): boolean => {
      if (builder.count === limit || builder.sizeBytes >= MAX_BLOCK_BYTES) {
        nextKey = sliceBytes(key);
        return false;
      }
      // The neighbours of a large value are probably large too, and would be read twice.
      const record = areEmpty ? EMPTY_RECORD : hasLargeValues ? undefined : this.#get(key);
      hasLargeValues ||= record !== undefined && record.value.length > MAX_VALUE_BYTES;
      builder.add(key, record && toPackedValue(record));
      return true;
    };
    builder.begin();
    this.#order.walk({ from, to }, isReverse, add, KEY_SCRATCH);
    if (isReverse) builder.reverse();
    const isKept =
      builder.count >= MIN_CACHED_RECORDS &&
      readCount < MAX_CACHED_RECORDS &&
      this.#cache.admits(builder.sizeBytes);
    const block = builder.finish(isKept);
    if (!isReverse) to = nextKey ?? to;
    else if (nextKey !== undefined) from = block.keyAt(0, 0).toBuffer();
    if (isKept) this.index.add(from, to, block);
    return toSlice(request, from, to, block);
  }

  /** The value is valid until the next call. */
  #get(key: Buffer): EngineRecord | undefined {
    return this.#engine.get(this.#keyMapping.computeKeyHash(key), key, VALUE_SCRATCH);
  }
}

function toPackedValue({ value, expiresAtMs }: EngineRecord): Buffer | undefined {
  return expiresAtMs === 0 && value.length <= MAX_VALUE_BYTES ? value : undefined;
}

/** Selects the requested records of a block, which has all records of [blockFrom, blockTo). */
function toSlice(
  request: SliceRequest,
  blockFrom: Buffer,
  blockTo: Buffer,
  block: PackedRecords,
): BlockSlice {
  const { from, to, isReverse, limit } = request;
  let first = compareBytes(from, blockFrom) <= 0 ? 0 : block.findRank(from);
  let end = compareBytes(to, blockTo) >= 0 ? block.count : block.findRank(to);
  if (isReverse) first = Math.max(first, end - limit);
  else end = Math.min(end, first + limit);
  const rest: SliceRequest = {
    from: isReverse ? from : blockTo,
    to: isReverse ? blockFrom : to,
    isReverse,
    limit: limit - (end - first),
    areEmpty: request.areEmpty,
    readCount: request.readCount + end - first,
  };
  return {
    block,
    first,
    end,
    rest: rest.limit > 0 && compareBytes(rest.from, rest.to) < 0 ? rest : undefined,
  };
}
