/** The bucket methods that are built on other methods, shared by all transports. */
import type { PlainReply } from '../base/plain-reply.js';
import {
  type Bytes,
  type ChangeOptions,
  type DeleteOptions,
  type EntriesOptions,
  type Entry,
  type ExpiryOptions,
  type HasOptions,
  type JsonBucket,
  type KeyedEntry,
  ownBytes,
  type ReadOptions,
  type ScanOptions,
  type Transaction,
  type WriteOptions,
} from './bucket.js';
import type { Changes, WatchOptions } from './changes.js';
import { TEXT } from './collections/codecs.js';
import { CollectionKey } from './collections/collection-key.js';
import type { CollectionCommand, CommandRunner, CommandWords } from './collections/command.js';
import { BucketHash } from './collections/hash.js';
import { BucketList } from './collections/list.js';
import { BucketSet } from './collections/set.js';
import { BucketSortedSet } from './collections/sorted-set.js';
import { BucketStream } from './collections/stream.js';
import type { StreamHandle } from './collections/stream-types.js';
import type { HashHandle, ListHandle, SetHandle, SortedSetHandle } from './collections/types.js';
import { Computations } from './computations.js';
import { CheckedBucket } from './json-bucket.js';
import { elect, type Work, withLock } from './locks/lock.js';
import type { LockPlace, LockPlaces, PlaceWish } from './locks/lock-places.js';
import type { ElectionOptions, JobOptions, LockOptions, ScheduledJob } from './locks/options.js';
import { type Job, Schedule } from './locks/schedule.js';
import type { StandardSchema } from './standard-schema.js';
import { type ApplicationClock, SYSTEM_CLOCK } from './timers.js';
import { runTransaction, type TransactionalBucket, type TransactionStep } from './transaction.js';

/** Calls that one `getMany` or `setMany` has in flight: enough to keep a connection busy. */
const MANY_AT_ONCE = 1000;

/** Rejects with the first failure, after all calls in flight have settled. */
async function forEach<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  const failures: unknown[] = [];
  let next = 0;
  const runner = async (): Promise<void> => {
    while (next < items.length && failures.length === 0) {
      const index = next++;
      try {
        results[index] = await work(items[index]!);
      } catch (error) {
        failures.push(error);
      }
    }
  };
  await Promise.all(Array.from({ length: Math.min(items.length, MANY_AT_ONCE) }, runner));
  if (failures.length > 0) throw failures[0];
  return results;
}

export abstract class BucketMethods implements TransactionalBucket, LockPlaces, CommandRunner {
  /** The `getOrSet` computations running in this process, shared by all handles of one client. */
  readonly #computations: Computations;
  readonly clock: ApplicationClock;

  constructor(computations = new Computations(), clock = SYSTEM_CLOCK) {
    this.clock = clock;
    this.#computations = computations;
  }

  abstract get name(): string;
  abstract get(key: Bytes, options?: ReadOptions): Promise<Buffer | undefined>;
  abstract getEntry(key: Bytes, options?: ReadOptions): Promise<Entry | undefined>;
  abstract set(key: Bytes, value: Bytes, options?: WriteOptions): Promise<number>;
  abstract has(key: Bytes, options?: HasOptions): Promise<boolean>;
  abstract delete(key: Bytes, options?: DeleteOptions): Promise<boolean>;
  abstract compareAndSet(
    key: Bytes,
    expected: number | 'absent',
    value: Bytes,
    options?: ExpiryOptions,
  ): Promise<number | undefined>;
  abstract increment(key: Bytes, by?: number, options?: ExpiryOptions): Promise<number>;
  abstract touch(key: Bytes, ttlMs: number, options?: ChangeOptions): Promise<boolean>;
  abstract getAndDelete(key: Bytes, options?: ChangeOptions): Promise<Buffer | undefined>;
  abstract scanBytes(options?: ScanOptions): AsyncIterable<Buffer>;
  abstract entries(options?: EntriesOptions): AsyncIterable<KeyedEntry>;
  abstract watch(options?: WatchOptions): Changes;

  abstract commit(steps: readonly TransactionStep[], options: ChangeOptions): Promise<boolean>;
  abstract runCommand(command: CollectionCommand, options: ChangeOptions | undefined): Promise<PlainReply>;
  abstract awaitTurn(command: CommandWords, waitMs: number, signal: AbortSignal): Promise<boolean>;

  abstract get closing(): AbortSignal | undefined;
  abstract takePlace(name: Buffer, wish: PlaceWish, signal: AbortSignal): Promise<LockPlace>;
  abstract leavePlace(name: Buffer, token: number): Promise<void>;

  async getText(key: Bytes, options?: ReadOptions): Promise<string | undefined> {
    return (await this.get(key, options))?.toString('utf8');
  }

  async getMany(keys: Iterable<Bytes>, options?: ReadOptions): Promise<(Buffer | undefined)[]> {
    options?.signal?.throwIfAborted();
    return await forEach(Array.from(keys, ownBytes), (key) => this.get(key, options));
  }

  async setMany(
    entries: Iterable<readonly [key: Bytes, value: Bytes]>,
    options?: WriteOptions,
  ): Promise<number[]> {
    options?.signal?.throwIfAborted();
    const own = Array.from(entries, ([key, value]) => [ownBytes(key), ownBytes(value)] as const);
    return await forEach(own, ([key, value]) => this.set(key, value, options));
  }

  async getOrSet(key: Bytes, compute: () => Bytes | Promise<Bytes>, options?: WriteOptions): Promise<Buffer> {
    return await this.#computations.getOrSet(this, key, compute, options);
  }

  async transaction<Result>(
    work: (tx: Transaction) => Promise<Result>,
    options: ChangeOptions = {},
  ): Promise<Result> {
    return await runTransaction(this, work, options);
  }

  json<Input, Output = Input>(schema?: StandardSchema<Input, Output>): JsonBucket<Input, Output> {
    return new CheckedBucket(this, schema);
  }

  hash(key: Bytes): HashHandle {
    return new BucketHash(new CollectionKey(this, key), TEXT);
  }

  list(key: Bytes): ListHandle {
    return new BucketList(new CollectionKey(this, key), TEXT);
  }

  setOf(key: Bytes): SetHandle {
    return new BucketSet(new CollectionKey(this, key), TEXT);
  }

  sortedSet(key: Bytes): SortedSetHandle {
    return new BucketSortedSet(new CollectionKey(this, key), TEXT);
  }

  stream(key: Bytes): StreamHandle {
    return new BucketStream(new CollectionKey(this, key), TEXT);
  }

  async lock<Result>(name: Bytes, work: Work<Result>, options?: LockOptions): Promise<Result> {
    return await withLock(this, name, work, options);
  }

  async elect<Result>(name: Bytes, work: Work<Result>, options?: ElectionOptions): Promise<Result> {
    return await elect(this, name, work, options);
  }

  once(name: string, times: string, job: Job, options?: JobOptions): ScheduledJob {
    return new Schedule(this, name, times, job, options);
  }

  async *scan(options?: ScanOptions): AsyncIterable<string> {
    for await (const key of this.scanBytes(options)) yield key.toString('utf8');
  }
}
