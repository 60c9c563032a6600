/** A bucket whose reads are answered from memory while the cluster says that nothing has changed. */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { checkBucketOptions, parseMaxStaleness, parseTtl } from '../bucket/arguments.js';
import {
  type Bytes,
  type ChangeOptions,
  copyToBuffer,
  type Entry,
  type HasOptions,
  type ReadOptions,
  toBuffer,
  type WriteOptions,
} from '../bucket/bucket.js';
import { BucketHandle, type PreparableTable } from '../bucket/bucket-handle.js';
import type { KeyCallArguments, KeyCallName, KeyCallResult } from '../bucket/bucket-transport.js';
import type { ChangeIterator, WatchOptions } from '../bucket/changes.js';
import type { CollectionCommand } from '../collections/command.js';
import type { LockQueues } from '../locks/lock-queue.js';
import type { ScheduledJob, ScheduleOptions } from '../locks/options.js';
import type { Job } from '../locks/schedule.js';
import { unlessAborted } from '../signals.js';
import { runOutside } from '../transactions/outer-calls.js';
import { runTransaction, type TransactionWork } from '../transactions/run.js';
import { isWritingStep, type TransactionStep } from '../transactions/step.js';
import type { NearEntry } from './entries.js';
import type { NearCacheFollower } from './follower.js';
import type { NearCache } from './near-cache.js';

const BEYOND_ASCII = /[\u0080-\uffff]/;

/** The bytes of a key as latin-1 text; for most keys that is the key itself. */
function toCacheKey(key: Bytes): string {
  if (typeof key === 'string' && !BEYOND_ASCII.test(key)) return key;
  return toBuffer(key).toString('latin1');
}

/** A copy, since the application may change what it gets. */
function copyValue({ value }: NearEntry): Buffer | undefined {
  return value && Buffer.from(value);
}

export class NearBucket extends BucketHandle {
  /** The same bucket without the cache. */
  readonly #source: BucketHandle;
  readonly #cache: NearCache;
  readonly #follower: NearCacheFollower;
  readonly #maxStalenessMs: number;

  constructor(source: BucketHandle, cache: NearCache, follower: NearCacheFollower, maxStalenessMs: number) {
    super(source.transport);
    this.#source = source;
    this.#cache = cache;
    this.#follower = follower;
    this.#maxStalenessMs = maxStalenessMs;
  }

  /** Not `async`, so that a cache hit costs only one Promise. */
  override get(key: Bytes, options?: ReadOptions): Promise<Buffer | undefined> {
    const found = this.#find(key, options);
    return found === undefined ? this.#read(key, options) : Promise.resolve(copyValue(found));
  }

  override getText(key: Bytes, options?: ReadOptions): Promise<string | undefined> {
    const found = this.#find(key, options);
    return found === undefined ? super.getText(key, options) : Promise.resolve(found.value?.toString('utf8'));
  }

  /** The fast path for a string key without options. All other calls are validated first. */
  #find(key: Bytes, options: ReadOptions | undefined): NearEntry | undefined {
    if (options !== undefined || typeof key !== 'string') return undefined;
    return this.#cache.find(toCacheKey(key), this.#maxStalenessMs);
  }

  async #read(key: Bytes, options: ReadOptions | undefined): Promise<Buffer | undefined> {
    return (await this.getEntry(key, options))?.value;
  }

  override async getEntry(key: Bytes, options: ReadOptions = {}): Promise<Entry | undefined> {
    checkBucketOptions('get', options);
    const { r, signal } = options;
    // Pass the call on, so that the node rejects `r` and explains why.
    if (r !== undefined) return await runOutside(() => this.#source.getEntry(key, options));
    signal?.throwIfAborted();
    const name = toCacheKey(key);
    const maxStalenessMs = Math.min(this.#maxStalenessMs, parseMaxStaleness(options) ?? this.#maxStalenessMs);
    const found = this.#cache.find(name, maxStalenessMs);
    if (found === undefined) {
      const own = copyToBuffer(key);
      // A transaction's callback may read the cache, and must not depend on what that holds.
      const following = this.#follower.follow();
      await (signal === undefined ? following : unlessAborted(following, signal));
      return await this.#cache.read(name, () => runOutside(() => this.#source.getEntry(own, { signal })));
    }
    const { value, version, expiresAt } = found;
    return value && { value: Buffer.from(value), version, expiresAt: expiresAt && new Date(expiresAt) };
  }

  override async has(key: Bytes, options?: HasOptions): Promise<boolean> {
    const found = this.#find(key, options);
    return found === undefined
      ? await runOutside(() => this.#source.has(key, options))
      : found.value !== undefined;
  }

  protected override write<Name extends KeyCallName>(
    name: Name,
    key: Bytes,
    args: KeyCallArguments<Name>,
    signal: AbortSignal | undefined,
  ): Promise<KeyCallResult<Name>> {
    return this.#invalidate(key, () => super.write(name, key, args, signal));
  }

  override async getOrSet(
    key: Bytes,
    compute: () => Bytes | Promise<Bytes>,
    options?: WriteOptions,
  ): Promise<Buffer> {
    checkBucketOptions('getOrSet', options);
    parseTtl(options);
    this.rejectOuterCall();
    const own = copyToBuffer(key);
    const existing = await this.get(own, { signal: options?.signal });
    return existing ?? (await this.#invalidate(own, () => this.#source.getOrSet(own, compute, options)));
  }

  /** Runs a write, and keeps its key out of the cache until the outcome is known. */
  async #invalidate<Result>(key: Bytes, work: () => Promise<Result>): Promise<Result> {
    return await this.#cache.write([toCacheKey(key)], work);
  }

  /** Transactions read from the cluster, because stale cached values would only make them fail. */
  override async transaction<Result>(
    work: TransactionWork<Result>,
    options: ChangeOptions = {},
  ): Promise<Result> {
    const bucket = {
      name: this.name,
      storeIdentity: this.storeIdentity,
      storeLocation: this.storeLocation,
      clock: this.clock,
      transport: this.transport,
      getEntry: (key: Bytes, reading?: ReadOptions) => this.#source.getEntry(key, reading),
      entries: this.#source.entries.bind(this.#source),
      runCommand: this.#source.runCommand.bind(this.#source),
      commit: (steps: readonly TransactionStep[], choice: ChangeOptions) => this.commit(steps, choice),
    };
    return await runTransaction(bucket, work, options);
  }

  override async commit(steps: readonly TransactionStep[], options: ChangeOptions): Promise<boolean> {
    const written = steps.filter(isWritingStep).map(({ key }) => toCacheKey(key));
    return await this.#cache.write(written, () => this.#source.commit(steps, options));
  }

  /** Collections are not cached, but a write may create a key that the cache knows as absent. */
  override runCommand(command: CollectionCommand, options: ChangeOptions | undefined): Promise<PlainReply> {
    if (!command.isWrite) return this.#source.runCommand(command, options);
    return this.#invalidate(command.key, () => this.#source.runCommand(command, options));
  }

  override watch(options?: WatchOptions): ChangeIterator {
    return this.#source.watch(options);
  }

  override noteTable(table: PreparableTable, version: number): void {
    this.#source.noteTable(table, version);
  }

  override get storeIdentity(): object {
    return this.#source.storeIdentity;
  }

  override get lockQueues(): LockQueues {
    return this.#source.lockQueues;
  }

  /** A job reads its last time from the cluster, because a cached time would let it run twice. */
  override once(name: string, times: string, job: Job, options?: ScheduleOptions): ScheduledJob {
    return this.#source.once(name, times, job, options);
  }
}
