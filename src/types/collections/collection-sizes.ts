/**
 * The sizes of the collections of one bucket, for commands that estimate their work before they run (`store/machine/work-estimate.ts`).
 * Small requests are answered from their arguments alone, and others from collection metadata and ranks.
 */
import { clampToSafe, parseInteger } from '../../keyspace/arguments.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { decodeMetadata } from './stored-value.js';

/** An upper bound this low is not worth refining. */
const FEW = 128;

export class CollectionSizes {
  readonly keyspace: KeySpace;
  /** The sizes of collections that earlier commands of the same entry or transaction will store, by key. */
  #stored: Map<string, number> | undefined;

  constructor(keyspace: KeySpace) {
    this.keyspace = keyspace;
  }

  /** Returns the number of elements under a key, but no more than `limit`. */
  count(key: Buffer, limit = Number.POSITIVE_INFINITY): number {
    if (limit <= FEW) return Math.max(0, limit);
    const stored = this.#stored?.get(key.toString('latin1'));
    if (stored !== undefined) return Math.min(limit, stored);
    const record = this.keyspace.find(key);
    return Math.min(limit, (record && decodeMetadata(record.value)?.count) ?? 0);
  }

  /** Like `count`, for a part of the collection. `measure` may read the collection as it is now. */
  countPart(key: Buffer, limit: number, measure: () => number): number {
    const bound = this.count(key, limit);
    if (bound <= FEW || this.#stored?.has(key.toString('latin1')) === true) return bound;
    return Math.max(0, Math.min(bound, measure()));
  }

  /** Like `count`, with a limit from a client, which is 1 when absent. */
  countRequested(key: Buffer, limit: Buffer | undefined): number {
    return limit === undefined ? 1 : this.count(key, parseNumber(limit));
  }

  /** For random picks, where a negative count allows repetitions. */
  countPicks(key: Buffer, count: Buffer | undefined): number {
    return count === undefined ? 1 : Math.max(-parseNumber(count), this.countRequested(key, count));
  }

  /** Counts the elements from one index through another. Negative indexes count from the end. */
  countRanks(key: Buffer, start: Buffer, stop: Buffer): number {
    const [first, last] = [parseNumber(start), parseNumber(stop)];
    if (first < 0 === last < 0 && last - first < FEW) return Math.max(0, last - first + 1);
    const size = this.count(key);
    const end = Math.min(size, (last < 0 ? size + last : last) + 1);
    return Math.max(0, end - Math.max(0, first < 0 ? size + first : first));
  }

  /** Returns the work of a trim that removes, or keeps, `count` elements: it handles the smaller part. */
  countTrim(key: Buffer, count: number): number {
    return count <= FEW ? count : Math.min(count, this.count(key) - count);
  }

  /** Returns the work of a set operation, and records the greatest size of its result under `destination`. */
  countCombined(
    operation: 'union' | 'intersection' | 'difference',
    keys: readonly Buffer[],
    destination?: Buffer,
  ): number {
    const counts = keys.map((key) => this.count(key));
    let read = counts[0] ?? 0;
    for (const count of counts.slice(1)) {
      if (operation === 'union') read += count;
      else if (operation === 'intersection') read = Math.min(read, count);
    }
    this.store(destination, read);
    // An intersection or a difference looks up each member of one set in all others.
    return operation === 'union' ? read : read * counts.filter((count) => count > 0).length;
  }

  /** Records that the command will store `count` elements under a key, and returns that count. */
  store(destination: Buffer | undefined, count: number): number {
    if (destination === undefined) return count;
    this.#stored ??= new Map();
    this.#stored.set(destination.toString('latin1'), count);
    return count;
  }
}

/** Returns 0 for an invalid number, because such a command fails without doing any work. */
function parseNumber(text: Buffer): number {
  return clampToSafe(parseInteger(text) ?? 0);
}
