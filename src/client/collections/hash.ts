/** A hash of a bucket. Its methods are described in `types.ts`. */

import { checkIncrement, checkSum, checkTtl } from '../bucket/arguments.js';
import { type Bytes, type CallOptions, type ChangeOptions, copyToBuffer } from '../bucket/bucket.js';
import { toKeyText } from '../bucket/key-errors.js';
import { decodePages, reportInvalid } from '../json/invalid-values.js';
import type { JsonOptions } from '../json/options.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { untilAborted } from '../signals.js';
import { BYTES_CODEC, JsonCodec, type ValueCodec } from './codecs.js';
import type { CollectionKey } from './collection-key.js';
import { decodeIntegerReply, decodeListReply, decodePairsReply, decodeTextReply } from './command.js';
import { toCheckedArray } from './command-arguments.js';
import { decodeFieldsObject, type FieldsInput, toFieldArgs } from './fields.js';
import type { HashHandle, PageOptions } from './types.js';

/** The reply of HPEXPIRE and HPERSIST for a missing field. */
const NO_FIELD = -2;

export class BucketHash<Value, Input> implements HashHandle<Value, Input> {
  readonly #key: CollectionKey;
  readonly #codec: ValueCodec<Value, Input>;

  constructor(key: CollectionKey, codec: ValueCodec<Value, Input>) {
    this.#key = key;
    this.#codec = codec;
  }

  async size(options?: CallOptions): Promise<number> {
    return decodeIntegerReply(await this.#key.read('HLEN', [], options));
  }

  async get(field: Bytes, options?: CallOptions): Promise<Value | undefined> {
    const reply = await this.#key.read('HGET', [copyToBuffer(field)], options);
    return reply === null ? undefined : await this.#codec.decode(reply, { field: toKeyText(field) });
  }

  async getMany(fields: Iterable<Bytes>, options?: CallOptions): Promise<(Value | undefined)[]> {
    const args = toCheckedArray(fields).map(copyToBuffer);
    options?.signal?.throwIfAborted();
    const replies = args.length === 0 ? [] : decodeListReply(await this.#key.read('HMGET', args, options));
    const values: (Value | undefined)[] = [];
    for (const [index, reply] of replies.entries()) {
      try {
        values.push(
          reply === null ? undefined : await this.#codec.decode(reply, { field: args[index]!.toString() }),
        );
      } catch (error) {
        values.push(await reportInvalid(error, this.#codec.onInvalid));
      }
    }
    return values;
  }

  async has(field: Bytes, options?: CallOptions): Promise<boolean> {
    return (await this.#key.read('HEXISTS', [copyToBuffer(field)], options)) === 1;
  }

  async set(field: Bytes, value: Input, options?: ChangeOptions): Promise<boolean> {
    return (await this.#key.write('HSET', [copyToBuffer(field), this.#codec.encode(value)], options)) === 1;
  }

  async setMany(entries: FieldsInput<Input>, options?: ChangeOptions): Promise<number> {
    return await this.#key.writeMany('HSET', toFieldArgs(entries, this.#codec), options);
  }

  async setIfAbsent(field: Bytes, value: Input, options?: ChangeOptions): Promise<boolean> {
    return (await this.#key.write('HSETNX', [copyToBuffer(field), this.#codec.encode(value)], options)) === 1;
  }

  async increment(field: Bytes, by = 1, options?: ChangeOptions): Promise<number> {
    const reply = await this.#key.write(
      'HINCRBY',
      [copyToBuffer(field), String(checkIncrement(by))],
      options,
    );
    return checkSum(decodeIntegerReply(reply), this.#key.bytes, 'written');
  }

  async touch(field: Bytes, ttlMs: number, options?: ChangeOptions): Promise<boolean> {
    const fields = ['FIELDS', '1', copyToBuffer(field)];
    const reply = await (checkTtl(ttlMs) === 0
      ? this.#key.write('HPERSIST', fields, options)
      : this.#key.write('HPEXPIRE', [String(ttlMs), ...fields], options));
    return decodeIntegerReply(decodeListReply(reply)[0]) !== NO_FIELD;
  }

  async delete(field: Bytes, options?: ChangeOptions): Promise<boolean> {
    return (await this.deleteMany([field], options)) === 1;
  }

  async deleteMany(fields: Iterable<Bytes>, options?: ChangeOptions): Promise<number> {
    return await this.#key.writeMany('HDEL', toCheckedArray(fields).map(copyToBuffer), options);
  }

  clear(options?: ChangeOptions): Promise<void> {
    return this.#key.clear('HLEN', options);
  }

  async toObject(options?: CallOptions): Promise<Record<string, Value>> {
    return await decodeFieldsObject(await this.#key.read('HGETALL', [], options), this.#codec);
  }

  async *keys(options?: PageOptions): AsyncIterable<string> {
    for await (const page of this.#key.scan('HSCAN', options, 'NOVALUES'))
      yield* untilAborted(page.map(decodeTextReply), options?.signal);
  }

  async *values(options?: PageOptions): AsyncIterable<Value> {
    for await (const [, value] of this.entries(options)) yield value;
  }

  entries(options?: PageOptions): AsyncGenerator<[field: string, value: Value]> {
    const decode = async ([name, value]: readonly [Buffer, Buffer]): Promise<[string, Value]> => {
      const field = decodeTextReply(name);
      return [field, await this.#codec.decode(value, { field })];
    };
    return decodePages(() => ({
      pages: this.#readPages(options),
      decode,
      onInvalid: this.#codec.onInvalid,
      signal: options?.signal,
    }));
  }

  async *#readPages(options: PageOptions | undefined): AsyncIterable<(readonly [Buffer, Buffer])[]> {
    for await (const page of this.#key.scan('HSCAN', options)) yield decodePairsReply(page);
  }

  [Symbol.asyncIterator](): AsyncIterator<[field: string, value: Value]> {
    return this.entries();
  }

  bytes(): HashHandle<Buffer, Bytes> {
    return new BucketHash(this.#key, BYTES_CODEC);
  }

  json<Written, Read = Written>(
    schema?: StandardSchema<Written, Read>,
    options?: JsonOptions,
  ): HashHandle<Read, Written> {
    return new BucketHash(this.#key, new JsonCodec(this.#key.bytes, schema, options));
  }
}
