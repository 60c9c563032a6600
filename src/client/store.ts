/** What clients, embedded nodes, embedded clusters and test stores have in common. */
import type { Bucket } from './bucket/bucket.js';
import type { BucketCreator } from './bucket/create-bucket.js';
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
  /**
   * Runs `work` outside any running transaction, and returns its result. Only there may a transaction's callback use other handles
   * of its bucket than `tx`. Each run of the callback repeats these calls, and no rollback undoes them.
   */
  outside<Result>(work: () => Result): Result;
  /** Ends the store's connections or nodes, and with them its watches and subscriptions. Later calls reject with CLOSED. */
  close(): void | Promise<void>;
}
