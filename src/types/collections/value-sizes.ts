/**
 * The bytes of the values of one bucket, for commands that estimate their memory before they are logged
 * (`store/machine/work-estimate.ts`). No collection stores its size, so a few evenly spaced elements stand for all.
 */
import { LIMITS } from '../../base/limits.js';
import { collectionPrefix } from '../../keyspace/element-keys.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { Collection } from './collection.js';
import { findCountedRange } from './element-count.js';
import { type CollectionMetadata, decodeChunksMetadata, decodeMetadata } from './stored-value.js';

/** Sampling adds about one read to this many of the command. */
const ELEMENTS_PER_SAMPLE = 16;
const MAX_SAMPLES = 61;
/** Sampling ends early after this many bytes. */
const MAX_SAMPLED_BYTES = 16 * 1024 * 1024;
/** This many members of a set or sorted set always fit, because their length is limited. */
const FEW_MEMBERS = 64;
/** A member or a field name takes this many times the memory of a value, since it is also in the key order and in look-up tables. */
const NAME_WEIGHT = 4;
const ALL = Number.POSITIVE_INFINITY;

export class ValueSizes {
  readonly keyspace: KeySpace;

  constructor(keyspace: KeySpace) {
    this.keyspace = keyspace;
  }

  /**
   * Returns the bytes of a string, or of up to `limit` elements of a collection. `firstRank` says where in a list they begin, and
   * counts from the end if it is negative.
   */
  estimate(key: Buffer, limit = ALL, firstRank?: number): number {
    // A single element was admitted when it was written.
    const stored = limit <= 1 ? undefined : this.keyspace.find(key)?.value;
    if (stored === undefined) return 0;
    const metadata = decodeMetadata(stored);
    if (metadata?.id === undefined) return decodeChunksMetadata(stored)?.length ?? stored.length;
    const count = Math.min(limit, metadata.count);
    const first =
      firstRank !== undefined && firstRank < 0 ? Math.max(0, metadata.count + firstRank) : (firstRank ?? 0);
    const span = firstRank === undefined ? metadata.count : count;
    const extrapolate = (samples: number): number =>
      count * this.#sample(key, metadata, first, span, Math.min(MAX_SAMPLES, samples));
    const roughBytes = extrapolate(Math.ceil(count / ELEMENTS_PER_SAMPLE));
    // A figure that may reject the request must not rest on a single sample.
    return roughBytes < MAX_SAMPLED_BYTES ? roughBytes : extrapolate(span);
  }

  /** Like `estimate`, for random picks, which may repeat elements. */
  estimatePicks(key: Buffer, count: number): number {
    const stored = this.keyspace.find(key)?.value;
    const size = (stored && decodeMetadata(stored)?.count) ?? 0;
    return size === 0 ? 0 : this.estimate(key, count) * Math.max(1, count / size);
  }

  /** Like `estimate`, for a set or a sorted set. */
  estimateMembers(key: Buffer, limit: number): number {
    return limit <= FEW_MEMBERS ? 0 : this.estimate(key, limit);
  }

  /** Returns the bytes that a set operation holds, given its result of `CollectionSizes.countCombined`. */
  estimateCombined(
    operation: 'union' | 'intersection' | 'difference',
    keys: readonly Buffer[],
    elementCount: number,
  ): number {
    const held = operation === 'difference' ? keys.slice(0, 1) : keys;
    const sizes = held.map((key) => this.estimateMembers(key, elementCount));
    return sizes.reduce((left, right) => (operation === 'union' ? left + right : Math.min(left, right)));
  }

  /** Returns the bytes that a write adds to a string when it ends at this offset. An offset past the limit has an error of its own. */
  estimateGrowth(key: Buffer, endOffset: number): number {
    if (endOffset <= LIMITS.maxKeyBytes || endOffset > LIMITS.maxValueBytes) return 0;
    return Math.max(0, endOffset - this.estimate(key));
  }

  /** Returns the mean size of some of the `span` elements from rank `first` on. */
  #sample(key: Buffer, metadata: CollectionMetadata, first: number, span: number, samples: number): number {
    const { elements, slot } = new Collection(this.keyspace, key, metadata, 0);
    const prefix = collectionPrefix(slot, metadata.id);
    const base = first + elements.findRank(Buffer.concat([prefix, findCountedRange(metadata).from]));
    const sizes: number[] = [];
    let sumBytes = 0;
    while (sizes.length < samples && (sumBytes < MAX_SAMPLED_BYTES || sizes.length === 1)) {
      const elementKey = elements.keyAt(slot, base + Math.floor(((sizes.length + 0.5) * span) / samples));
      if (elementKey === undefined) break;
      sizes.push(
        NAME_WEIGHT * (elementKey.length - prefix.length) + (elements.read(elementKey)?.value.length ?? 0),
      );
      sumBytes += sizes.at(-1)!;
    }
    if (sizes.length <= 1) return sumBytes;
    // The largest sample is left out, so that one outlier does not stand for thousands of small elements.
    return (sumBytes - Math.max(...sizes)) / (sizes.length - 1);
  }
}
