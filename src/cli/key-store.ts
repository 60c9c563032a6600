/** The operations that commands on keys need from a bucket, independent of the protocol. */
import type { PlainReply } from '../base/encoding/plain-reply.js';
import type { EntriesOptions, KeyedEntry } from '../client/bucket/bucket.js';
import type { BucketHandle } from '../client/bucket/bucket-handle.js';
import type { Change, WatchOptions } from '../client/bucket/changes.js';

/** The condition for writing a key, or undefined for an unconditional write. */
export type PutCondition = 'absent' | 'present' | undefined;

export interface KeyStore {
  get(key: Buffer): Promise<Buffer | undefined>;
  /** Returns false when the condition is not met. `ttlMs` is 0 for no time to live, and undefined for the bucket's own. */
  put(key: Buffer, value: Buffer, ttlMs: number | undefined, condition: PutCondition): Promise<boolean>;
  /** Returns whether the key existed. */
  delete(key: Buffer): Promise<boolean>;
  scanBytes(options: { readonly prefix: Buffer }): AsyncIterable<Buffer>;
  entries(options: EntriesOptions): AsyncIterable<KeyedEntry>;
  watch(options: WatchOptions): AsyncIterable<Change>;
  /** Runs a read-only command on the collection whose key is the first argument. */
  readCollection(name: string, args: readonly Buffer[]): Promise<PlainReply>;
}

export function createKeyStore(bucket: BucketHandle): KeyStore {
  return {
    get: (key) => bucket.get(key),
    delete: (key) => bucket.delete(key),
    scanBytes: (options) => bucket.scanBytes(options),
    entries: (options) => bucket.entries(options),
    watch: (options) => bucket.watch(options),
    readCollection: (name, args) =>
      bucket.runCommand({ name, args, key: args[0]!, isWrite: false, isBulky: true }, undefined),
    async put(key, value, ttlMs, condition) {
      const expiry = ttlMs === undefined ? {} : { ttlMs: ttlMs === 0 ? Number.POSITIVE_INFINITY : ttlMs };
      if (condition === 'absent')
        return (await bucket.compareAndSet(key, 'absent', value, expiry)) !== undefined;
      if (condition === 'present') return (await bucket.replace(key, value, expiry)) !== undefined;
      await bucket.set(key, value, expiry);
      return true;
    },
  };
}
