/**
 * The application's handle on a bucket. It is the same over an embedded node (`quoin`) and over the network
 * (`quoin/client`). Keys are text (UTF-8) or bytes; values are bytes, text is encoded for you.
 *
 * Every method rejects with `QuoinError`: `code` is stable, `definite` says whether the operation certainly had no effect,
 * `retriable` whether trying again may help, `remedy` what to do. Writes are never applied twice: internal retries are
 * deduplicated. In eventual buckets (`quorum` replication) a write that may have happened rejects with OUTCOME_UNKNOWN when
 * another client has written the key since. Bytes are copied when a method is called, so the caller may modify its buffers
 * afterwards.
 */

import { QuoinError } from '../../base/errors.js';
import type { StreamHandle } from '../collections/stream-types.js';
import type { HashHandle, ListHandle, SetHandle, SortedSetHandle } from '../collections/types.js';
import type { JsonOptions } from '../json/options.js';
import type { StandardSchema } from '../json/standard-schema.js';
import type {
  AcquiredLock,
  ElectionOptions,
  HeldLock,
  LockOptions,
  ScheduledJob,
  ScheduledRun,
  ScheduleOptions,
} from '../locks/options.js';
import type { JobQueue, QueueOptions } from '../queues/types.js';
import type {
  IndexFields,
  KeyFields,
  SnapshotRow,
  SnapshotTable,
  Table,
  TableOptions,
} from '../tables/types.js';
import type { JsonTransaction, Transaction } from '../transactions/types.js';
import type { Change, Changes, WatchOptions } from './changes.js';
import type { Bytes, CallOptions, ChangeOptions } from './inputs.js';

export type { Bytes, CallOptions, ChangeOptions };

export interface Entry {
  readonly value: Buffer;
  /** Changes with every write of the key; for `compareAndSet`. */
  readonly version: number;
  readonly expiresAt: Date | undefined;
}

export interface ReadOptions extends CallOptions {
  /**
   * Eventual buckets only: the number of replicas that must respond, from 1 to the bucket's n. Default: the bucket's r. Other
   * buckets reject it with WRONG_ARGUMENTS, since all their reads are linearizable.
   */
  readonly r?: number;
  /**
   * Linearizable buckets only: lets any replica respond that has every write acknowledged up to this many milliseconds ago. Such
   * reads are spread over the nodes. Default: read the newest value.
   */
  readonly maxStalenessMs?: number;
}

export interface ExpiryOptions extends ChangeOptions {
  /** Time to live in milliseconds, a whole number from 1 on, or `Infinity` for no expiry. Default: the bucket's. */
  readonly ttlMs?: number;
}

export interface CompareAndSetOptions extends ExpiryOptions {
  /** The key keeps its expiry, and a new one gets the bucket's time to live. It excludes `ttlMs`. */
  readonly keepTtl?: boolean;
}

export interface DeleteOptions extends ChangeOptions {
  /**
   * Eventual buckets only: the number of replicas that must acknowledge the write, from 1 to the bucket's n. Default: the
   * bucket's w. Other buckets reject it with WRONG_ARGUMENTS, since a majority has each of their writes.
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
  /** The inclusive start of the range. Default: the first key. */
  readonly from?: Bytes;
  /** The exclusive end of the range. If it is omitted or empty, the range extends to the last key. */
  readonly to?: Bytes;
  /** Begin with the last key. Default: false. */
  readonly reverse?: boolean;
  /** Maximum number of entries. Default: all. */
  readonly limit?: number;
  /** Leave the values out, so that each is empty. Default: false. */
  readonly keysOnly?: boolean;
}

/** An entry together with its key, as `entries` yields it. */
export interface KeyedEntry {
  /** Bytes that are not valid UTF-8 become replacement characters: see `keyBytes`. */
  readonly key: string;
  readonly keyBytes: Buffer;
  readonly value: Buffer;
  readonly version: number;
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
 * A bucket whose values are JSON. Reads reject with an `InvalidValueError` (WRONG_TYPE) if a value is not JSON or does not match
 * the schema. Writes of such a value, or of one that could not be read back, reject with WRONG_ARGUMENTS and write nothing.
 */
export interface JsonBucket<Input, Output = Input> {
  /** The underlying bucket, for operations that do not involve values. */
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
    options?: CompareAndSetOptions,
  ): Promise<number | undefined>;
  getOrSet(key: Bytes, compute: () => Input | Promise<Input>, options?: WriteOptions): Promise<Output>;
  has(key: Bytes, options?: HasOptions): Promise<boolean>;
  delete(key: Bytes, options?: DeleteOptions): Promise<boolean>;
  /** Like `Bucket.transaction`, with the values of this handle. */
  transaction<Result>(
    work: (tx: JsonTransaction<Input, Output>) => Result | Promise<Result>,
    options?: ChangeOptions,
  ): Promise<Result>;
  /** Like `Bucket.outside`. */
  outside<Result>(work: () => Result): Result;
  /** `entries` and `watch` skip collections, and the records that `lock`, `once` and `getOrSet` keep in the bucket. */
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
  /** Returns the values of these keys, in the same order. The keys are read individually and concurrently. */
  getMany(keys: Iterable<Bytes>, options?: ReadOptions): Promise<(Buffer | undefined)[]>;
  /**
   * Writes these keys individually and concurrently, and returns their versions. If one write fails, others may have succeeded.
   * Use `transaction` to write all or none.
   */
  setMany(entries: Iterable<readonly [key: Bytes, value: Bytes]>, options?: WriteOptions): Promise<number[]>;
  has(key: Bytes, options?: HasOptions): Promise<boolean>;
  /** Returns whether the key existed; in eventual buckets, as far as the responding replicas know. */
  delete(key: Bytes, options?: DeleteOptions): Promise<boolean>;
  /**
   * Writes only when the key still has the expected version (`'absent'`: when there is no such key). Returns the new
   * version, or undefined when another client has written it since. It rejects if it would remove an expiry, and has neither
   * `ttlMs` nor `keepTtl`. Eventual buckets refuse it with READ_MODIFY_WRITE.
   */
  compareAndSet(
    key: Bytes,
    expected: number | 'absent',
    value: Bytes,
    options?: CompareAndSetOptions,
  ): Promise<number | undefined>;
  /**
   * Adds an integer to the one that the key holds as text, and returns the sum. A missing key counts as 0 and gets `ttlMs`; an
   * existing key keeps its time to live. Eventual buckets reject this with READ_MODIFY_WRITE, as they do `touch`, `getAndDelete`
   * and `transaction`. A sum outside ±(2^53 - 1) is written, but rejects with WRONG_ARGUMENTS.
   */
  increment(key: Bytes, by?: number, options?: ExpiryOptions): Promise<number>;
  /** Sets the key's time to live in milliseconds; `Infinity` means that it never expires. Returns whether the key exists. */
  touch(key: Bytes, ttlMs: number, options?: ChangeOptions): Promise<boolean>;
  /** Removes the key and returns the value that it had. */
  getAndDelete(key: Bytes, options?: ChangeOptions): Promise<Buffer | undefined>;
  /**
   * Returns the value, calling `compute` to create it if the key is missing. One caller computes it while all others in this
   * process wait; in linearizable buckets, callers in other processes wait too. A value that was written in the meantime is kept
   * and returned.
   */
  getOrSet(key: Bytes, compute: () => Bytes | Promise<Bytes>, options?: WriteOptions): Promise<Buffer>;
  /**
   * Runs `work`, then commits all its writes atomically if nothing that it read has changed. Otherwise `work` runs again, so it
   * should have no effects other than through `tx`, and its calls on other handles of the bucket reject. After many conflicts the
   * call rejects with CONDITION_FAILED. All keys must be in one slot. See docs/develop/transactions.md.
   */
  transaction<Result>(
    work: (tx: Transaction) => Result | Promise<Result>,
    options?: ChangeOptions,
  ): Promise<Result>;
  /**
   * Runs `work` outside any running transaction, and returns its result. Only there may a transaction's callback use other handles
   * of its bucket than `tx`. Each run of the callback repeats these calls, and no rollback undoes them.
   */
  outside<Result>(work: () => Result): Result;
  /** The same bucket with JSON values. A schema checks each value that is written or read. */
  json<Value>(schema?: undefined, options?: JsonOptions): JsonBucket<Value>;
  json<Input, Output>(
    schema: StandardSchema<Input, Output>,
    options?: JsonOptions,
  ): JsonBucket<Input, Output>;
  /**
   * Returns a handle on the hash at a key. This and the following handles contact the cluster only when one of their methods is
   * called. The methods reject with NOT_SUPPORTED in eventual buckets, and with WRONG_TYPE if the key holds another type. See
   * docs/develop/collections.md.
   */
  hash(key: Bytes): HashHandle;
  list(key: Bytes): ListHandle;
  setOf(key: Bytes): SetHandle;
  sortedSet(key: Bytes): SortedSetHandle;
  stream(key: Bytes): StreamHandle;
  /** Declares a queue of jobs, without contacting the cluster. See docs/develop/jobs.md. */
  queue<Input, Value>(
    name: string,
    schema: StandardSchema<Input, Value>,
    options?: QueueOptions<NoInfer<Value>>,
  ): JobQueue<Input, Value>;
  /** Declares a table of rows with a primary key and indexes, without contacting the cluster. See docs/develop/tables.md. */
  table<
    Input extends object,
    Row extends object,
    const Key extends KeyFields<Row>,
    const Unique extends IndexFields<Row> = Record<never, never>,
    const Ordered extends IndexFields<Row> = Record<never, never>,
    Name extends string = string,
  >(
    name: Name,
    schema: StandardSchema<Input, Row>,
    options: TableOptions<Key, Unique, Ordered>,
  ): Table<{ input: Input; row: Row; key: Key; unique: Unique; indexes: Ordered }, Name>;
  /**
   * Yields all rows of some tables of this bucket as of one moment, while writes go on. If the node loses the snapshot, the loop
   * rejects with SNAPSHOT_ABORTED.
   */
  snapshot<const Tables extends readonly SnapshotTable[]>(
    tables: Tables,
    options?: CallOptions,
  ): AsyncIterable<SnapshotRow<Tables[number]>>;
  /**
   * Keys as text, in no particular order. A key that is there throughout is seen at least once; one that comes or goes
   * meanwhile may or may not be. Bytes that are not valid UTF-8 become replacement characters: see `scanBytes`. In an
   * eventual bucket one replica answers for each part of the keys, so there is no r to choose.
   */
  scan(options?: ScanOptions): AsyncIterable<string>;
  /** Like `scan`, but yields bytes, for keys that are not text. */
  scanBytes(options?: ScanOptions): AsyncIterable<Buffer>;
  /**
   * Keys with their values, in the order of the keys' bytes. Each entry is as recent as `get` would show it, but they are read
   * page by page: the result is not a consistent snapshot. Unless the keys live together, each page reads all keys of the bucket:
   * `scan` is cheaper where order does not matter.
   */
  entries(options?: EntriesOptions): AsyncIterable<KeyedEntry>;
  /**
   * Yields the changes of keys, from now on or after a position, until the loop ends. No change is missed or delivered twice,
   * even when nodes fail. A watcher that has fallen too far behind gets a `reset`, followed by all current keys. Eventual buckets
   * reject this with NOT_SUPPORTED.
   */
  watch(options?: WatchOptions): Changes;
  /** Waits for the lock, and holds it until it is released: `await using held = await bucket.lock('stock')`. */
  lock(name: Bytes, options?: LockOptions): Promise<AcquiredLock>;
  /**
   * Runs `work` while no other process holds the lock of this name, and resolves to its result. Callers get the lock in the order
   * of arrival. When it is lost, because this process was paused or the cluster could not be reached, `signal` is aborted before
   * others can have it; `work` should stop then, and the call rejects with LOCK_LOST. See docs/develop/locks.md.
   */
  lock<Result>(
    name: Bytes,
    work: (held: HeldLock) => Result | Promise<Result>,
    options?: LockOptions,
  ): Promise<Result>;
  /**
   * Runs `work` in one of the processes that call this, the leader, and in another one if the leader loses its leadership.
   * Resolves when `work` has returned in this process, which then resigns.
   */
  elect<Result>(
    name: Bytes,
    work: (held: HeldLock) => Result | Promise<Result>,
    options?: ElectionOptions,
  ): Promise<Result>;
  /**
   * Runs `job` on a cron schedule, each time in only one of the processes that call this: `once('nightly', '0 3 * * *', report)`.
   * Continues until `stop` is called on the returned object.
   */
  once(
    name: string,
    times: string,
    job: (run: ScheduledRun) => unknown,
    options?: ScheduleOptions,
  ): ScheduledJob;
}

/** Encodes text as UTF-8, and wraps bytes without copying them. Throws WRONG_ARGUMENTS for anything else. */
export function toBuffer(bytes: Bytes): Buffer {
  if (typeof bytes === 'string') return Buffer.from(bytes, 'utf8');
  // Not instanceof: bytes may come from another realm (a test runner's, a vm context's).
  if (!ArrayBuffer.isView(bytes))
    throw new QuoinError('WRONG_ARGUMENTS', `keys and values are text or bytes, not ${typeof bytes}`);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Returns a copy, because the caller may modify its buffer as soon as the method has returned. */
export function copyToBuffer(bytes: Bytes): Buffer {
  return typeof bytes === 'string' ? Buffer.from(bytes, 'utf8') : Buffer.from(toBuffer(bytes));
}
