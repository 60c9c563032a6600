/**
 * A bucket as an application holds it: the same handle over an embedded node (`quoin`) and over the network
 * (`quoin/client`). Keys are text (UTF-8) or bytes; values are bytes, text is encoded for you.
 *
 * Every method rejects with `QuoinError`: `code` is stable, `definite` says whether the operation certainly had no effect,
 * `retriable` whether trying again may help, `remedy` what to do. Writes are never done twice: retries inside are recognized. In
 * eventual buckets (`quorum` replication) a write that may have happened rejects with OUTCOME_UNKNOWN when another client has written the key since.
 * Bytes are taken when a method is called: what the caller does with its buffers afterwards does no harm.
 */
import { QuoinError } from '../base/errors.js';
import type { Change, Changes, WatchOptions } from './changes.js';
import type { StreamHandle } from './collections/stream-types.js';
import type { HashHandle, ListHandle, SetHandle, SortedSetHandle } from './collections/types.js';
import type { Bytes, CallOptions, ChangeOptions } from './inputs.js';
import type {
  ElectionOptions,
  HeldLock,
  JobOptions,
  JobRun,
  LockOptions,
  ScheduledJob,
} from './locks/options.js';
import type { StandardSchema } from './standard-schema.js';

export type { Bytes, CallOptions, ChangeOptions };

export interface Entry {
  readonly value: Buffer;
  /** Changes with every write of the key; for `compareAndSet`. */
  readonly version: number;
  readonly expiresAt: Date | undefined;
}

export interface ReadOptions extends CallOptions {
  /**
   * Eventual buckets only: replicas that must answer, from 1 to the bucket's n. Default: the bucket's r. Elsewhere it is refused
   * with WRONG_ARGUMENTS, since every read is linearizable there.
   */
  readonly r?: number;
  /**
   * Linearizable buckets only: any replica may answer that shows all that was acknowledged until this many milliseconds ago, and such reads
   * are spread over the nodes. Default: the newest value. Embedded nodes refuse it.
   */
  readonly maxStalenessMs?: number;
}

export interface ExpiryOptions extends ChangeOptions {
  /** Time to live in milliseconds, a whole number; 0: none. Default: the bucket's. */
  readonly ttlMs?: number;
}

export interface DeleteOptions extends ChangeOptions {
  /**
   * Eventual buckets only: replicas that must have the write, from 1 to the bucket's n. Default: the bucket's w. Elsewhere it is
   * refused with WRONG_ARGUMENTS, since a majority has every write there.
   */
  readonly w?: number;
}

export interface WriteOptions extends ExpiryOptions, DeleteOptions {}

export type HasOptions = Pick<ReadOptions, 'r' | 'signal'>;

export interface ScanOptions extends CallOptions {
  /** Only keys that begin with this. Default: all. */
  readonly prefix?: Bytes;
  /** Keys fetched at a time, from 1 to 10000. Default: 1000. */
  readonly pageSize?: number;
}

export interface EntriesOptions extends ScanOptions {
  /** The first key. Default: the beginning. */
  readonly from?: Bytes;
  /** The key before which the entries end. Default, and when it is empty: they go to the last key. */
  readonly to?: Bytes;
  /** Begin with the last key. Default: false. */
  readonly reverse?: boolean;
  /** Greatest number of entries. Default: all. */
  readonly limit?: number;
  /** Leave the values out, so that each is empty. Default: false. */
  readonly keysOnly?: boolean;
}

/** One of several entries. */
export interface KeyedEntry {
  /** Bytes that are not valid UTF-8 become replacement characters: see `keyBytes`. */
  readonly key: string;
  readonly keyBytes: Buffer;
  readonly value: Buffer;
  readonly version: number;
}

/** Within `Bucket.transaction`. Its writes are done at the end. */
export interface Transaction {
  get(key: Bytes): Promise<Buffer | undefined>;
  getText(key: Bytes): Promise<string | undefined>;
  set(key: Bytes, value: Bytes, options?: Pick<ExpiryOptions, 'ttlMs'>): void;
  delete(key: Bytes): void;
}

export interface JsonEntry<Value> extends Omit<Entry, 'value'> {
  readonly value: Value;
}

export interface JsonKeyedEntry<Value> extends Omit<KeyedEntry, 'value'> {
  readonly value: Value;
}

export type JsonChange<Value> = Omit<Change, 'type' | 'value'> &
  (
    | { readonly type: 'put'; readonly value: Value }
    | { readonly type: Exclude<Change['type'], 'put'>; readonly value: undefined }
  );

/**
 * A bucket whose values are JSON. What reads rejects with WRONG_TYPE when a value is not JSON, or not as the schema wants it; what writes rejects with
 * WRONG_ARGUMENTS and writes nothing.
 */
export interface JsonBucket<Input, Output = Input> {
  /** The bucket itself, for all that has nothing to do with values. */
  readonly bucket: Bucket;
  get(key: Bytes, options?: ReadOptions): Promise<Output | undefined>;
  getEntry(key: Bytes, options?: ReadOptions): Promise<JsonEntry<Output> | undefined>;
  getMany(keys: Iterable<Bytes>, options?: ReadOptions): Promise<(Output | undefined)[]>;
  set(key: Bytes, value: Input, options?: WriteOptions): Promise<number>;
  setMany(entries: Iterable<readonly [key: Bytes, value: Input]>, options?: WriteOptions): Promise<number[]>;
  compareAndSet(
    key: Bytes,
    expected: number | 'absent',
    value: Input,
    options?: ExpiryOptions,
  ): Promise<number | undefined>;
  getOrSet(key: Bytes, compute: () => Input | Promise<Input>, options?: WriteOptions): Promise<Output>;
  /** This loop and that of `watch` leave out the records that `lock`, `once` and `getOrSet` keep in the bucket. */
  entries(options?: Omit<EntriesOptions, 'keysOnly'>): AsyncIterable<JsonKeyedEntry<Output>>;
  watch(options?: WatchOptions): Changes<JsonChange<Output>>;
}

export interface Bucket {
  readonly name: string;
  /** The value, or undefined when there is none. Linearizable in `raft` buckets. */
  get(key: Bytes, options?: ReadOptions): Promise<Buffer | undefined>;
  /** The value as text. */
  getText(key: Bytes, options?: ReadOptions): Promise<string | undefined>;
  /** The value with its version and expiry. */
  getEntry(key: Bytes, options?: ReadOptions): Promise<Entry | undefined>;
  /** Writes and returns the new version. */
  set(key: Bytes, value: Bytes, options?: WriteOptions): Promise<number>;
  /** The values of these keys, in their order. The keys are read one by one, many at a time. */
  getMany(keys: Iterable<Bytes>, options?: ReadOptions): Promise<(Buffer | undefined)[]>;
  /**
   * Writes these keys one by one, many at a time, and returns their versions. When one fails, others may have been written. `transaction` writes all
   * or none.
   */
  setMany(entries: Iterable<readonly [key: Bytes, value: Bytes]>, options?: WriteOptions): Promise<number[]>;
  has(key: Bytes, options?: HasOptions): Promise<boolean>;
  /** True when there was something to delete; in eventual buckets, as far as the replicas that answered know. */
  delete(key: Bytes, options?: DeleteOptions): Promise<boolean>;
  /**
   * Writes only when the key still has the expected version (`'absent'`: when there is no such key). Returns the new
   * version, or undefined when another client has written it since. Eventual buckets refuse it with READ_MODIFY_WRITE.
   */
  compareAndSet(
    key: Bytes,
    expected: number | 'absent',
    value: Bytes,
    options?: ExpiryOptions,
  ): Promise<number | undefined>;
  /**
   * Adds a whole number to the integer that the key holds as text, and returns the sum. A key that is not there counts as 0 and gets `ttlMs`; one that
   * is there keeps its time to live. Eventual buckets refuse it with READ_MODIFY_WRITE, and so they do `touch`, `getAndDelete` and `transaction`.
   */
  increment(key: Bytes, by?: number, options?: ExpiryOptions): Promise<number>;
  /** Gives the key another time to live, in milliseconds; 0: it never expires. True when there is such a key. */
  touch(key: Bytes, ttlMs: number, options?: ChangeOptions): Promise<boolean>;
  /** Removes the key and returns the value that it had. */
  getAndDelete(key: Bytes, options?: ChangeOptions): Promise<Buffer | undefined>;
  /**
   * The value, which `compute` gives when there is none: one caller computes it, and all others in this process wait for that. In linearizable buckets
   * those of other processes wait, too. A value that was written meanwhile stays, and is returned.
   */
  getOrSet(key: Bytes, compute: () => Bytes | Promise<Bytes>, options?: WriteOptions): Promise<Buffer>;
  /**
   * Runs `work`, and then does all its writes together, if nothing that it has read was changed meanwhile. Else `work` runs again, so it should do
   * nothing but read and write through `tx`. After many conflicts it rejects with CONDITION_FAILED. All keys must live in one slot.
   */
  transaction<Result>(work: (tx: Transaction) => Promise<Result>, options?: ChangeOptions): Promise<Result>;
  /** The same bucket with JSON values. A schema checks each value that is written or read. */
  json<Value>(): JsonBucket<Value>;
  json<Input, Output>(schema: StandardSchema<Input, Output>): JsonBucket<Input, Output>;
  /**
   * The hash under a key. This and the following handles ask the cluster only when one of their methods is called. Eventual buckets refuse these with
   * NOT_SUPPORTED, and a key that holds something else with WRONG_TYPE. See docs/collections.md.
   */
  hash(key: Bytes): HashHandle;
  list(key: Bytes): ListHandle;
  setOf(key: Bytes): SetHandle;
  sortedSet(key: Bytes): SortedSetHandle;
  stream(key: Bytes): StreamHandle;
  /**
   * Keys as text, in no particular order. A key that is there throughout is seen at least once; one that comes or goes
   * meanwhile may or may not be. Bytes that are not valid UTF-8 become replacement characters: see `scanBytes`. In an
   * eventual bucket one replica answers for each part of the keys, so there is no r to choose.
   */
  scan(options?: ScanOptions): AsyncIterable<string>;
  /** The same as bytes, for keys that are not text. */
  scanBytes(options?: ScanOptions): AsyncIterable<Buffer>;
  /**
   * Keys with their values, in the order of the keys' bytes. Each entry is as recent as `get` would show it, but they are read page by page: the
   * whole does not show one moment. Unless the keys live together, each page reads all keys of the bucket: `scan` is cheaper where order does
   * not matter.
   */
  entries(options?: EntriesOptions): AsyncIterable<KeyedEntry>;
  /**
   * The changes of keys, from now on or behind a position, until the loop ends. Nothing is missed and nothing comes twice, also when nodes
   * fail. A watcher that was away for too long gets a `reset`, then all present keys. Eventual buckets refuse it with NOT_SUPPORTED.
   */
  watch(options?: WatchOptions): Changes;
  /**
   * Runs `work` while no other process holds the lock of this name, and resolves to its result. Callers get the lock in the order of arrival. When it is
   * lost, because this process was paused or the cluster could not be reached, `signal` is aborted before others can have it; `work` should stop
   * then, and the call rejects with LOCK_LOST. See docs/locks.md.
   */
  lock<Result>(
    name: Bytes,
    work: (held: HeldLock) => Result | Promise<Result>,
    options?: LockOptions,
  ): Promise<Result>;
  /**
   * Runs `work` in one of all processes that call this, the leader, and in another one when the leader has lost that place. Resolves when `work` has returned in
   * this process, which gives the place up.
   */
  elect<Result>(
    name: Bytes,
    work: (held: HeldLock) => Result | Promise<Result>,
    options?: ElectionOptions,
  ): Promise<Result>;
  /**
   * Runs `job` at the times of a cron expression, each time in one of all processes that call this: `once('nightly', '0 3 * * *', report)`. Goes on until
   * `stop` is called on what it returns.
   */
  once(name: string, times: string, job: (run: JobRun) => unknown, options?: JobOptions): ScheduledJob;
}

/** Text as UTF-8; bytes as a view of themselves. Throws WRONG_ARGUMENTS for anything else. */
export function toBuffer(bytes: Bytes): Buffer {
  if (typeof bytes === 'string') return Buffer.from(bytes, 'utf8');
  // Not instanceof: bytes may come from another realm (a test runner's, a vm context's).
  if (!ArrayBuffer.isView(bytes))
    throw new QuoinError('WRONG_ARGUMENTS', `keys and values are text or bytes, not ${typeof bytes}`);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Bytes of our own: the caller may change its own as soon as the method has returned. */
export function ownBytes(bytes: Bytes): Buffer {
  return typeof bytes === 'string' ? Buffer.from(bytes, 'utf8') : Buffer.from(toBuffer(bytes));
}
