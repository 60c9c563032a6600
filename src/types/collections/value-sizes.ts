/**
 * The bytes of the values of one bucket, for commands that are measured before they are logged (`store/machine/work-estimate.ts`).
 * No collection stores its size, and a sample would miss a few huge elements. So the elements that a command will hold are counted
 * one by one, without reading their values, unless a cheap bound shows that they fit.
 *
 * Invariant: a count ends as soon as it passes `maxBytes`, so it visits no more elements than the command would.
 */
import { LIMITS } from '../../base/limits.js';
import { collectionPrefix, NAME_AT } from '../../keyspace/element-keys.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import type { ListEnd } from '../list.js';
import { ORDER, SortedSet, type Span } from '../sorted-set.js';
import { Collection, isRebuildCheaper } from './collection.js';
import type { CollectionSizes } from './collection-sizes.js';
import { findCountedRange } from './element-count.js';
import { type CollectionMetadata, decodeChunksMetadata, decodeMetadata } from './stored-value.js';

/** This many members of a set or sorted set always fit, because their length is limited. */
const FEW_MEMBERS = 64;
/** A member or a field name takes this many times the memory of a value, since it is also in the key order and in look-up tables. */
const NAME_WEIGHT = 4;
/** Later requests need not wait for a smaller result to be stored before they are measured. */
const LARGE_RESULT_BYTES = 64 * 1024;
const ORDER_RANGE = { from: Buffer.of(ORDER), to: Buffer.of(ORDER + 1) };
const WHOLE: readonly Span[] = [{ first: 0, end: Number.POSITIVE_INFINITY }];

/** Counts by a name that stands for a key: how often its value is replaced, or how many elements are popped from one of its ends. */
export type KeyChanges = ReadonlyMap<string, number>;

/** What all commands of one request share while they are measured. */
export interface Measurement {
  /** A figure above this one means only that the command does not fit. */
  maxBytes: number;
  /** Whether the figures hold. They do not if a pending request replaces a value that was measured. */
  isFinal: boolean;
  /** The changes of earlier requests that are not applied yet, and those of this request. */
  readonly pending: KeyChanges;
  readonly changes: Map<string, number>;
}

export class ValueSizes {
  readonly keyspace: KeySpace;
  readonly #bucketId: number;
  readonly #counts: CollectionSizes;
  readonly #measurement: Measurement;
  /** For each key that an earlier command of the request has renamed a value to, the key under which the value still is. */
  #renamed: Map<string, Buffer> | undefined;
  /** The bytes that earlier commands of the request will store, by key. */
  #stored: Map<string, number> | undefined;

  constructor(bucketId: number, counts: CollectionSizes, measurement: Measurement) {
    this.keyspace = counts.keyspace;
    this.#bucketId = bucketId;
    this.#counts = counts;
    this.#measurement = measurement;
  }

  get maxBytes(): number {
    return this.#measurement.maxBytes;
  }

  /** Returns the bytes of a string, or of the elements of a collection that have these ranks. */
  measure(key: Buffer, spans = WHOLE): number {
    const value = this.#find(key);
    const currentBytes = typeof value === 'number' ? value : this.#countSpans(key, value, spans);
    return spans === WHOLE ? Math.max(currentBytes, this.#stored?.get(this.#toName(key)) ?? 0) : currentBytes;
  }

  /** Like `measure`, for the parts of a sorted set that a command reads. */
  measureMembers(key: Buffer, findSpans: (set: SortedSet) => readonly Span[]): number {
    const set = SortedSet.find(this.keyspace, this.locate(key));
    return set === undefined ? 0 : this.measure(key, findSpans(set));
  }

  /** Returns the bytes of `count` random picks, which may repeat. Members are in the order of their hashes, so the first are as good. */
  measurePicks(key: Buffer, count: number): number {
    const size = count <= 1 ? 0 : this.#counts.count(key);
    return size === 0 ? 0 : this.measure(key, [{ first: 0, end: count }]) * Math.max(1, count / size);
  }

  /** Returns the bytes that a set operation holds. */
  measureCombined(operation: 'union' | 'intersection' | 'difference', keys: readonly Buffer[]): number {
    if (operation === 'union')
      return keys.reduce((sum, key) => (sum > this.maxBytes ? sum : sum + this.measure(key)), 0);
    if (operation === 'difference') return this.measure(keys[0]!);
    // A pending request may turn any of the sets into the smallest.
    for (const key of keys) this.locate(key);
    const counts = keys.map((key) => this.#counts.count(key));
    return this.measure(keys[counts.indexOf(counts.reduce((left, right) => Math.min(left, right)))]!);
  }

  /** Returns the first of these keys that has a value, or else the last. */
  findFirst(keys: readonly Buffer[]): Buffer {
    return keys.find((key, position) => position === keys.length - 1 || this.#find(key) !== 0)!;
  }

  /** Returns the bytes that a pop from a list holds, behind the pops that come before it. */
  measureListPop(key: Buffer, count: number, end: ListEnd): number {
    // A single element was admitted when it was written.
    return count <= 1 ? 0 : this.#measurePop(key, count, end, 1);
  }

  /** Like `measureListPop`, for a set or a sorted set. */
  measureMemberPop(key: Buffer, count: number, end: ListEnd): number {
    return count <= FEW_MEMBERS ? 0 : this.#measurePop(key, count, end, NAME_WEIGHT);
  }

  #measurePop(key: Buffer, count: number, end: ListEnd, weight: number): number {
    const value = this.#find(key);
    if (typeof value === 'number') return 0;
    if (isRebuildCheaper(count, value.count)) return this.#countSpans(key, value, WHOLE);
    if (this.#fitsAll(weight)) return 0;
    const { pending, changes } = this.#measurement;
    const name = `${end} ${this.#toName(key)}`;
    const ownCount = changes.get(name) ?? 0;
    const skipped = ownCount + (pending.get(name) ?? 0);
    changes.set(name, ownCount + count);
    // What is left by then may be so little that the pop rebuilds it.
    const heldCount = isRebuildCheaper(count, value.count - skipped) ? value.count - skipped : count;
    const first = end === 'left' ? skipped : value.count - skipped - heldCount;
    return this.#countSpans(key, value, [{ first, end: first + heldCount }]);
  }

  /** Returns the bytes that the removal of a span from a sorted set holds. That is `count` members: those that go, or those that stay. */
  measureRemoval(key: Buffer, count: number, findSpan: (set: SortedSet) => Span): number {
    const value = count <= FEW_MEMBERS ? 0 : this.#find(key);
    if (typeof value === 'number') return 0;
    const { first, end } = findSpan(SortedSet.find(this.keyspace, this.locate(key))!);
    if (!isRebuildCheaper(end - first, value.count))
      return this.#fitsAll(NAME_WEIGHT) ? 0 : this.#countSpans(key, value, [{ first, end }]);
    return this.#countSpans(key, value, [
      { first: 0, end: first },
      { first: end, end: value.count },
    ]);
  }

  /** Returns the bytes that a write adds to a string when it ends at this offset. An offset past the limit has an error of its own. */
  measureGrowth(key: Buffer, endOffset: number): number {
    if (endOffset <= LIMITS.maxKeyBytes || endOffset > LIMITS.maxValueBytes) return 0;
    const stored = this.keyspace.find(key)?.value;
    return Math.max(0, endOffset - (stored === undefined ? 0 : measureRecord(stored)));
  }

  /** Records that the command will store this many bytes under a key, and returns that figure. */
  store(destination: Buffer | undefined, sizeBytes: number): number {
    if (destination === undefined) return sizeBytes;
    const name = this.#toName(destination);
    this.#stored ??= new Map();
    this.#stored.set(name, sizeBytes);
    const { changes, isFinal } = this.#measurement;
    if (sizeBytes >= LARGE_RESULT_BYTES || !isFinal) changes.set(name, 1);
    return sizeBytes;
  }

  /** Records a renaming, and returns 0, since it holds nothing. */
  rename(key: Buffer, newKey: Buffer): number {
    const [name, newName] = [this.#toName(key), this.#toName(newKey)];
    this.#renamed ??= new Map();
    this.#renamed.set(newName, this.#renamed.get(name) ?? key);
    this.#stored?.set(newName, this.#stored.get(name) ?? 0);
    this.#measurement.changes.set(newName, 1);
    return 0;
  }

  #toName(key: Buffer): string {
    return `${this.#bucketId} ${key.toString('latin1')}`;
  }

  /** Returns the key under which the value that a command will find is now. */
  locate(key: Buffer): Buffer {
    const current = this.#renamed?.get(this.#toName(key)) ?? key;
    const { pending } = this.#measurement;
    if (pending.size > 0 && pending.has(this.#toName(current))) this.#measurement.isFinal = false;
    return current;
  }

  /** Returns the metadata of a collection whose elements are records of their own, and the bytes of any other value. */
  #find(key: Buffer): CollectionMetadata | number {
    const stored = this.keyspace.find(this.locate(key))?.value;
    if (stored === undefined) return 0;
    const metadata = decodeMetadata(stored);
    return metadata?.id === undefined ? measureRecord(stored) : metadata;
  }

  /** Returns whether all elements of the bucket fit at once. Then so does whatever any number of commands remove. */
  #fitsAll(weight: number): boolean {
    return weight * (this.keyspace.openElements?.().storedBytes ?? 0) <= this.maxBytes;
  }

  #countSpans(key: Buffer, metadata: CollectionMetadata, spans: readonly Span[]): number {
    const { elements, slot } = new Collection(this.keyspace, this.locate(key), metadata, 0);
    const prefix = collectionPrefix(slot, metadata.id);
    const range = metadata.type === 'zset' ? ORDER_RANGE : findCountedRange(metadata);
    const [from, to] = [Buffer.concat([prefix, range.from]), Buffer.concat([prefix, range.to])];
    const hasValues = metadata.type !== 'set' && metadata.type !== 'zset';
    const { maxBytes } = this;
    let sumBytes = 0;
    for (const { first, end } of spans) {
      let left = end - Math.max(0, first);
      const start = first <= 0 ? from : elements.keyAt(slot, elements.findRank(from) + first);
      if (left <= 0 || start === undefined || start.compare(to) >= 0) continue;
      elements.walkKeys(slot, start, to, false, (elementKey) => {
        sumBytes += NAME_WEIGHT * (elementKey.length - NAME_AT);
        if (hasValues) sumBytes += elements.measureValue(elementKey);
        return --left > 0 && sumBytes <= maxBytes;
      });
    }
    return sumBytes;
  }
}

function measureRecord(stored: Buffer): number {
  return decodeChunksMetadata(stored)?.length ?? stored.length;
}
