/** Estimates the work of LINSERT, LPOS and LREM, which stop at their last match. */
import type { CollectionSizes } from '../../types/collections/collection-sizes.js';
import { List } from '../../types/list.js';

/**
 * The number of elements that are probed in a long list. If the matches are not among them, the command is assumed to read the
 * whole list.
 */
const PROBED_ELEMENTS = 1000;

interface Search {
  readonly value: Buffer;
  readonly matchCount: number;
  readonly isReverse: boolean;
  readonly maxCompared?: number;
}

export function estimateSearch(sizes: CollectionSizes, key: Buffer, search: Search): number {
  const { value, matchCount, isReverse, maxCompared = Number.POSITIVE_INFINITY } = search;
  const bound = sizes.count(key, maxCompared);
  // Probing repeats work, so it only pays off for lists that count noticeably against the limits of a request.
  if (bound < 10 * PROBED_ELEMENTS || matchCount > PROBED_ELEMENTS) return bound;
  return sizes.countPart(key, bound, () => {
    let [compared, missing] = [0, matchCount];
    List.find(sizes.keyspace, key)?.walk((element) => {
      if (element.value.equals(value)) missing--;
      return ++compared < PROBED_ELEMENTS && missing > 0;
    }, isReverse);
    return missing > 0 ? bound : compared;
  });
}
