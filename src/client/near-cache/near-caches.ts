/** The near caches of one client or embedded cluster: all handles on a bucket share one. */
import { QuoinError } from '../../base/errors.js';
import type { Bucket } from '../bucket/bucket.js';
import type { BucketHandle } from '../bucket/bucket-handle.js';
import { NearCacheFollower } from './follower.js';
import { NearBucket } from './near-bucket.js';
import { NearCache } from './near-cache.js';
import { type HandleOptions, parseNearCacheOptions } from './options.js';

interface SharedCache {
  readonly maxStalenessMs: number;
  readonly maxBytes: number;
  readonly cache: NearCache;
  readonly follower: NearCacheFollower;
}

export class NearCaches {
  readonly #byBucket = new Map<string, SharedCache>();

  /** Returns the bucket with a near cache, if the options ask for one. Throws WRONG_ARGUMENTS. */
  getHandle(bucket: BucketHandle, options: HandleOptions | undefined): Bucket {
    const wanted = parseNearCacheOptions(options);
    if (wanted === undefined) return bucket;
    const { maxStalenessMs, maxBytes } = wanted;
    let shared = this.#byBucket.get(bucket.name);
    if (shared === undefined) {
      const cache = new NearCache(maxBytes);
      const follower = new NearCacheFollower(cache, maxStalenessMs, (after, waitMs) =>
        bucket.transport.changedKeys(after, waitMs),
      );
      shared = { maxStalenessMs, maxBytes, cache, follower };
      this.#byBucket.set(bucket.name, shared);
    }
    if (shared.maxStalenessMs !== maxStalenessMs || shared.maxBytes !== maxBytes)
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `nearCache: bucket '${bucket.name}' has one already, with maxStalenessMs ${shared.maxStalenessMs} and maxBytes ${shared.maxBytes}`,
        { remedy: 'Give all handles of a client on one bucket the same options.' },
      );
    return new NearBucket(bucket, shared.cache, shared.follower, maxStalenessMs);
  }

  clear(): void {
    for (const { cache } of this.#byBucket.values()) cache.clear();
  }
}
