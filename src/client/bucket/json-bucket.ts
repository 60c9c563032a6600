/** A bucket whose values are JSON. */

import { checkBucketOptions, checkLimit, DEFAULT_PAGE_SIZE } from './arguments.js';
import {
  type Bucket,
  type Bytes,
  copyToBuffer,
  type EntriesOptions,
  type ExpiryOptions,
  type JsonBucket,
  type JsonChange,
  type JsonEntry,
  type JsonKeyedEntry,
  type ReadOptions,
  type WriteOptions,
} from './bucket.js';
import type { Changes, WatchOptions } from './changes.js';
import { decodeCheckedJson, encodeCheckedJson } from './json-text.js';
import type { StandardSchema } from './standard-schema.js';

function formatKey(key: Bytes): string {
  return typeof key === 'string' ? key : Buffer.from(key).toString('utf8');
}

/** Recognizes a lock's queue and leases, the marker of a computation, and the last time of a job. None of them is JSON that an application wrote. */
function isInternal(key: string, value: Buffer | undefined): boolean {
  if (key.startsWith('{lock:') || key.startsWith('{lock}')) return true;
  if (key.endsWith(':computing')) return value === undefined || value.length === 0;
  return key.endsWith(':last') && /^\d{4}-\d\d-\d\dT/.test(value?.toString('latin1', 0, 11) ?? '');
}

export class CheckedBucket<Input, Output = Input> implements JsonBucket<Input, Output> {
  readonly bucket: Bucket;
  readonly #schema: StandardSchema<Input, Output> | undefined;

  constructor(bucket: Bucket, schema: StandardSchema<Input, Output> | undefined) {
    this.bucket = bucket;
    this.#schema = schema;
  }

  async get(key: Bytes, options?: ReadOptions): Promise<Output | undefined> {
    return (await this.getEntry(key, options))?.value;
  }

  async getEntry(key: Bytes, options?: ReadOptions): Promise<JsonEntry<Output> | undefined> {
    const entry = await this.bucket.getEntry(key, options);
    return entry && { ...entry, value: await this.#decode(key, entry.value) };
  }

  async getMany(keys: Iterable<Bytes>, options?: ReadOptions): Promise<(Output | undefined)[]> {
    const list = [...keys];
    const values = await this.bucket.getMany(list, options);
    return await Promise.all(
      values.map(async (value, index) => value && (await this.#decode(list[index]!, value))),
    );
  }

  async set(key: Bytes, value: Input, options?: WriteOptions): Promise<number> {
    const own = copyToBuffer(key);
    return await this.bucket.set(own, await this.#encode(own, value), options);
  }

  async setMany(
    entries: Iterable<readonly [key: Bytes, value: Input]>,
    options?: WriteOptions,
  ): Promise<number[]> {
    const encoded = [...entries].map(async ([key, value]) => {
      const own = copyToBuffer(key);
      return [own, await this.#encode(own, value)] as const;
    });
    return await this.bucket.setMany(await Promise.all(encoded), options);
  }

  async compareAndSet(
    key: Bytes,
    expected: number | 'absent',
    value: Input,
    options?: ExpiryOptions,
  ): Promise<number | undefined> {
    const own = copyToBuffer(key);
    return await this.bucket.compareAndSet(own, expected, await this.#encode(own, value), options);
  }

  async getOrSet(key: Bytes, compute: () => Input | Promise<Input>, options?: WriteOptions): Promise<Output> {
    const own = copyToBuffer(key);
    const encode = async (): Promise<string> => await this.#encode(own, await compute());
    return await this.#decode(own, await this.bucket.getOrSet(own, encode, options));
  }

  async *entries(options: Omit<EntriesOptions, 'keysOnly'> = {}): AsyncIterable<JsonKeyedEntry<Output>> {
    checkBucketOptions('json().entries', options);
    const { limit, ...range } = options;
    let left = checkLimit(limit);
    // The limit is applied here, because skipped internal entries must not count.
    const pageSize = range.pageSize ?? Math.min(left, DEFAULT_PAGE_SIZE);
    for await (const entry of this.bucket.entries({ ...range, pageSize, keysOnly: false })) {
      if (isInternal(entry.key, entry.value)) continue;
      yield { ...entry, value: await this.#decode(entry.key, entry.value) };
      if (--left === 0) return;
    }
  }

  watch(options?: WatchOptions): Changes<JsonChange<Output>> {
    const changes = this.bucket.watch(options);
    const take = async (): Promise<IteratorResult<JsonChange<Output>, undefined>> => {
      for (;;) {
        const next = await changes.next();
        if (next.done === true) return { done: true, value: undefined };
        const { type, value, ...change } = next.value;
        if (isInternal(change.key, value)) continue;
        if (type !== 'put') return { value: { ...change, type, value: undefined }, done: false };
        return { value: { ...change, type, value: await this.#decode(change.key, value!) }, done: false };
      }
    };
    // A schema may be asynchronous, so concurrent calls of `next` wait for each other.
    let previous: Promise<unknown> = Promise.resolve();
    const decoded: Changes<JsonChange<Output>> = {
      begun: changes.begun,
      next: () => {
        const result = previous.then(take);
        previous = result.catch(() => undefined);
        return result;
      },
      return: async () => {
        await changes.return?.();
        return { done: true, value: undefined };
      },
      [Symbol.asyncIterator]: () => decoded,
    };
    return decoded;
  }

  #encode(key: Bytes, value: Input): Promise<string> {
    return encodeCheckedJson(value, this.#schema, `the value for key '${formatKey(key)}'`);
  }

  #decode(key: Bytes, bytes: Buffer): Promise<Output> {
    return decodeCheckedJson(bytes, this.#schema, `the value of key '${formatKey(key)}'`);
  }
}
