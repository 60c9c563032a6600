/** Streams as an application holds them; `types.ts` says what all handles share. */
import type { Bytes, CallOptions, ChangeOptions } from '../inputs.js';
import type { StandardSchema } from '../standard-schema.js';
import type { CollectionHandle, PageOptions, RangeOptions, TakeOptions } from './types.js';

export interface StreamEntry<Value = string> {
  /** Milliseconds since 1970 and a number within the millisecond, as in `1798222800000-0`. Where an id is asked for, the milliseconds alone will do. */
  readonly id: string;
  readonly fields: Record<string, Value>;
}

export interface AddOptions extends ChangeOptions {
  /** Greater than all ids before. Default: the cluster's time. */
  readonly id?: string;
  /** Removes the oldest entries, so that no more than this many stay. */
  readonly maxLength?: number;
}

/** One of the two is needed. */
export interface TrimOptions extends ChangeOptions {
  /** How many of the newest entries stay. */
  readonly maxLength?: number;
  /** The first id that stays. */
  readonly minId?: string;
}

export interface IdRange {
  /** The first id. Default: the beginning. */
  readonly from?: string;
  /** The id before which the entries end. Default: they go to the last one. */
  readonly to?: string;
}

export interface FollowOptions extends PageOptions {
  /** The id behind which the entries begin. Default: they begin with the first one. */
  readonly after?: string;
}

/** Entries in the order in which they were added. Its loops see once each entry that is there throughout. */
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
  /** True when there was such an entry. */
  delete(id: string, options?: ChangeOptions): Promise<boolean>;
  /** Returns how many entries there were. */
  deleteMany(ids: Iterable<string>, options?: ChangeOptions): Promise<number>;
  /** Removes the oldest entries, and returns how many. */
  trim(options: TrimOptions): Promise<number>;
  entries(options?: IdRange & RangeOptions): AsyncIterable<StreamEntry<Value>>;
  /** The present entries, then each new one, until the loop ends or the signal is aborted. It goes on when nodes fail. */
  follow(options?: FollowOptions): AsyncIterable<StreamEntry<Value>>;
  group(name: Bytes): ConsumerGroup<Value>;
  /** The same stream with bytes as the values of fields. */
  bytes(): StreamHandle<Buffer, Bytes>;
  /** The same stream with JSON as the values of fields. A schema checks each value that is written or read. */
  json<Json>(): StreamHandle<Json>;
  json<Written, Read>(schema: StandardSchema<Written, Read>): StreamHandle<Read, Written>;
}

export interface CreateGroupOptions extends ChangeOptions {
  /** The id behind which the group begins. Default: it gets all entries. */
  readonly after?: string;
}

export interface GroupReadOptions extends TakeOptions {
  /** Greatest number of entries. Default: 1. */
  readonly limit?: number;
}

export interface ClaimOptions extends ChangeOptions {
  /** How long an entry must have been pending, in milliseconds. */
  readonly minIdleMs: number;
  /** Greatest number of entries. Default: 1. */
  readonly limit?: number;
}

/** Consumers that share the entries of a stream. An entry goes to one of them, and is *pending* until it is acknowledged. */
export interface ConsumerGroup<Value = string> {
  /** Also creates the stream. False when the group is there already. */
  create(options?: CreateGroupOptions): Promise<boolean>;
  /** Entries that no consumer of the group has had; none when there are none. */
  read(consumer: Bytes, options?: GroupReadOptions): Promise<StreamEntry<Value>[]>;
  /** True when the entry was pending. */
  acknowledge(id: string, options?: ChangeOptions): Promise<boolean>;
  /** Returns how many entries were pending. */
  acknowledgeMany(ids: Iterable<string>, options?: ChangeOptions): Promise<number>;
  /** Takes over entries that have been pending for long, because their consumer has failed. */
  claim(consumer: Bytes, options: ClaimOptions): Promise<StreamEntry<Value>[]>;
  pendingCount(options?: CallOptions): Promise<number>;
  /** Removes the group; the entries stay. False when there was no such group. */
  destroy(options?: ChangeOptions): Promise<boolean>;
}
