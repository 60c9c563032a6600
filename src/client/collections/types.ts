/**
 * The application's handles on the collections of a bucket (`docs/develop/collections.md`). A handle only names a key and holds no state:
 * a collection is created by its first element, and a missing key reads as an empty collection. Each method is one atomic
 * command, except for iterators, which read page by page.
 *
 * `Value` is the type that is read, `Input` the type that is written. Both are text, unless the handle comes from `bytes()` or
 * `json()`.
 */

import type { Bytes, CallOptions, ChangeOptions } from '../bucket/inputs.js';
import type { JsonOptions } from '../json/options.js';
import type { StandardSchema } from '../json/standard-schema.js';

export interface PageOptions extends CallOptions {
  /** Elements fetched at a time, from 1 to 10000. Default: 1000. */
  readonly pageSize?: number;
}

export interface TakeOptions extends ChangeOptions {
  /**
   * How long to wait for an element if there is none, in milliseconds; `Infinity` waits until the signal is aborted. Default: no
   * waiting. With this option the signal aborts only the waiting, so an element that is already being removed is still returned.
   */
  readonly waitMs?: number;
}

export interface CollectionHandle {
  /** Removes the key with all its elements, at once however many there are. */
  clear(options?: ChangeOptions): Promise<void>;
}

/**
 * Fields with values, as in a `Map`. An iteration has no particular order, and yields each field that exists throughout exactly
 * once.
 */
export interface HashHandle<Value = string, Input = Value>
  extends CollectionHandle,
    AsyncIterable<[field: string, value: Value]> {
  size(options?: CallOptions): Promise<number>;
  get(field: Bytes, options?: CallOptions): Promise<Value | undefined>;
  /** The values, in the order of the fields. */
  getMany(fields: Iterable<Bytes>, options?: CallOptions): Promise<(Value | undefined)[]>;
  has(field: Bytes, options?: CallOptions): Promise<boolean>;
  /** True when the field is new. A field that had a time to live loses it. */
  set(field: Bytes, value: Input, options?: ChangeOptions): Promise<boolean>;
  /** Takes an object, a `Map` or other pairs. Returns how many fields are new. */
  setMany(
    entries: Readonly<Record<string, Input>> | Iterable<readonly [field: Bytes, value: Input]>,
    options?: ChangeOptions,
  ): Promise<number>;
  /** Writes the field only if it is absent. Returns whether it was written. */
  setIfAbsent(field: Bytes, value: Input, options?: ChangeOptions): Promise<boolean>;
  /** Adds a whole number, 1 by default, and returns the sum. A missing field counts as 0. */
  increment(field: Bytes, by?: number, options?: ChangeOptions): Promise<number>;
  /** Sets the time to live of one field in milliseconds; `Infinity` means that it never expires. Returns whether the field exists. */
  touch(field: Bytes, ttlMs: number, options?: ChangeOptions): Promise<boolean>;
  /** Returns whether the field existed. */
  delete(field: Bytes, options?: ChangeOptions): Promise<boolean>;
  /** Returns the number of fields removed. */
  deleteMany(fields: Iterable<Bytes>, options?: ChangeOptions): Promise<number>;
  /** Returns all fields, read atomically in one reply. */
  toObject(options?: CallOptions): Promise<Record<string, Value>>;
  keys(options?: PageOptions): AsyncIterable<string>;
  values(options?: PageOptions): AsyncIterable<Value>;
  entries(options?: PageOptions): AsyncIterable<[field: string, value: Value]>;
  /** The same hash with bytes as values. */
  bytes(): HashHandle<Buffer, Bytes>;
  /** The same hash with JSON values. A schema checks each value that is written or read. */
  json<Json>(schema?: undefined, options?: JsonOptions): HashHandle<Json>;
  json<Written, Read>(
    schema: StandardSchema<Written, Read>,
    options?: JsonOptions,
  ): HashHandle<Read, Written>;
}

/**
 * A sequence of values, as in an `Array`. A negative index counts from the end. An iteration goes by index, so it skips or
 * repeats values when earlier ones are removed or added.
 */
export interface ListHandle<Value = string, Input = Value> extends CollectionHandle, AsyncIterable<Value> {
  length(options?: CallOptions): Promise<number>;
  /** Adds a value at the end. Returns the new length, as the next three methods do. */
  push(value: Input, options?: ChangeOptions): Promise<number>;
  pushMany(values: Iterable<Input>, options?: ChangeOptions): Promise<number>;
  /** Adds a value at the beginning. */
  unshift(value: Input, options?: ChangeOptions): Promise<number>;
  /** Adds values at the beginning, keeping their order. */
  unshiftMany(values: Iterable<Input>, options?: ChangeOptions): Promise<number>;
  /** Removes the last value and returns it. */
  pop(options?: TakeOptions): Promise<Value | undefined>;
  /** Removes the first value and returns it. */
  shift(options?: TakeOptions): Promise<Value | undefined>;
  at(index: number, options?: CallOptions): Promise<Value | undefined>;
  /** Replaces a value. Rejects with WRONG_ARGUMENTS when there is none at the index. */
  set(index: number, value: Input, options?: ChangeOptions): Promise<void>;
  /** Returns the values from `start` up to but excluding `end`, read atomically in one reply. Default: all. */
  slice(start?: number, end?: number, options?: CallOptions): Promise<Value[]>;
  /** Keeps what `slice` would return, and removes the rest. */
  trim(start: number, end?: number, options?: ChangeOptions): Promise<void>;
  /** The index of the first equal value; -1 when there is none. */
  indexOf(value: Input, options?: CallOptions): Promise<number>;
  includes(value: Input, options?: CallOptions): Promise<boolean>;
  /** Removes all equal values, and returns how many there were. */
  remove(value: Input, options?: ChangeOptions): Promise<number>;
  values(options?: PageOptions): AsyncIterable<Value>;
  /** The same list with bytes as values. */
  bytes(): ListHandle<Buffer, Bytes>;
  /** The same list with JSON values, which are equal when their texts are. A schema checks each value that is written or read. */
  json<Json>(schema?: undefined, options?: JsonOptions): ListHandle<Json>;
  json<Written, Read>(
    schema: StandardSchema<Written, Read>,
    options?: JsonOptions,
  ): ListHandle<Read, Written>;
}

/**
 * Distinct members, as in a `Set`. An iteration has no particular order, and yields each member that exists throughout exactly
 * once.
 */
export interface SetHandle<Value = string, Input = Value> extends CollectionHandle, AsyncIterable<Value> {
  size(options?: CallOptions): Promise<number>;
  has(member: Input, options?: CallOptions): Promise<boolean>;
  /** True when the member is new. */
  add(member: Input, options?: ChangeOptions): Promise<boolean>;
  /** Returns how many members are new. */
  addMany(members: Iterable<Input>, options?: ChangeOptions): Promise<number>;
  /** Returns whether the member existed. */
  delete(member: Input, options?: ChangeOptions): Promise<boolean>;
  /** Returns the number of members removed. */
  deleteMany(members: Iterable<Input>, options?: ChangeOptions): Promise<number>;
  /** Removes a member that is chosen at random, and returns it. */
  pop(options?: ChangeOptions): Promise<Value | undefined>;
  /** Returns all members, read atomically in one reply. */
  toArray(options?: CallOptions): Promise<Value[]>;
  values(options?: PageOptions): AsyncIterable<Value>;
  /** The same set with bytes as members. */
  bytes(): SetHandle<Buffer, Bytes>;
}

export interface ScoredMember<Value = string> {
  readonly member: Value;
  readonly score: number;
}

/** Both ends are included. */
export interface ScoreRange {
  /** Default: -Infinity. */
  readonly min?: number;
  /** Default: Infinity. */
  readonly max?: number;
}

export interface OrderOptions extends CallOptions {
  /** Begin at the end. Default: false. */
  readonly reverse?: boolean;
}

export interface RangeOptions extends OrderOptions, PageOptions {
  /** Maximum number of results. Default: all. */
  readonly limit?: number;
}

/**
 * Distinct members in the order of their scores, and of their bytes where scores are equal. An iteration yields each member that
 * keeps its score throughout exactly once.
 */
export interface SortedSetHandle<Value = string, Input = Value>
  extends CollectionHandle,
    AsyncIterable<ScoredMember<Value>> {
  size(options?: CallOptions): Promise<number>;
  has(member: Input, options?: CallOptions): Promise<boolean>;
  score(member: Input, options?: CallOptions): Promise<number | undefined>;
  /** The number of members before this one. */
  rank(member: Input, options?: OrderOptions): Promise<number | undefined>;
  /** Adds a member, or changes its score. True when it is new. */
  add(member: Input, score: number, options?: ChangeOptions): Promise<boolean>;
  /** Takes a `Map` or other pairs. Returns how many members are new. */
  addMany(
    members: Iterable<readonly [member: Input, score: number]>,
    options?: ChangeOptions,
  ): Promise<number>;
  /** Adds a number to a score, 1 by default, and returns the sum. A missing member counts as 0. */
  increment(member: Input, by?: number, options?: ChangeOptions): Promise<number>;
  /** Returns whether the member existed. */
  delete(member: Input, options?: ChangeOptions): Promise<boolean>;
  /** Returns the number of members removed. */
  deleteMany(members: Iterable<Input>, options?: ChangeOptions): Promise<number>;
  /** Removes the members with a score in the range, which needs `min` or `max`. Returns how many there were. */
  deleteRange(range: ScoreRange & ChangeOptions): Promise<number>;
  /** The number of members with a score in the range. */
  count(range?: ScoreRange & CallOptions): Promise<number>;
  /** Removes the member with the highest score and returns it. */
  pop(options?: TakeOptions): Promise<ScoredMember<Value> | undefined>;
  /** Removes the member with the lowest score and returns it. */
  shift(options?: TakeOptions): Promise<ScoredMember<Value> | undefined>;
  /**
   * Returns the members from rank `start` up to but excluding `end`, read atomically in one reply. A negative rank counts from
   * the end. Default: all.
   */
  slice(start?: number, end?: number, options?: OrderOptions): Promise<ScoredMember<Value>[]>;
  /** The members with a score in the range. */
  entries(options?: ScoreRange & RangeOptions): AsyncIterable<ScoredMember<Value>>;
  /** The same sorted set with bytes as members. */
  bytes(): SortedSetHandle<Buffer, Bytes>;
}
