/** A set of a bucket. Its methods are described in `types.ts`. */
import { type Bytes, type CallOptions, type ChangeOptions, copyToBuffer } from '../bucket/bucket.js';
import { untilAborted } from '../signals.js';
import { BYTES_CODEC, type PlainCodec } from './codecs.js';
import type { CollectionKey } from './collection-key.js';
import { decodeIntegerReply, decodeListReply } from './command.js';
import { toCheckedArray } from './command-arguments.js';
import type { PageOptions, SetHandle } from './types.js';

export class BucketSet<Value> implements SetHandle<Value, Bytes> {
  readonly #key: CollectionKey;
  readonly #codec: PlainCodec<Value>;

  constructor(key: CollectionKey, codec: PlainCodec<Value>) {
    this.#key = key;
    this.#codec = codec;
  }

  async size(options?: CallOptions): Promise<number> {
    return decodeIntegerReply(await this.#key.read('SCARD', [], options));
  }

  async has(member: Bytes, options?: CallOptions): Promise<boolean> {
    return (await this.#key.read('SISMEMBER', [copyToBuffer(member)], options)) === 1;
  }

  async add(member: Bytes, options?: ChangeOptions): Promise<boolean> {
    return (await this.addMany([member], options)) === 1;
  }

  async addMany(members: Iterable<Bytes>, options?: ChangeOptions): Promise<number> {
    return await this.#key.writeMany('SADD', toCheckedArray(members).map(copyToBuffer), options);
  }

  async delete(member: Bytes, options?: ChangeOptions): Promise<boolean> {
    return (await this.deleteMany([member], options)) === 1;
  }

  async deleteMany(members: Iterable<Bytes>, options?: ChangeOptions): Promise<number> {
    return await this.#key.writeMany('SREM', toCheckedArray(members).map(copyToBuffer), options);
  }

  async pop(options?: ChangeOptions): Promise<Value | undefined> {
    const reply = await this.#key.write('SPOP', [], options);
    return reply === null ? undefined : this.#codec.decode(reply);
  }

  clear(options?: ChangeOptions): Promise<void> {
    return this.#key.clear('SCARD', options);
  }

  async toArray(options?: CallOptions): Promise<Value[]> {
    return decodeListReply(await this.#key.read('SMEMBERS', [], options)).map((reply) =>
      this.#codec.decode(reply),
    );
  }

  async *values(options?: PageOptions): AsyncGenerator<Value> {
    for await (const page of this.#key.scan('SSCAN', options))
      for (const reply of untilAborted(page, options?.signal)) yield this.#codec.decode(reply);
  }

  [Symbol.asyncIterator](): AsyncIterator<Value> {
    return this.values();
  }

  bytes(): SetHandle<Buffer, Bytes> {
    return new BucketSet(this.#key, BYTES_CODEC);
  }
}
