/**
 * Makes the store fetch records from main memory for many calls at once. Looking up one of millions of keys waits for memory two
 * or three times, which takes longer than the rest of the call; independent look-ups can wait at the same time.
 *
 * It only changes when memory is read. (Chen et al., "Improving hash join performance through prefetching", ICDE 2004: group
 * prefetching.)
 */
import { tokenOf } from '../../base/slots.js';
import type { VersionedRecords } from './types.js';

/** The maximum number of records prefetched at a time. More would evict each other from the CPU cache. */
const MOST_TOGETHER = 128;
/** The minimum number of records for which prefetching is worth the extra pass. */
const LEAST_TOGETHER = 4;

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
  const count = Math.min(items.length - from, MOST_TOGETHER);
  const tokens = new Float64Array(count);
  let first = 0;
  for (let i = 0; i < count; i++) {
    const { bucketId, key } = items[from + i]!;
    tokens[i] = tokenOf(key);
    if (i + 1 < count && items[from + i + 1]!.bucketId === bucketId) continue;
    if (i + 1 - first >= LEAST_TOGETHER) store.prefetch(bucketId, tokens, first, i + 1);
    first = i + 1;
  }
  return tokens;
}
