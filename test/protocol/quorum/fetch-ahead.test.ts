import { describe, expect, test } from 'vitest';
import { computeKeyHash } from '../../../src/base/slots.js';
import { fetchAhead } from '../../../src/protocol/quorum/fetch-ahead.js';
import { MemoryQuorumStore } from './memory-store.js';

/** A store that records prefetches. */
class NotingStore extends MemoryQuorumStore {
  readonly fetched: { bucketId: number; tokens: number[] }[] = [];

  override prefetch(bucketId: number, tokens: Float64Array, from: number, to: number): void {
    this.fetched.push({ bucketId, tokens: [...tokens.subarray(from, to)] });
  }
}

const itemsOf = (count: number, bucketOf: (position: number) => number = () => 1) =>
  Array.from({ length: count }, (_, i) => ({ bucketId: bucketOf(i), key: Buffer.from(`k${i}`) }));

describe('records of many keys', () => {
  test('are fetched together, and their key hashes are returned', () => {
    const store = new NotingStore();
    const items = itemsOf(20);
    const tokens = items.map(({ key }) => computeKeyHash(key));
    expect([...fetchAhead(store, items, 0)]).toEqual(tokens);
    expect([...fetchAhead(store, items, 12)]).toEqual(tokens.slice(12));
    expect(store.fetched).toEqual([
      { bucketId: 1, tokens },
      { bucketId: 1, tokens: tokens.slice(12) },
    ]);
  });

  test('are fetched for each run of one bucket, and not for a few', () => {
    const store = new NotingStore();
    const items = itemsOf(14, (position) => (position < 6 ? 1 : position < 8 ? 2 : 3));
    fetchAhead(store, items, 0);
    expect(store.fetched.map(({ bucketId, tokens }) => [bucketId, tokens.length])).toEqual([
      [1, 6],
      [3, 6],
    ]);
  });

  test('are fetched in portions that the caller walks through', () => {
    const store = new NotingStore();
    const items = itemsOf(1000);
    let done = 0;
    while (done < items.length) done += fetchAhead(store, items, done).length;
    expect(done).toBe(1000);
    expect(store.fetched.length).toBeGreaterThan(4);
    expect(store.fetched.flatMap(({ tokens }) => tokens)).toHaveLength(1000);
  });
});
