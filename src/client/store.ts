/** What clients, embedded nodes, embedded clusters and test stores have in common. */
import type { Bucket, CallOptions } from './bucket/bucket.js';
import type { BucketCreator, BucketOptions } from './bucket/create-bucket.js';
import { hasErrorCode } from './bucket/key-errors.js';
import type { Messaging } from './channels/channels.js';
import type { HandleOptions } from './near-cache/options.js';

export interface Store extends Messaging, BucketCreator, AsyncDisposable {
  /** The address for Redis clients, or undefined if the store has no Redis port or was given only HTTP addresses. */
  readonly url?: string | undefined;
  /**
   * The Unix socket for Redis clients, if the store is a shared directory. The path stays the same across a takeover. It holds in
   * this process, until `close()`.
   */
  readonly socketPath?: string | undefined;
  /** Returns a handle on a bucket. A missing bucket is reported by the first call. */
  bucket(name?: string, options?: HandleOptions): Bucket;
  /** Ends the store's connections or nodes, and with them its watches and subscriptions. Later calls reject with CLOSED. */
  close(): void | Promise<void>;
}

/** Applies the default of `open`: keys live together wherever the replication allows it. */
export function withKeysTogether(policy: BucketOptions): BucketOptions {
  // An invalid policy is left to the check that explains it.
  if (typeof policy !== 'object' || policy === null) return policy;
  return policy.keys !== undefined || policy.replication === 'quorum'
    ? policy
    : { ...policy, keys: 'together' };
}

/** Like `createBucket` with that default. An existing bucket may have spread keys, unless the policy names `keys`. */
export async function createBucketTogether(
  creator: BucketCreator,
  policy: BucketOptions,
  options?: CallOptions,
): Promise<Bucket> {
  const preferred = withKeysTogether(policy);
  try {
    return await creator.createBucket(preferred, options);
  } catch (error) {
    if (preferred === policy || !hasErrorCode(error, 'BUCKET_EXISTS', 'NOT_SUPPORTED')) throw error;
    return await creator.createBucket({ ...policy, keys: 'spread' }, options).catch((second: unknown) => {
      throw hasErrorCode(second, 'BUCKET_EXISTS') ? error : second;
    });
  }
}
