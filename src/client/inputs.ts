/** What the methods of a bucket and of its collections take. */

export type Bytes = string | Uint8Array;

export interface CallOptions {
  /** Ends the call: it rejects with the signal's reason. A write that has been sent may happen all the same. */
  readonly signal?: AbortSignal | undefined;
}

export interface ChangeOptions extends CallOptions {
  /**
   * Of a lock in this bucket: the write is refused with LOCK_LOST once the lock has passed on, however late it comes. Only buckets whose keys live
   * together can check that; others refuse it with NOT_SUPPORTED.
   */
  readonly token?: number;
}
