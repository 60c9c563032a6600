/** The JSON in which a node lists the busiest and the largest keys. */
import type { JsonBytes } from './key-details.js';

/** The length of each list. */
export const TOP_KEY_COUNT = 20;

export interface HotKey {
  readonly bucket: string;
  readonly key: JsonBytes;
  /** Whether `key` is only the beginning of one or more long keys. */
  readonly isTruncated: boolean;
  /** Estimated requests per second. */
  readonly reads: number;
  readonly writes: number;
}

export interface HotKeys {
  readonly keys: readonly HotKey[];
  /** The nodes whose requests are missing, because they are down or run an older release. */
  readonly missingNodes: readonly string[];
}

export interface BigKey {
  readonly key: JsonBytes;
  /** The size of the value, which is an estimate for a collection. */
  readonly sizeBytes: number;
}

export interface BigKeyPage {
  readonly keys: readonly BigKey[];
  readonly measuredKeys: number;
  readonly cursor: string | null;
}

export function selectLargestKeys(keys: readonly BigKey[]): BigKey[] {
  // A scan may return a key twice.
  const distinct = new Map(keys.map((one) => [JSON.stringify(one.key), one]));
  return [...distinct.values()]
    .sort((left, right) => right.sizeBytes - left.sizeBytes)
    .slice(0, TOP_KEY_COUNT);
}
