/**
 * The one implementation of `Bucket`. It validates arguments, pages through results and builds the larger methods from the calls
 * of a `BucketTransport`, so a bucket behaves the same over the network and over an embedded node.
 */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { QuoinError } from '../../base/errors.js';
import { TEXT_CODEC } from '../collections/codecs.js';
import { CollectionKey } from '../collections/collection-key.js';
import type { CollectionCommand, CollectionCommandRunner, EncodedCommand } from '../collections/command.js';
import { checkIterable, checkPair } from '../collections/command-arguments.js';
import { BucketHash } from '../collections/hash.js';
import { BucketList } from '../collections/list.js';
import { BucketSet } from '../collections/set.js';
import { BucketSortedSet } from '../collections/sorted-set.js';
import { BucketStream } from '../collections/stream.js';
import type { StreamHandle } from '../collections/stream-types.js';
import type { HashHandle, ListHandle, SetHandle, SortedSetHandle } from '../collections/types.js';
import { CheckedBucket } from '../json/json-bucket.js';
import type { JsonOptions } from '../json/options.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { noteFailedWrite } from '../locks/fenced-writes.js';
import { acquireLock, elect, type Work, withLock } from '../locks/lock.js';
import type { LockQueues } from '../locks/lock-queue.js';
import type {
  AcquiredLock,
  ElectionOptions,
  LockOptions,
  ScheduledJob,
  ScheduleOptions,
} from '../locks/options.js';
import { rejectLockOfOwnJob } from '../locks/running-jobs.js';
import { type Job, Schedule } from '../locks/schedule.js';
import { BucketQueue } from '../queues/queue.js';
import type { JobQueue, QueueOptions } from '../queues/types.js';
import { untilAborted } from '../signals.js';
import { DEFAULT_TABLE_VERSION } from '../tables/layout.js';
import { readSnapshot } from '../tables/snapshot.js';
import { BucketTable } from '../tables/table.js';
import type {
  IndexFields,
  KeyFields,
  SnapshotRow,
  SnapshotTable,
  Table,
  TableOptions,
  TableShape,
} from '../tables/types.js';
import type { ApplicationClock } from '../timers.js';
import { callOutside, rejectOuterCall } from '../transactions/outer-calls.js';
import { isAnyRunTracked, noteOuterWrite } from '../transactions/outer-writes.js';
import { runTransaction, type TransactionalBucket, type TransactionWork } from '../transactions/run.js';
import { isWritingStep, type TransactionStep } from '../transactions/step.js';
import {
  checkBucketOptions,
  checkExpectedVersion,
  checkIncrement,
  checkSum,
  checkTtl,
  parseFencingToken,
  parseKeptTtl,
  parseMaxStaleness,
  parsePageSize,
  parseQuorumSize,
  parseTtl,
  parseWatchOptions,
  toEntriesRequest,
} from './arguments.js';
import {
  type Bucket,
  type Bytes,
  type ChangeOptions,
  type CompareAndSetOptions,
  copyToBuffer,
  type DeleteOptions,
  type EntriesOptions,
  type Entry,
  type ExpiryOptions,
  type HasOptions,
  type JsonBucket,
  type KeyedEntry,
  type ReadOptions,
  type ScanOptions,
  type WriteOptions,
} from './bucket.js';
import type {
  BucketTransport,
  KeyCallArguments,
  KeyCallName,
  KeyCallOptions,
  KeyCallResult,
} from './bucket-transport.js';
import { ChangeIterator, type WatchOptions } from './changes.js';
import { Computations } from './computations.js';
import { mapConcurrently } from './concurrent-calls.js';
import { namesExpiry } from './expiry.js';
import type { CallOptions } from './inputs.js';
import { addKeyToError } from './key-errors.js';
import { checkVersionExpiry, setKeepingExpiry } from './versioned-write.js';

export type PreparableTable = Pick<Table<TableShape>, 'name' | 'prepare'>;

function parseReadOptions(options: ReadOptions | undefined): KeyCallOptions {
  checkBucketOptions('get', options);
  return { r: parseQuorumSize('r', options), maxStalenessMs: parseMaxStaleness(options) };
}

/** Resolves to undefined if the write fails with CONDITION_FAILED. */
async function unlessConditionFails<Result>(write: Promise<Result>): Promise<Result | undefined> {
  try {
    return await write;
  } catch (error) {
    if (error instanceof QuoinError && error.code === 'CONDITION_FAILED') return undefined;
    throw error;
  }
}

export class BucketHandle implements Bucket, TransactionalBucket, CollectionCommandRunner {
  readonly name: string;
  readonly transport: BucketTransport;
  /** The `getOrSet` computations running in this process, shared by all handles of one client. */
  readonly #computations: Computations;

  constructor(transport: BucketTransport, computations = new Computations()) {
    this.name = transport.name;
    this.transport = transport;
    this.#computations = computations;
  }

  get clock(): ApplicationClock {
    return this.transport.clock;
  }

  get storeIdentity(): object {
    return this.#computations;
  }

  get storeLocation(): string | undefined {
    return this.transport.location;
  }

  rejectOuterCall(): void {
    rejectOuterCall(this);
  }

  outside<Result>(work: () => Result): Result {
    return callOutside(work);
  }

  async get(key: Bytes, options?: ReadOptions): Promise<Buffer | undefined> {
    return await this.#call('get', key, parseReadOptions(options), options?.signal);
  }

  async getEntry(key: Bytes, options?: ReadOptions): Promise<Entry | undefined> {
    return await this.#call('getEntry', key, parseReadOptions(options), options?.signal);
  }

  async has(key: Bytes, options?: HasOptions): Promise<boolean> {
    checkBucketOptions('has', options);
    return await this.#call('has', key, { r: parseQuorumSize('r', options) }, options?.signal);
  }

  async set(key: Bytes, value: Bytes, options?: WriteOptions): Promise<number> {
    checkBucketOptions('set', options);
    const args = {
      value,
      ttlMs: parseTtl(options),
      w: parseQuorumSize('w', options),
      token: parseFencingToken(options),
    };
    return await this.write('set', key, args, options?.signal);
  }

  async delete(key: Bytes, options?: DeleteOptions): Promise<boolean> {
    checkBucketOptions('delete', options);
    const args = { w: parseQuorumSize('w', options), token: parseFencingToken(options) };
    return await this.write('delete', key, args, options?.signal);
  }

  async increment(key: Bytes, by = 1, options?: ExpiryOptions): Promise<number> {
    checkBucketOptions('increment', options);
    const args = { by: checkIncrement(by), ttlMs: parseTtl(options), token: parseFencingToken(options) };
    return checkSum(await this.write('increment', key, args, options?.signal), key, 'written');
  }

  async touch(key: Bytes, ttlMs: number, options?: ChangeOptions): Promise<boolean> {
    checkBucketOptions('touch', options);
    const args = { ttlMs: checkTtl(ttlMs), token: parseFencingToken(options) };
    const isChanged = await this.write('touch', key, args, options?.signal);
    // Removing the TTL reports no change for a key that has none, so check whether the key exists.
    return isChanged || (args.ttlMs === 0 && (await this.has(key, options)));
  }

  async getAndDelete(key: Bytes, options?: ChangeOptions): Promise<Buffer | undefined> {
    checkBucketOptions('getAndDelete', options);
    return await this.write('getAndDelete', key, { token: parseFencingToken(options) }, options?.signal);
  }

  async compareAndSet(
    key: Bytes,
    expected: number | 'absent',
    value: Bytes,
    options?: CompareAndSetOptions,
  ): Promise<number | undefined> {
    checkBucketOptions('compareAndSet', options);
    checkExpectedVersion(expected);
    rejectOuterCall(this);
    const keepsExpiry = parseKeptTtl(options) === 'keep';
    if (expected === 'absent' || (!keepsExpiry && namesExpiry(options)))
      return await this.#setIf(expected, key, value, options);
    const [ownKey, ownValue] = [copyToBuffer(key), copyToBuffer(value)];
    if (keepsExpiry) return await setKeepingExpiry(this, ownKey, expected, ownValue, options ?? {});
    await checkVersionExpiry(this, ownKey, expected, options?.signal);
    return await this.#setIf(expected, ownKey, ownValue, options);
  }

  /** Writes only when the key exists. Returns the new version, or undefined when it does not. */
  async replace(key: Bytes, value: Bytes, options?: ExpiryOptions): Promise<number | undefined> {
    return await this.#setIf('present', key, value, options);
  }

  /** Deletes the key if it still has this version. Otherwise rejects with CONDITION_FAILED. */
  async deleteVersion(key: Buffer, version: number): Promise<void> {
    await this.write('delete', key, { expected: version }, undefined);
  }

  #setIf(
    expected: number | 'absent' | 'present',
    key: Bytes,
    value: Bytes,
    options: ExpiryOptions | undefined,
  ): Promise<number | undefined> {
    // The node rejects options that are not valid for a conditional write.
    const args = {
      value,
      ttlMs: parseTtl(options),
      w: parseQuorumSize('w', options),
      expected,
      token: parseFencingToken(options),
    };
    return unlessConditionFails(this.write('set', key, args, options?.signal));
  }

  /** Sends a call that changes its key. A near cache overrides this to invalidate the key. */
  protected write<Name extends KeyCallName>(
    name: Name,
    key: Bytes,
    args: KeyCallArguments<Name>,
    signal: AbortSignal | undefined,
  ): Promise<KeyCallResult<Name>> {
    const outcome = this.#call(name, key, args, signal);
    if (isAnyRunTracked()) noteOuterWrite(this, key, outcome);
    return outcome;
  }

  async #call<Name extends KeyCallName>(
    name: Name,
    key: Bytes,
    args: KeyCallArguments<Name>,
    signal: AbortSignal | undefined,
  ): Promise<KeyCallResult<Name>> {
    rejectOuterCall(this);
    try {
      return await this.transport.call(name, key, args, signal);
    } catch (error) {
      noteFailedWrite(error, (args as ChangeOptions).token);
      throw addKeyToError(error, key, signal);
    }
  }

  async commit(steps: readonly TransactionStep[], options: ChangeOptions): Promise<boolean> {
    const outcome = this.transport.commit(steps, parseFencingToken(options), options.signal);
    if (isAnyRunTracked())
      for (const { key } of steps.filter(isWritingStep)) noteOuterWrite(this, key, outcome);
    try {
      return (await unlessConditionFails(outcome)) ?? false;
    } catch (error) {
      noteFailedWrite(error, options.token);
      throw error;
    }
  }

  async runCommand(command: CollectionCommand, options: ChangeOptions | undefined): Promise<PlainReply> {
    rejectOuterCall(this);
    const fencingToken = command.isWrite ? parseFencingToken(options) : undefined;
    try {
      const outcome = this.transport.runCommand(command, fencingToken, options?.signal);
      if (command.isWrite && isAnyRunTracked()) noteOuterWrite(this, command.key, outcome);
      return await outcome;
    } catch (error) {
      noteFailedWrite(error, fencingToken);
      throw addKeyToError(error, command.key, options?.signal);
    }
  }

  waitUntilReady(command: EncodedCommand, waitMs: number, signal: AbortSignal): Promise<boolean> {
    return this.transport.waitUntilReady(command, waitMs, signal);
  }

  async *scanBytes(options: ScanOptions = {}): AsyncIterable<Buffer> {
    rejectOuterCall(this);
    const prefix = copyToBuffer(options.prefix ?? '');
    const limit = parsePageSize(options);
    let cursor: string | undefined;
    do {
      const page = await this.transport.listKeys(prefix, limit, cursor, options.signal);
      yield* untilAborted(page.items, options.signal);
      cursor = page.cursor ?? undefined;
    } while (cursor !== undefined);
  }

  async *entries(options?: EntriesOptions): AsyncIterable<KeyedEntry> {
    rejectOuterCall(this);
    const query = toEntriesRequest(options);
    let left = query.limit;
    let cursor: string | undefined;
    do {
      const limit = Math.min(left, query.pageSize);
      const page = await this.transport.listEntries(query, limit, cursor, options?.signal);
      yield* untilAborted(page.items, options?.signal);
      left -= page.items.length;
      cursor = page.cursor ?? undefined;
    } while (cursor !== undefined && left > 0);
  }

  watch(options: WatchOptions = {}): ChangeIterator {
    rejectOuterCall(this);
    const { prefix, after } = parseWatchOptions(options);
    return new ChangeIterator(
      (position, signal) => this.transport.readChanges(prefix, position, signal),
      this.clock.runtime,
      after,
      options.signal,
    );
  }

  async getText(key: Bytes, options?: ReadOptions): Promise<string | undefined> {
    return (await this.get(key, options))?.toString('utf8');
  }

  async getMany(keys: Iterable<Bytes>, options?: ReadOptions): Promise<(Buffer | undefined)[]> {
    options?.signal?.throwIfAborted();
    return await mapConcurrently(Array.from(checkIterable(keys), copyToBuffer), (key) =>
      this.get(key, options),
    );
  }

  async setMany(
    entries: Iterable<readonly [key: Bytes, value: Bytes]>,
    options?: WriteOptions,
  ): Promise<number[]> {
    options?.signal?.throwIfAborted();
    const own = Array.from(checkIterable(entries), (entry) => {
      const [key, value] = checkPair(entry);
      return [copyToBuffer(key), copyToBuffer(value)] as const;
    });
    return await mapConcurrently(own, ([key, value]) => this.set(key, value, options));
  }

  async getOrSet(key: Bytes, compute: () => Bytes | Promise<Bytes>, options?: WriteOptions): Promise<Buffer> {
    checkBucketOptions('getOrSet', options);
    parseTtl(options);
    return await this.#computations.getOrSet(this, key, compute, options);
  }

  async transaction<Result>(work: TransactionWork<Result>, options: ChangeOptions = {}): Promise<Result> {
    return await runTransaction(this, work, options);
  }

  json<Input, Output = Input>(
    schema?: StandardSchema<Input, Output>,
    options?: JsonOptions,
  ): JsonBucket<Input, Output> {
    return new CheckedBucket(this, this.transport, schema, options);
  }

  hash(key: Bytes): HashHandle {
    return new BucketHash(new CollectionKey(this, key), TEXT_CODEC);
  }

  list(key: Bytes): ListHandle {
    return new BucketList(new CollectionKey(this, key), TEXT_CODEC);
  }

  setOf(key: Bytes): SetHandle {
    return new BucketSet(new CollectionKey(this, key), TEXT_CODEC);
  }

  sortedSet(key: Bytes): SortedSetHandle {
    return new BucketSortedSet(new CollectionKey(this, key), TEXT_CODEC);
  }

  stream(key: Bytes): StreamHandle {
    return new BucketStream(new CollectionKey(this, key), TEXT_CODEC);
  }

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
  ): Table<{ input: Input; row: Row; key: Key; unique: Unique; indexes: Ordered }, Name> {
    const table = new BucketTable<{ input: Input; row: Row; key: Key; unique: Unique; indexes: Ordered }>(
      this,
      name,
      schema,
      options,
    );
    this.noteTable(table, options.version ?? DEFAULT_TABLE_VERSION);
    return table;
  }

  snapshot<const Tables extends readonly SnapshotTable[]>(
    tables: Tables,
    options?: CallOptions,
  ): AsyncIterable<SnapshotRow<Tables[number]>> {
    return readSnapshot(this, tables, options) as AsyncIterable<SnapshotRow<Tables[number]>>;
  }

  /** `Quoin` overrides this, to prepare all of its tables at once. */
  noteTable(_table: PreparableTable, _version: number): void {}

  queue<Input, Value>(
    name: string,
    schema: StandardSchema<Input, Value>,
    options?: QueueOptions<NoInfer<Value>>,
  ): JobQueue<Input, Value> {
    return new BucketQueue(this, name, schema, options);
  }

  /** A test store overrides this, so that a lock ends with a reset. */
  get lockQueues(): LockQueues {
    return this.transport;
  }

  lock(name: Bytes, options?: LockOptions): Promise<AcquiredLock>;
  lock<Result>(name: Bytes, work: Work<Result>, options?: LockOptions): Promise<Result>;
  async lock<Result>(
    name: Bytes,
    workOrOptions?: Work<Result> | LockOptions,
    options?: LockOptions,
  ): Promise<Result | AcquiredLock> {
    rejectOuterCall(this);
    rejectLockOfOwnJob(this, name);
    if (typeof workOrOptions === 'function')
      return await withLock(this.lockQueues, name, workOrOptions, options);
    if (options !== undefined)
      throw new QuoinError('WRONG_ARGUMENTS', 'lock takes its callback before its options');
    return await acquireLock(this.lockQueues, name, workOrOptions);
  }

  async elect<Result>(name: Bytes, work: Work<Result>, options?: ElectionOptions): Promise<Result> {
    rejectOuterCall(this);
    rejectLockOfOwnJob(this, name);
    return await elect(this.lockQueues, name, work, options);
  }

  once(name: string, times: string, job: Job, options?: ScheduleOptions): ScheduledJob {
    rejectOuterCall(this);
    return new Schedule(this, this.transport, name, times, job, options);
  }

  async *scan(options?: ScanOptions): AsyncIterable<string> {
    for await (const key of this.scanBytes(options)) yield key.toString('utf8');
  }
}
