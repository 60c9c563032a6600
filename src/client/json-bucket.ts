/** A bucket whose values are JSON. */
import {
  type Bucket,
  type Bytes,
  type ExpiryOptions,
  type JsonBucket,
  type JsonEntry,
  ownBytes,
  type ReadOptions,
  type WriteOptions,
} from './bucket.js';
import { jsonOf, valueInJson } from './json-text.js';
import type { StandardSchema } from './standard-schema.js';

function nameOf(key: Bytes): string {
  return typeof key === 'string' ? key : Buffer.from(key).toString('utf8');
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
    const own = ownBytes(key);
    return await this.bucket.set(own, await this.#encode(own, value), options);
  }

  async setMany(
    entries: Iterable<readonly [key: Bytes, value: Input]>,
    options?: WriteOptions,
  ): Promise<number[]> {
    const encoded = [...entries].map(async ([key, value]) => {
      const own = ownBytes(key);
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
    const own = ownBytes(key);
    return await this.bucket.compareAndSet(own, expected, await this.#encode(own, value), options);
  }

  async getOrSet(key: Bytes, compute: () => Input | Promise<Input>, options?: WriteOptions): Promise<Output> {
    const own = ownBytes(key);
    const encode = async (): Promise<string> => await this.#encode(own, await compute());
    return await this.#decode(own, await this.bucket.getOrSet(own, encode, options));
  }

  #encode(key: Bytes, value: Input): Promise<string> {
    return jsonOf(value, this.#schema, `the value for key '${nameOf(key)}'`);
  }

  #decode(key: Bytes, bytes: Buffer): Promise<Output> {
    return valueInJson(bytes, this.#schema, `the value of key '${nameOf(key)}'`);
  }
}
