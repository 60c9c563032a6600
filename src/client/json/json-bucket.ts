/** A bucket whose values are JSON. */

import { checkBucketOptions, checkLimit, DEFAULT_PAGE_SIZE } from '../bucket/arguments.js';
import {
  type Bucket,
  type Bytes,
  type ChangeOptions,
  type CompareAndSetOptions,
  copyToBuffer,
  type DeleteOptions,
  type EntriesOptions,
  type Entry,
  type HasOptions,
  type JsonBucket,
  type JsonChange,
  type JsonEntry,
  type JsonKeyedEntry,
  type KeyedEntry,
  type ReadOptions,
  type WriteOptions,
} from '../bucket/bucket.js';
import type { BucketTransport } from '../bucket/bucket-transport.js';
import type { Change, ChangeIterator, Changes, WatchOptions } from '../bucket/changes.js';
import { isDerivedRecord, isLockKey } from '../bucket/derived-keys.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { toCheckedArray, toCheckedPairs } from '../collections/command-arguments.js';
import { pauseAfter } from '../collections/waiting.js';
import type { JsonTransaction } from '../transactions/types.js';
import { decodePages, reportInvalid } from './invalid-values.js';
import { JsonChangeIterator } from './json-changes.js';
import { createJsonFormat, type JsonFormat } from './json-format.js';
import type { JsonOptions } from './options.js';
import type { StandardSchema } from './standard-schema.js';
import { distinguishFromSummary, looksLikeSummary } from './summaries.js';

/** Bounds the memory of a watch. Forgetting a skipped key costs one more read, or shows its deletion. */
const MAX_SKIPPED_KEYS = 10_000;

interface SourceBucket extends Bucket {
  watch(options?: WatchOptions): ChangeIterator;
  rejectOuterCall(): void;
}

export class CheckedBucket<Input, Output = Input> implements JsonBucket<Input, Output> {
  readonly bucket: SourceBucket;
  readonly #transport: BucketTransport;
  readonly #schema: StandardSchema<Input, Output> | undefined;
  readonly #options: JsonOptions | undefined;
  readonly #format: JsonFormat<Input, Output>;

  constructor(
    bucket: SourceBucket,
    transport: BucketTransport,
    schema: StandardSchema<Input, Output> | undefined,
    options: JsonOptions | undefined,
  ) {
    this.bucket = bucket;
    this.#transport = transport;
    this.#schema = schema;
    this.#options = options;
    this.#format = createJsonFormat(schema, options);
  }

  has(key: Bytes, options?: HasOptions): Promise<boolean> {
    return this.bucket.has(key, options);
  }

  delete(key: Bytes, options?: DeleteOptions): Promise<boolean> {
    return this.bucket.delete(key, options);
  }

  transaction<Result>(
    work: (tx: JsonTransaction<Input, Output>) => Result | Promise<Result>,
    options?: ChangeOptions,
  ): Promise<Result> {
    return this.bucket.transaction((tx) => work(tx.json(this.#schema, this.#options)), options);
  }

  outside<Result>(work: () => Result): Result {
    return this.bucket.outside(work);
  }

  async get(key: Bytes, options?: ReadOptions): Promise<Output | undefined> {
    return (await this.getEntry(key, options))?.value;
  }

  async getEntry(key: Bytes, options?: ReadOptions): Promise<JsonEntry<Output> | undefined> {
    const entry = await this.bucket.getEntry(key, options);
    return entry && { ...entry, value: await this.#decode(key, entry.value) };
  }

  async getMany(keys: Iterable<Bytes>, options?: ReadOptions): Promise<(Output | undefined)[]> {
    const list = toCheckedArray(keys);
    const values = await this.bucket.getMany(list, options);
    const skip = (error: unknown): Promise<undefined> => reportInvalid(error, this.#format.onInvalid);
    return await Promise.all(
      values.map(async (value, index) => value && (await this.#decode(list[index]!, value).catch(skip))),
    );
  }

  async set(key: Bytes, value: Input, options?: WriteOptions): Promise<number> {
    this.bucket.rejectOuterCall();
    const own = copyToBuffer(key);
    return await this.bucket.set(own, await this.#encode(own, value), options);
  }

  async setMany(
    entries: Iterable<readonly [key: Bytes, value: Input]>,
    options?: WriteOptions,
  ): Promise<number[]> {
    this.bucket.rejectOuterCall();
    const encoded = toCheckedPairs(entries).map(async ([key, value]) => {
      const own = copyToBuffer(key);
      return [own, await this.#encode(own, value)] as const;
    });
    return await this.bucket.setMany(await Promise.all(encoded), options);
  }

  async compareAndSet(
    key: Bytes,
    expected: number | 'absent',
    value: Input,
    options?: CompareAndSetOptions,
  ): Promise<number | undefined> {
    this.bucket.rejectOuterCall();
    const own = copyToBuffer(key);
    return await this.bucket.compareAndSet(own, expected, await this.#encode(own, value), options);
  }

  async getOrSet(key: Bytes, compute: () => Input | Promise<Input>, options?: WriteOptions): Promise<Output> {
    const own = copyToBuffer(key);
    const encode = async (): Promise<string> => await this.#encode(own, await compute());
    return await this.#decode(own, await this.bucket.getOrSet(own, encode, options));
  }

  entries(options: Omit<EntriesOptions, 'keysOnly'> = {}): AsyncIterable<JsonKeyedEntry<Output>> {
    return decodePages(() => {
      checkBucketOptions('json().entries', options);
      const { limit, ...range } = options;
      const maxCount = checkLimit(limit);
      // The limit is applied here, because skipped entries must not count.
      const pageSize = range.pageSize ?? Math.min(maxCount, DEFAULT_PAGE_SIZE);
      return {
        pages: this.#listValues({ ...range, pageSize, keysOnly: false }),
        decode: async (entry) => ({ ...entry, value: await this.#decode(entry.key, entry.value) }),
        onInvalid: this.#format.onInvalid,
        signal: range.signal,
        limit: maxCount,
      };
    });
  }

  /** Yields each entry that is a value of the application, as a page of its own. */
  async *#listValues(range: EntriesOptions): AsyncIterable<[KeyedEntry]> {
    for await (const entry of this.bucket.entries(range)) {
      if (isDerivedRecord(entry.key, entry.value)) continue;
      const stored = looksLikeSummary(entry.value)
        ? await this.#readString(entry.keyBytes, range.signal)
        : entry;
      if (stored !== undefined) yield [{ ...entry, version: stored.version, value: stored.value }];
    }
  }

  watch(options?: WatchOptions): Changes<JsonChange<Output>> {
    const skipped = new Set<string>();
    return new JsonChangeIterator(this.bucket.watch(options), this.#format, (change) =>
      this.#skips(change, skipped, options?.signal),
    );
  }

  /** Returns whether a change concerns something other than a value. `skipped` has the keys whose latest `put` did. */
  async #skips(change: Change, skipped: Set<string>, signal: AbortSignal | undefined): Promise<boolean> {
    const { type, key, value } = change;
    if (type === 'reset' || skipped.size > MAX_SKIPPED_KEYS) skipped.clear();
    const wasSkipped = skipped.delete(key);
    if (value === undefined) return wasSkipped || isLockKey(key);
    const skips = looksLikeSummary(value)
      ? wasSkipped || !(await this.#isString(change, signal))
      : isDerivedRecord(key, value);
    if (skips) skipped.add(key);
    return skips;
  }

  /** Retries, because a watch outlives the failure of nodes. */
  async #isString({ keyBytes, version }: Change, signal: AbortSignal | undefined): Promise<boolean> {
    for (;;) {
      try {
        return (await this.#readString(keyBytes, signal))?.version === version;
      } catch (error) {
        await pauseAfter(error, signal);
      }
    }
  }

  /** Reads past any near cache. Returns undefined for a collection. */
  async #readString(key: Buffer, signal: AbortSignal | undefined): Promise<Entry | undefined> {
    try {
      return await this.#transport.call('getEntry', key, {}, signal);
    } catch (error) {
      if (hasErrorCode(error, 'WRONG_TYPE')) return undefined;
      throw error;
    }
  }

  async #encode(key: Bytes, value: Input): Promise<string> {
    return distinguishFromSummary(await this.#format.encode(key, value));
  }

  #decode(key: Bytes, bytes: Buffer): Promise<Output> {
    return this.#format.decode(key, bytes);
  }
}
