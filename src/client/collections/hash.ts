/** A hash of a bucket. Its methods are described in `types.ts`. */
import { incrementOf, ttlOf } from '../bucket/arguments.js';
import { type Bytes, type CallOptions, type ChangeOptions, ownBytes } from '../bucket/bucket.js';
import type { StandardSchema } from '../bucket/standard-schema.js';
import { untilAborted } from '../signals.js';
import { BYTES, type Codec, JsonCodec } from './codecs.js';
import type { CollectionKey } from './collection-key.js';
import { integerIn, itemsIn, pairsIn, textIn } from './command.js';
import { arrayOf } from './command-arguments.js';
import { type Fields, fieldWords, objectIn } from './fields.js';
import type { HashHandle, PageOptions } from './types.js';

/** The reply of HPEXPIRE and HPERSIST for a missing field. */
const NO_FIELD = -2;

export class BucketHash<Value, Input> implements HashHandle<Value, Input> {
  readonly #key: CollectionKey;
  readonly #codec: Codec<Value, Input>;

  constructor(key: CollectionKey, codec: Codec<Value, Input>) {
    this.#key = key;
    this.#codec = codec;
  }

  async size(options?: CallOptions): Promise<number> {
    return integerIn(await this.#key.read('HLEN', [], options));
  }

  async get(field: Bytes, options?: CallOptions): Promise<Value | undefined> {
    const reply = await this.#key.read('HGET', [ownBytes(field)], options);
    return reply === null ? undefined : await this.#codec.decode(reply);
  }

  async getMany(fields: Iterable<Bytes>, options?: CallOptions): Promise<(Value | undefined)[]> {
    const words = arrayOf(fields).map(ownBytes);
    options?.signal?.throwIfAborted();
    const replies = words.length === 0 ? [] : itemsIn(await this.#key.read('HMGET', words, options));
    const values: (Value | undefined)[] = [];
    for (const reply of replies) values.push(reply === null ? undefined : await this.#codec.decode(reply));
    return values;
  }

  async has(field: Bytes, options?: CallOptions): Promise<boolean> {
    return (await this.#key.read('HEXISTS', [ownBytes(field)], options)) === 1;
  }

  async set(field: Bytes, value: Input, options?: ChangeOptions): Promise<boolean> {
    return (await this.#key.write('HSET', [ownBytes(field), this.#codec.encode(value)], options)) === 1;
  }

  async setMany(entries: Fields<Input>, options?: ChangeOptions): Promise<number> {
    return await this.#key.writeMany('HSET', fieldWords(entries, this.#codec), options);
  }

  async setIfAbsent(field: Bytes, value: Input, options?: ChangeOptions): Promise<boolean> {
    return (await this.#key.write('HSETNX', [ownBytes(field), this.#codec.encode(value)], options)) === 1;
  }

  async increment(field: Bytes, by = 1, options?: ChangeOptions): Promise<number> {
    return integerIn(await this.#key.write('HINCRBY', [ownBytes(field), String(incrementOf(by))], options));
  }

  async touch(field: Bytes, ttlMs: number, options?: ChangeOptions): Promise<boolean> {
    const fields = ['FIELDS', '1', ownBytes(field)];
    const reply = await (ttlMs === 0
      ? this.#key.write('HPERSIST', fields, options)
      : this.#key.write('HPEXPIRE', [String(ttlOf({ ttlMs })), ...fields], options));
    return integerIn(itemsIn(reply)[0]) !== NO_FIELD;
  }

  async delete(field: Bytes, options?: ChangeOptions): Promise<boolean> {
    return (await this.deleteMany([field], options)) === 1;
  }

  async deleteMany(fields: Iterable<Bytes>, options?: ChangeOptions): Promise<number> {
    return await this.#key.writeMany('HDEL', arrayOf(fields).map(ownBytes), options);
  }

  clear(options?: ChangeOptions): Promise<void> {
    return this.#key.clear('HLEN', options);
  }

  async toObject(options?: CallOptions): Promise<Record<string, Value>> {
    return await objectIn(await this.#key.read('HGETALL', [], options), this.#codec);
  }

  async *keys(options?: PageOptions): AsyncIterable<string> {
    for await (const page of this.#key.scan('HSCAN', options, 'NOVALUES'))
      yield* untilAborted(page.map(textIn), options?.signal);
  }

  async *values(options?: PageOptions): AsyncIterable<Value> {
    for await (const [, value] of this.entries(options)) yield value;
  }

  async *entries(options?: PageOptions): AsyncGenerator<[field: string, value: Value]> {
    for await (const page of this.#key.scan('HSCAN', options))
      for (const [field, value] of untilAborted(pairsIn(page), options?.signal))
        yield [textIn(field), await this.#codec.decode(value)];
  }

  [Symbol.asyncIterator](): AsyncIterator<[field: string, value: Value]> {
    return this.entries();
  }

  bytes(): HashHandle<Buffer, Bytes> {
    return new BucketHash(this.#key, BYTES);
  }

  json<Written, Read = Written>(schema?: StandardSchema<Written, Read>): HashHandle<Read, Written> {
    return new BucketHash(this.#key, new JsonCodec(this.#key.bytes, schema));
  }
}
