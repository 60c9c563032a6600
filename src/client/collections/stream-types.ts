/** The application's types for streams. `types.ts` describes what all collection handles share. */

import type { Bytes, CallOptions, ChangeOptions } from '../bucket/inputs.js';
import type { JsonOptions } from '../json/options.js';
import type { StandardSchema } from '../json/standard-schema.js';
import type { CollectionHandle, PageOptions, RangeOptions, TakeOptions } from './types.js';

export interface StreamEntry<Value = string> {
  /**
   * Milliseconds since 1970 and a sequence number within the millisecond, as in `1798222800000-0`. Arguments that take an id also
   * accept the milliseconds alone.
   */
  readonly id: string;
  readonly fields: Record<string, Value>;
}

export interface AddOptions extends ChangeOptions {
  /** Must be greater than all earlier ids. Default: the wall clock's time at the node that receives the call. */
  readonly id?: string;
  /** Removes the oldest entries, so that no more than this many stay. */
  readonly maxLength?: number;
}

/** Exactly one of the two options is required. */
export interface TrimOptions extends ChangeOptions {
  /** How many of the newest entries to keep. */
  readonly maxLength?: number;
  /** The lowest id to keep. */
  readonly minId?: string;
}

export interface IdRange {
  /** The inclusive start of the range. Default: the first entry. */
  readonly from?: string;
  /** The exclusive end of the range. Default: the range extends to the last entry. */
  readonly to?: string;
}

export interface FollowOptions extends PageOptions {
  /** Start after this id. Default: start with the first entry. */
  readonly after?: string;
}

/** Entries in the order in which they were added. An iteration yields each entry that exists throughout exactly once. */
export interface StreamHandle<Value = string, Input = Value>
  extends CollectionHandle,
    AsyncIterable<StreamEntry<Value>> {
  length(options?: CallOptions): Promise<number>;
  /** Takes an object, a `Map` or other pairs. Returns the id of the new entry. */
  add(
    fields: Readonly<Record<string, Input>> | Iterable<readonly [field: Bytes, value: Input]>,
    options?: AddOptions,
  ): Promise<string>;
  /** The fields of an entry. */
  get(id: string, options?: CallOptions): Promise<Record<string, Value> | undefined>;
  /** The id of the newest entry; `0-0` when there is none. */
  lastId(options?: CallOptions): Promise<string>;
  /** Returns whether the entry existed. */
  delete(id: string, options?: ChangeOptions): Promise<boolean>;
  /** Returns the number of entries removed. */
  deleteMany(ids: Iterable<string>, options?: ChangeOptions): Promise<number>;
  /** Removes the oldest entries, and returns how many. */
  trim(options: TrimOptions): Promise<number>;
  entries(options?: IdRange & RangeOptions): AsyncIterable<StreamEntry<Value>>;
  /** Yields the existing entries, then each new one, until the loop ends or the signal is aborted. It survives node failures. */
  follow(options?: FollowOptions): AsyncIterable<StreamEntry<Value>>;
  group(name: Bytes): ConsumerGroup<Value>;
  /** The same stream with bytes as the values of fields. */
  bytes(): StreamHandle<Buffer, Bytes>;
  /** The same stream with JSON as the values of fields. A schema checks each value that is written or read. */
  json<Json>(schema?: undefined, options?: JsonOptions): StreamHandle<Json>;
  json<Written, Read>(
    schema: StandardSchema<Written, Read>,
    options?: JsonOptions,
  ): StreamHandle<Read, Written>;
}

export interface CreateGroupOptions extends ChangeOptions {
  /** The group starts after this id. Default: it gets all entries. */
  readonly after?: string;
}

export interface GroupReadOptions extends TakeOptions {
  /** Maximum number of entries. Default: 1. */
  readonly limit?: number;
}

export interface ClaimOptions extends ChangeOptions {
  /** How long an entry must have been pending, in milliseconds. */
  readonly minIdleMs: number;
  /** Maximum number of entries. Default: 1. */
  readonly limit?: number;
}

/** Consumers that share the entries of a stream. An entry goes to one of them, and is *pending* until it is acknowledged. */
export interface ConsumerGroup<Value = string> {
  /** Creates the group, and the stream if it is missing. Returns false if the group already exists. */
  create(options?: CreateGroupOptions): Promise<boolean>;
  /** Returns entries not yet delivered to any consumer of the group, or an empty array if there are none. */
  read(consumer: Bytes, options?: GroupReadOptions): Promise<StreamEntry<Value>[]>;
  /** True when the entry was pending. */
  acknowledge(id: string, options?: ChangeOptions): Promise<boolean>;
  /** Returns how many entries were pending. */
  acknowledgeMany(ids: Iterable<string>, options?: ChangeOptions): Promise<number>;
  /** Takes over entries that have been pending for long, because their consumer has failed. */
  claim(consumer: Bytes, options: ClaimOptions): Promise<StreamEntry<Value>[]>;
  pendingCount(options?: CallOptions): Promise<number>;
  /** Removes the group but keeps the entries. Returns whether the group existed. */
  destroy(options?: ChangeOptions): Promise<boolean>;
}
