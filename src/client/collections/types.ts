/**
 * The collections of a bucket as an application holds them (`docs/collections.md`). A handle names a key and keeps nothing: a collection begins with
 * its first element, and a key that is not there reads as an empty one. Each method is one atomic command, except for loops, which read page by page.
 *
 * `Value` is what is read, `Input` what is written. Both are text, unless `bytes()` or `json()` has made the handle.
 */
import type { Bytes, CallOptions, ChangeOptions } from '../inputs.js';
import type { StandardSchema } from '../standard-schema.js';

export interface PageOptions extends CallOptions {
  /** Elements fetched at a time, from 1 to 10000. Default: 1000. */
  readonly pageSize?: number;
}

export interface TakeOptions extends ChangeOptions {
  /**
   * How long to wait for an element when there is none, in milliseconds; `Infinity`: until the signal is aborted. Default: not at all. With it the
   * signal ends only the waiting, so an element that is being taken is still returned.
   */
  readonly waitMs?: number;
}

export interface CollectionHandle {
  /** Removes the key with all its elements, at once however many there are. */
  clear(options?: ChangeOptions): Promise<void>;
}

/** Fields with values, as in a `Map`. Its loops have no particular order; they see once each field that is there throughout. */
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
  /** True when the field was absent, and is written. */
  setIfAbsent(field: Bytes, value: Input, options?: ChangeOptions): Promise<boolean>;
  /** Adds a whole number, 1 by default, and returns the sum. A missing field counts as 0. */
  increment(field: Bytes, by?: number, options?: ChangeOptions): Promise<number>;
  /** Gives one field a time to live, in milliseconds; 0: it never expires. True when there is such a field. */
  touch(field: Bytes, ttlMs: number, options?: ChangeOptions): Promise<boolean>;
  /** True when there was such a field. */
  delete(field: Bytes, options?: ChangeOptions): Promise<boolean>;
  /** Returns how many fields there were. */
  deleteMany(fields: Iterable<Bytes>, options?: ChangeOptions): Promise<number>;
  /** All fields at one moment, in one reply. */
  toObject(options?: CallOptions): Promise<Record<string, Value>>;
  keys(options?: PageOptions): AsyncIterable<string>;
  values(options?: PageOptions): AsyncIterable<Value>;
  entries(options?: PageOptions): AsyncIterable<[field: string, value: Value]>;
  /** The same hash with bytes as values. */
  bytes(): HashHandle<Buffer, Bytes>;
  /** The same hash with JSON values. A schema checks each value that is written or read. */
  json<Json>(): HashHandle<Json>;
  json<Written, Read>(schema: StandardSchema<Written, Read>): HashHandle<Read, Written>;
}

/** Values in a row, as in an `Array`. A negative index counts from the end. Its loops go by index, so they skip or repeat values when others are removed or added before them. */
export interface ListHandle<Value = string, Input = Value> extends CollectionHandle, AsyncIterable<Value> {
  length(options?: CallOptions): Promise<number>;
  /** Adds a value at the end. Returns the new length, as the next three methods do. */
  push(value: Input, options?: ChangeOptions): Promise<number>;
  pushMany(values: Iterable<Input>, options?: ChangeOptions): Promise<number>;
  /** Adds a value at the beginning. */
  unshift(value: Input, options?: ChangeOptions): Promise<number>;
  /** The list then begins with these values, in their order. */
  unshiftMany(values: Iterable<Input>, options?: ChangeOptions): Promise<number>;
  /** Removes the last value and returns it. */
  pop(options?: TakeOptions): Promise<Value | undefined>;
  /** Removes the first value and returns it. */
  shift(options?: TakeOptions): Promise<Value | undefined>;
  at(index: number, options?: CallOptions): Promise<Value | undefined>;
  /** Replaces a value. Rejects with WRONG_ARGUMENTS when there is none at the index. */
  set(index: number, value: Input, options?: ChangeOptions): Promise<void>;
  /** The values from `start` to before `end` at one moment, in one reply. Default: all. */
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
  json<Json>(): ListHandle<Json>;
  json<Written, Read>(schema: StandardSchema<Written, Read>): ListHandle<Read, Written>;
}

/** Distinct members, as in a `Set`. Its loops have no particular order; they see once each member that is there throughout. */
export interface SetHandle<Value = string, Input = Value> extends CollectionHandle, AsyncIterable<Value> {
  size(options?: CallOptions): Promise<number>;
  has(member: Input, options?: CallOptions): Promise<boolean>;
  /** True when the member is new. */
  add(member: Input, options?: ChangeOptions): Promise<boolean>;
  /** Returns how many members are new. */
  addMany(members: Iterable<Input>, options?: ChangeOptions): Promise<number>;
  /** True when there was such a member. */
  delete(member: Input, options?: ChangeOptions): Promise<boolean>;
  /** Returns how many members there were. */
  deleteMany(members: Iterable<Input>, options?: ChangeOptions): Promise<number>;
  /** Removes a member that is chosen at random, and returns it. */
  pop(options?: ChangeOptions): Promise<Value | undefined>;
  /** All members at one moment, in one reply. */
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
  /** Greatest number of results. Default: all. */
  readonly limit?: number;
}

/**
 * Distinct members in the order of their scores, and of their bytes where scores are equal. Its loops see once each member that keeps its score
 * throughout.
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
  /** True when there was such a member. */
  delete(member: Input, options?: ChangeOptions): Promise<boolean>;
  /** Returns how many members there were. */
  deleteMany(members: Iterable<Input>, options?: ChangeOptions): Promise<number>;
  /** Removes the members with a score in the range, which needs `min` or `max`. Returns how many there were. */
  deleteRange(range: ScoreRange & ChangeOptions): Promise<number>;
  /** The number of members with a score in the range. */
  count(range?: ScoreRange & CallOptions): Promise<number>;
  /** Removes the member with the highest score and returns it. */
  pop(options?: TakeOptions): Promise<ScoredMember<Value> | undefined>;
  /** Removes the member with the lowest score and returns it. */
  shift(options?: TakeOptions): Promise<ScoredMember<Value> | undefined>;
  /** The members from rank `start` to before `end` at one moment, in one reply. A negative rank counts from the end. Default: all. */
  slice(start?: number, end?: number, options?: OrderOptions): Promise<ScoredMember<Value>[]>;
  /** The members with a score in the range. */
  entries(options?: ScoreRange & RangeOptions): AsyncIterable<ScoredMember<Value>>;
  /** The same sorted set with bytes as members. */
  bytes(): SortedSetHandle<Buffer, Bytes>;
}
