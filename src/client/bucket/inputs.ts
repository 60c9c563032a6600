/** Argument types shared by the methods of buckets and collections. */

/** Text, which is stored as UTF-8, or bytes. */
export type Bytes = string | Uint8Array;

export interface CallOptions {
  /** Aborts the call, which rejects with the signal's reason. A write that has already been sent may still be applied. */
  readonly signal?: AbortSignal | undefined;
}

export interface ChangeOptions extends CallOptions {
  /**
   * The fencing token of a lock in this bucket. The write fails with LOCK_LOST once the lock has passed to another holder,
   * however late it arrives. Only buckets with `keys: together` can check this; others reject it with NOT_SUPPORTED.
   */
  readonly token?: number;
}
