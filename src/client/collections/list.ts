/** A list of a bucket. Its methods are described in `types.ts`. */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { checkPageSize } from '../bucket/arguments.js';
import type { Bytes, CallOptions, ChangeOptions } from '../bucket/bucket.js';
import { decodePages } from '../json/invalid-values.js';
import type { JsonOptions } from '../json/options.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { BYTES_CODEC, decodeAll, JsonCodec, type ValueCodec } from './codecs.js';
import type { CollectionKey } from './collection-key.js';
import { decodeIntegerReply, decodeListReply } from './command.js';
import { checkCollectionOptions, toCheckedArray, toIntegerArg, toSliceArgs } from './command-arguments.js';
import type { ListHandle, PageOptions, TakeOptions } from './types.js';

export class BucketList<Value, Input> implements ListHandle<Value, Input> {
  readonly #key: CollectionKey;
  readonly #codec: ValueCodec<Value, Input>;

  constructor(key: CollectionKey, codec: ValueCodec<Value, Input>) {
    this.#key = key;
    this.#codec = codec;
  }

  async length(options?: CallOptions): Promise<number> {
    return decodeIntegerReply(await this.#key.read('LLEN', [], options));
  }

  push(value: Input, options?: ChangeOptions): Promise<number> {
    return this.#add('RPUSH', [value], options);
  }

  async pushMany(values: Iterable<Input>, options?: ChangeOptions): Promise<number> {
    return await this.#add('RPUSH', toCheckedArray(values), options);
  }

  unshift(value: Input, options?: ChangeOptions): Promise<number> {
    return this.#add('LPUSH', [value], options);
  }

  async unshiftMany(values: Iterable<Input>, options?: ChangeOptions): Promise<number> {
    return await this.#add('LPUSH', toCheckedArray(values).reverse(), options);
  }

  async #add(name: string, values: readonly Input[], options: ChangeOptions | undefined): Promise<number> {
    if (values.length === 0) return await this.length(options);
    const args = values.map((value) => this.#codec.encode(value));
    return decodeIntegerReply(await this.#key.write(name, args, options));
  }

  pop(options?: TakeOptions): Promise<Value | undefined> {
    return this.#take('RPOP', options);
  }

  shift(options?: TakeOptions): Promise<Value | undefined> {
    return this.#take('LPOP', options);
  }

  async #take(name: string, options: TakeOptions | undefined): Promise<Value | undefined> {
    const reply = await this.#key.pop(name, options);
    return reply === null ? undefined : await this.#codec.decode(reply, { effect: 'removed' });
  }

  async at(index: number, options?: CallOptions): Promise<Value | undefined> {
    const reply = await this.#key.read('LINDEX', [toIntegerArg('an index', index)], options);
    return reply === null ? undefined : await this.#codec.decode(reply, { index });
  }

  async set(index: number, value: Input, options?: ChangeOptions): Promise<void> {
    await this.#key.write('LSET', [toIntegerArg('an index', index), this.#codec.encode(value)], options);
  }

  async slice(start?: number, end?: number, options?: CallOptions): Promise<Value[]> {
    const reply = await this.#key.read('LRANGE', toSliceArgs(start, end), options);
    return await decodeAll(this.#codec, decodeListReply(reply));
  }

  async trim(start: number, end?: number, options?: ChangeOptions): Promise<void> {
    await this.#key.write('LTRIM', toSliceArgs(start, end), options);
  }

  async indexOf(value: Input, options?: CallOptions): Promise<number> {
    return decodeIntegerReply((await this.#key.read('LPOS', [this.#codec.encode(value)], options)) ?? -1);
  }

  async includes(value: Input, options?: CallOptions): Promise<boolean> {
    return (await this.indexOf(value, options)) >= 0;
  }

  async remove(value: Input, options?: ChangeOptions): Promise<number> {
    return decodeIntegerReply(await this.#key.write('LREM', ['0', this.#codec.encode(value)], options));
  }

  clear(options?: ChangeOptions): Promise<void> {
    return this.#key.clear('LLEN', options);
  }

  values(options?: PageOptions): AsyncGenerator<Value> {
    let index = 0;
    return decodePages(() => ({
      pages: this.#readPages(options),
      decode: (reply) => this.#codec.decode(reply, { index: index++ }),
      onInvalid: this.#codec.onInvalid,
      signal: options?.signal,
    }));
  }

  async *#readPages(options: PageOptions | undefined): AsyncIterable<readonly PlainReply[]> {
    checkCollectionOptions('a loop over a hash, list or set', options);
    const pageSize = checkPageSize(options?.pageSize);
    for (let start = 0; ; start += pageSize) {
      const page = decodeListReply(
        await this.#key.readBulk('LRANGE', toSliceArgs(start, start + pageSize), options),
      );
      yield page;
      if (page.length < pageSize) return;
    }
  }

  [Symbol.asyncIterator](): AsyncIterator<Value> {
    return this.values();
  }

  bytes(): ListHandle<Buffer, Bytes> {
    return new BucketList(this.#key, BYTES_CODEC);
  }

  json<Written, Read = Written>(
    schema?: StandardSchema<Written, Read>,
    options?: JsonOptions,
  ): ListHandle<Read, Written> {
    return new BucketList(this.#key, new JsonCodec(this.#key.bytes, schema, options));
  }
}
