/** A stream of a bucket. Its methods are described in `stream-types.ts`. */
import { QuoinError } from '../../base/errors.js';
import type { PlainReply } from '../../base/plain-reply.js';
import { checkLimit, checkPageSize } from '../bucket/arguments.js';
import { type Bytes, type CallOptions, type ChangeOptions, ownBytes } from '../bucket/bucket.js';
import type { StandardSchema } from '../bucket/standard-schema.js';
import { untilAborted } from '../signals.js';
import { BYTES, type Codec, JsonCodec } from './codecs.js';
import type { CollectionKey } from './collection-key.js';
import { integerIn, itemsIn, textIn } from './command.js';
import { arrayOf, checkOptions, FIRST_ID, idWord, integerWord } from './command-arguments.js';
import { BucketConsumerGroup } from './consumer-group.js';
import { entryIn, type Fields, fieldWords } from './fields.js';
import type {
  AddOptions,
  ConsumerGroup,
  FollowOptions,
  IdRange,
  StreamEntry,
  StreamHandle,
  TrimOptions,
} from './stream-types.js';
import type { RangeOptions } from './types.js';
import { pauseAfter } from './waiting.js';

export class BucketStream<Value, Input> implements StreamHandle<Value, Input> {
  readonly #key: CollectionKey;
  readonly #codec: Codec<Value, Input>;

  constructor(key: CollectionKey, codec: Codec<Value, Input>) {
    this.#key = key;
    this.#codec = codec;
  }

  async length(options?: CallOptions): Promise<number> {
    return integerIn(await this.#key.read('XLEN', [], options));
  }

  async add(fields: Fields<Input>, options: AddOptions = {}): Promise<string> {
    const { id, maxLength } = options;
    const head = [
      ...(maxLength === undefined ? [] : ['MAXLEN', integerWord('maxLength', maxLength)]),
      id === undefined ? '*' : idWord('id', id),
    ];
    const words = fieldWords(fields, this.#codec);
    if (words.length === 0) throw new QuoinError('WRONG_ARGUMENTS', 'an entry needs at least one field');
    return textIn(await this.#key.write('XADD', [...head, ...words], options));
  }

  async get(id: string, options?: CallOptions): Promise<Record<string, Value> | undefined> {
    const word = idWord('an id', id);
    const [reply] = itemsIn(await this.#key.read('XRANGE', [word, word], options));
    return reply === undefined ? undefined : (await entryIn(reply, this.#codec)).fields;
  }

  async lastId(options?: CallOptions): Promise<string> {
    const [reply] = itemsIn(await this.#key.read('XREVRANGE', ['+', '-', 'COUNT', '1'], options));
    return reply === undefined ? FIRST_ID : textIn(itemsIn(reply)[0]);
  }

  async delete(id: string, options?: ChangeOptions): Promise<boolean> {
    return (await this.deleteMany([id], options)) === 1;
  }

  async deleteMany(ids: Iterable<string>, options?: ChangeOptions): Promise<number> {
    const words = arrayOf(ids).map((id) => idWord('an id', id));
    return await this.#key.writeMany('XDEL', words, options);
  }

  async trim(options: TrimOptions = {}): Promise<number> {
    const { maxLength, minId } = options;
    if (maxLength !== undefined && minId === undefined)
      return await this.#key.writeMany('XTRIM', ['MAXLEN', integerWord('maxLength', maxLength)], options);
    if (minId !== undefined && maxLength === undefined)
      return await this.#key.writeMany('XTRIM', ['MINID', idWord('minId', minId)], options);
    throw new QuoinError('WRONG_ARGUMENTS', 'trim needs either maxLength or minId');
  }

  clear(options?: ChangeOptions): Promise<void> {
    return this.#key.clear('XLEN', options);
  }

  async *entries(options: IdRange & RangeOptions = {}): AsyncGenerator<StreamEntry<Value>> {
    checkOptions('a loop over a stream', options);
    const { from, to, reverse = false } = options;
    const first = from === undefined ? '-' : idWord('from', from);
    const last = to === undefined ? '+' : `(${idWord('to', to)}`;
    const pageSize = checkPageSize(options.pageSize);
    let start = reverse ? last : first;
    for (let left = checkLimit(options.limit); left > 0; left -= pageSize) {
      const words = [start, reverse ? first : last, 'COUNT', String(Math.min(left, pageSize))];
      const page = itemsIn(await this.#key.readBulk(reverse ? 'XREVRANGE' : 'XRANGE', words, options));
      for (const reply of untilAborted(page, options.signal)) {
        const entry = await entryIn(reply, this.#codec);
        start = `(${entry.id}`;
        yield entry;
      }
      if (page.length < pageSize) return;
    }
  }

  async *follow(options: FollowOptions = {}): AsyncIterable<StreamEntry<Value>> {
    checkOptions('follow', options);
    const pageSize = checkPageSize(options.pageSize);
    let after = idWord('after', options.after ?? FIRST_ID);
    for (;;) {
      const page = await this.#pageAfter(after, pageSize, options);
      for (const reply of untilAborted(page, options.signal)) {
        const entry = await entryIn(reply, this.#codec);
        after = entry.id;
        yield entry;
      }
      if (page.length === pageSize) continue;
      const words = ['BLOCK', '0', 'STREAMS', this.#key.bytes, after];
      await this.#key.awaitTurn({ name: 'XREAD', words }, Number.POSITIVE_INFINITY, options.signal);
    }
  }

  /** Returns an empty page after a transient failure. */
  async #pageAfter(id: string, pageSize: number, options: FollowOptions): Promise<readonly PlainReply[]> {
    try {
      return itemsIn(await this.#key.readBulk('XRANGE', [`(${id}`, '+', 'COUNT', String(pageSize)], options));
    } catch (error) {
      await pauseAfter(error, options.signal);
      return [];
    }
  }

  group(name: Bytes): ConsumerGroup<Value> {
    return new BucketConsumerGroup(this.#key, ownBytes(name), this.#codec);
  }

  [Symbol.asyncIterator](): AsyncIterator<StreamEntry<Value>> {
    return this.entries();
  }

  bytes(): StreamHandle<Buffer, Bytes> {
    return new BucketStream(this.#key, BYTES);
  }

  json<Written, Read = Written>(schema?: StandardSchema<Written, Read>): StreamHandle<Read, Written> {
    return new BucketStream(this.#key, new JsonCodec(this.#key.bytes, schema));
  }
}
