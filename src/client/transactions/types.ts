/**
 * The handles that a transaction's callback uses (`docs/develop/transactions.md`). Writes are buffered until the commit, so they
 * return nothing. All methods throw CLOSED once the callback has ended.
 */
import type { Bytes } from '../bucket/inputs.js';
import type { AddOptions, TrimOptions } from '../collections/stream-types.js';
import type { JsonOptions } from '../json/options.js';
import type { StandardSchema } from '../json/standard-schema.js';

type Fields<Input> = Readonly<Record<string, Input>> | Iterable<readonly [field: Bytes, value: Input]>;

export interface TransactionSetOptions {
  /** Time to live in milliseconds, a whole number; 0: none. Default: the bucket's. */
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

/** A transaction that writes values as `Input` and reads them as `Output`. A read sees the transaction's earlier writes. */
export interface JsonTransaction<Input, Output = Input> {
  get(key: Bytes): Promise<Output | undefined>;
  getText(key: Bytes): Promise<string | undefined>;
  getEntry(key: Bytes): Promise<TransactionEntry<Output> | undefined>;
  /** Reads the keys concurrently, and returns their values in the same order. */
  getMany(keys: Iterable<Bytes>): Promise<(Output | undefined)[]>;
  has(key: Bytes): Promise<boolean>;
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
  hash(key: Bytes): TransactionHash;
  list(key: Bytes): TransactionList;
  setOf(key: Bytes): TransactionSet;
  sortedSet(key: Bytes): TransactionSortedSet;
  stream(key: Bytes): TransactionStream;
}

/** The handle that `Bucket.transaction` passes to its callback. */
export type Transaction = JsonTransaction<Bytes, Buffer>;

/** The writes of a `HashHandle`. */
export interface TransactionHash<Input = Bytes> {
  set(field: Bytes, value: Input): void;
  setMany(entries: Fields<Input>): void;
  setIfAbsent(field: Bytes, value: Input): void;
  increment(field: Bytes, by?: number): void;
  delete(field: Bytes): void;
  deleteMany(fields: Iterable<Bytes>): void;
  json<Written>(schema?: StandardSchema<Written, unknown>, options?: JsonOptions): TransactionHash<Written>;
}

/** The writes of a `ListHandle`. */
export interface TransactionList<Input = Bytes> {
  push(value: Input): void;
  pushMany(values: Iterable<Input>): void;
  unshift(value: Input): void;
  unshiftMany(values: Iterable<Input>): void;
  set(index: number, value: Input): void;
  trim(start: number, end?: number): void;
  remove(value: Input): void;
  json<Written>(schema?: StandardSchema<Written, unknown>, options?: JsonOptions): TransactionList<Written>;
}

/** The writes of a `SetHandle`. */
export interface TransactionSet {
  add(member: Bytes): void;
  addMany(members: Iterable<Bytes>): void;
  delete(member: Bytes): void;
  deleteMany(members: Iterable<Bytes>): void;
}

/** The writes of a `SortedSetHandle`. */
export interface TransactionSortedSet {
  add(member: Bytes, score: number): void;
  addMany(members: Iterable<readonly [member: Bytes, score: number]>): void;
  increment(member: Bytes, by?: number): void;
  delete(member: Bytes): void;
  deleteMany(members: Iterable<Bytes>): void;
}

/** The writes of a `StreamHandle`. */
export interface TransactionStream<Input = Bytes> {
  add(fields: Fields<Input>, options?: Pick<AddOptions, 'id' | 'maxLength'>): void;
  delete(id: string): void;
  deleteMany(ids: Iterable<string>): void;
  trim(options: Pick<TrimOptions, 'maxLength' | 'minId'>): void;
  json<Written>(schema?: StandardSchema<Written, unknown>, options?: JsonOptions): TransactionStream<Written>;
}
