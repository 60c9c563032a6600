/**
 * The handles that a transaction's callback uses (`docs/develop/transactions.md`). Writes are buffered until the commit, so they
 * return nothing. All methods throw CLOSED once the callback has ended.
 */
import type { Bytes } from '../bucket/inputs.js';
import type { AddOptions, StreamEntry, StreamHandle, TrimOptions } from '../collections/stream-types.js';
import type {
  HashHandle,
  ListHandle,
  ScoredMember,
  SetHandle,
  SortedSetHandle,
} from '../collections/types.js';
import type { JsonOptions } from '../json/options.js';
import type { StandardSchema } from '../json/standard-schema.js';
import type { QueueProducer, TransactionQueue } from '../queues/producer.js';
import type { Table, TableShape, TransactionTable } from '../tables/types.js';

type Fields<Input> = Readonly<Record<string, Input>> | Iterable<readonly [field: Bytes, value: Input]>;

export interface TransactionSetOptions {
  /** Time to live in milliseconds, a whole number from 1 on, or `Infinity` for no expiry. Default: the bucket's. */
  readonly ttlMs?: number;
  /** An existing key keeps its expiry, and a new one gets the bucket's time to live. It excludes `ttlMs`. */
  readonly keepTtl?: boolean;
}

export interface TransactionEntry<Value = Buffer> {
  readonly value: Value;
  /** Undefined once this transaction has written the key. */
  readonly version: number | undefined;
  /** Undefined if the key does not expire, or this transaction has written it with the bucket's time to live. */
  readonly expiresAt: Date | undefined;
}

export interface TransactionKeyedEntry<Value = Buffer> extends Omit<TransactionEntry<Value>, 'expiresAt'> {
  readonly key: string;
  readonly keyBytes: Buffer;
}

/** These options mean the same as in `EntriesOptions`. */
export interface TransactionRangeOptions {
  readonly prefix?: Bytes;
  readonly from?: Bytes;
  readonly to?: Bytes;
  readonly reverse?: boolean;
  readonly limit?: number;
  readonly pageSize?: number;
}

/** A transaction that writes values as `Input` and reads them as `Output`. A read sees the transaction's earlier writes. */
export interface JsonTransaction<Input, Output = Input> {
  get(key: Bytes): Promise<Output | undefined>;
  getText(key: Bytes): Promise<string | undefined>;
  getEntry(key: Bytes): Promise<TransactionEntry<Output> | undefined>;
  /** Reads the keys concurrently, and returns their values in the same order. */
  getMany(keys: Iterable<Bytes>): Promise<(Output | undefined)[]>;
  /** Returns whether the key holds a value or a collection. */
  has(key: Bytes): Promise<boolean>;
  /**
   * Yields the values of a range in the order of their keys, without collections. The transaction conflicts with any write to the
   * part that the loop has read, including a new key. The bucket's keys must live together.
   */
  entries(options?: TransactionRangeOptions): AsyncIterable<TransactionKeyedEntry<Output>>;
  /** Sets the time to live of a value or a collection in milliseconds; `Infinity` means that it never expires. */
  touch(key: Bytes, ttlMs: number): void;
  /** The transaction rejects if this would remove the expiry of a key that it has read, and has neither `ttlMs` nor `keepTtl`. */
  set(key: Bytes, value: Input, options?: TransactionSetOptions): void;
  /** Removes a value or a collection. */
  delete(key: Bytes): void;
  /** Reads a counter, adds an integer, and returns the sum. A missing key counts as 0 and gets `ttlMs`; an existing one keeps its expiry. */
  increment(key: Bytes, by?: number, options?: Pick<TransactionSetOptions, 'ttlMs'>): Promise<number>;
  /** The same transaction with JSON values. */
  json<Written, Read = Written>(
    schema?: StandardSchema<Written, Read>,
    options?: JsonOptions,
  ): JsonTransaction<Written, Read>;
  /** Returns a table of the same bucket as a part of this transaction. Its writes read too, so they must be awaited. */
  table<Shape extends TableShape>(table: Table<Shape>): TransactionTable<Shape>;
  /** Returns a queue of the same bucket. Its jobs are added and deleted only if this transaction commits. */
  queue<Job>(queue: QueueProducer<Job>): TransactionQueue<Job>;
  hash(key: Bytes): TransactionHash;
  list(key: Bytes): TransactionList;
  setOf(key: Bytes): TransactionSet;
  sortedSet(key: Bytes): TransactionSortedSet;
  stream(key: Bytes): TransactionStream;
}

/** The handle that `Bucket.transaction` passes to its callback. */
export type Transaction = JsonTransaction<Bytes, Buffer>;

/** The reads and writes of a `HashHandle`. Reads must come before the first write. */
export interface TransactionHash<Input = Bytes, Value = Input extends Uint8Array ? string : Input>
  extends Pick<
      HashHandle<Value, Input>,
      'size' | 'get' | 'getMany' | 'has' | 'toObject' | 'keys' | 'values' | 'entries'
    >,
    AsyncIterable<[field: string, value: Value]> {
  bytes(): TransactionHash<Bytes, Buffer>;
  /** `options` concern the field's own expiry. Without them, the transaction rejects if it has read the hash and the field expires. */
  set(field: Bytes, value: Input, options?: TransactionSetOptions): void;
  setMany(entries: Fields<Input>, options?: TransactionSetOptions): void;
  setIfAbsent(field: Bytes, value: Input): void;
  increment(field: Bytes, by?: number): void;
  delete(field: Bytes): void;
  deleteMany(fields: Iterable<Bytes>): void;
  json<Written, Read = Written>(
    schema?: StandardSchema<Written, Read>,
    options?: JsonOptions,
  ): TransactionHash<Written, Read>;
}

/** The reads and writes of a `ListHandle`. Reads must come before the first write. */
export interface TransactionList<Input = Bytes, Value = Input extends Uint8Array ? string : Input>
  extends Pick<ListHandle<Value, Input>, 'length' | 'at' | 'slice' | 'indexOf' | 'includes' | 'values'>,
    AsyncIterable<Value> {
  bytes(): TransactionList<Bytes, Buffer>;
  push(value: Input): void;
  pushMany(values: Iterable<Input>): void;
  unshift(value: Input): void;
  unshiftMany(values: Iterable<Input>): void;
  set(index: number, value: Input): void;
  trim(start: number, end?: number): void;
  remove(value: Input): void;
  json<Written, Read = Written>(
    schema?: StandardSchema<Written, Read>,
    options?: JsonOptions,
  ): TransactionList<Written, Read>;
}

/** The reads and writes of a `SetHandle`. Reads must come before the first write. */
export interface TransactionSet<Value = string>
  extends Pick<SetHandle<Value, Bytes>, 'size' | 'has' | 'toArray' | 'values'>,
    AsyncIterable<Value> {
  bytes(): TransactionSet<Buffer>;
  add(member: Bytes): void;
  addMany(members: Iterable<Bytes>): void;
  delete(member: Bytes): void;
  deleteMany(members: Iterable<Bytes>): void;
}

/** The reads and writes of a `SortedSetHandle`. Reads must come before the first write. */
export interface TransactionSortedSet<Value = string>
  extends Pick<
      SortedSetHandle<Value, Bytes>,
      'size' | 'has' | 'score' | 'rank' | 'count' | 'slice' | 'entries'
    >,
    AsyncIterable<ScoredMember<Value>> {
  bytes(): TransactionSortedSet<Buffer>;
  add(member: Bytes, score: number): void;
  addMany(members: Iterable<readonly [member: Bytes, score: number]>): void;
  increment(member: Bytes, by?: number): void;
  delete(member: Bytes): void;
  deleteMany(members: Iterable<Bytes>): void;
}

/** The reads and writes of a `StreamHandle`. Reads must come before the first write. */
export interface TransactionStream<Input = Bytes, Value = Input extends Uint8Array ? string : Input>
  extends Pick<StreamHandle<Value, Input>, 'length' | 'get' | 'lastId' | 'entries'>,
    AsyncIterable<StreamEntry<Value>> {
  bytes(): TransactionStream<Bytes, Buffer>;
  add(fields: Fields<Input>, options?: Pick<AddOptions, 'id' | 'maxLength'>): void;
  delete(id: string): void;
  deleteMany(ids: Iterable<string>): void;
  trim(options: Pick<TrimOptions, 'maxLength' | 'minId'>): void;
  json<Written, Read = Written>(
    schema?: StandardSchema<Written, Read>,
    options?: JsonOptions,
  ): TransactionStream<Written, Read>;
}
