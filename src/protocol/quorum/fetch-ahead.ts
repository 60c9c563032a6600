/**
 * Makes the store fetch records from main memory for many calls at once. Looking up one of millions of keys waits for memory two
 * or three times, which takes longer than the rest of the call; independent look-ups can wait at the same time.
 *
 * It only changes when memory is read. (Chen et al., "Improving hash join performance through prefetching", ICDE 2004: group
 * prefetching.)
 */
import { computeKeyHash } from '../../base/slots.js';
import type { VersionedRecords } from './types.js';

/** The maximum number of records prefetched at a time. More would evict each other from the CPU cache. */
const MAX_PREFETCH = 128;
/** The minimum number of records for which prefetching is worth the extra pass. */
const MIN_PREFETCH = 4;

interface KeyOfBucket {
  readonly bucketId: number;
  readonly key: Buffer;
}

/** Prefetches a batch of items, starting at index `from`, and returns their key hashes. Call it again with the index after them. */
export function fetchAhead(
  store: VersionedRecords,
  items: readonly KeyOfBucket[],
  from: number,
): Float64Array {
  const count = Math.min(items.length - from, MAX_PREFETCH);
  const keyHashes = new Float64Array(count);
  let first = 0;
  for (let i = 0; i < count; i++) {
    const { bucketId, key } = items[from + i]!;
    keyHashes[i] = computeKeyHash(key);
    if (i + 1 < count && items[from + i + 1]!.bucketId === bucketId) continue;
    if (i + 1 - first >= MIN_PREFETCH) store.prefetch(bucketId, keyHashes, first, i + 1);
    first = i + 1;
  }
  return keyHashes;
}
