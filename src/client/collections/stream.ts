/** A stream of a bucket. Its methods are described in `stream-types.ts`. */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { QuoinError } from '../../base/errors.js';
import { checkLimit, checkPageSize, parseFlag } from '../bucket/arguments.js';
import { type Bytes, type CallOptions, type ChangeOptions, copyToBuffer } from '../bucket/bucket.js';
import { decodePages, reportInvalid } from '../json/invalid-values.js';
import type { JsonOptions } from '../json/options.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { untilAborted } from '../signals.js';
import { BYTES_CODEC, JsonCodec, type ValueCodec } from './codecs.js';
import type { CollectionKey, CommandArg } from './collection-key.js';
import { decodeIntegerReply, decodeListReply, decodeTextReply } from './command.js';
import {
  checkCollectionOptions,
  FIRST_ID,
  toCheckedArray,
  toIntegerArg,
  toStreamIdArg,
} from './command-arguments.js';
import { BucketConsumerGroup } from './consumer-group.js';
import { decodeEntryId, decodeStreamEntry, type FieldsInput, toFieldArgs } from './fields.js';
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

/** Returns the arguments of XADD after the key. */
export function toAddArgs<Input>(
  fields: FieldsInput<Input>,
  { id, maxLength }: AddOptions,
  codec: ValueCodec<unknown, Input>,
): CommandArg[] {
  const leadingArgs = [
    ...(maxLength === undefined ? [] : ['MAXLEN', toIntegerArg('maxLength', maxLength)]),
    id === undefined ? '*' : toStreamIdArg('id', id),
  ];
  const args = toFieldArgs(fields, codec);
  if (args.length === 0) throw new QuoinError('WRONG_ARGUMENTS', 'an entry needs at least one field');
  return [...leadingArgs, ...args];
}

/** Returns the arguments of XTRIM after the key. */
export function toTrimArgs({ maxLength, minId }: TrimOptions): string[] {
  if (maxLength !== undefined && minId === undefined) return ['MAXLEN', toIntegerArg('maxLength', maxLength)];
  if (minId !== undefined && maxLength === undefined) return ['MINID', toStreamIdArg('minId', minId)];
  throw new QuoinError('WRONG_ARGUMENTS', 'trim needs either maxLength or minId');
}

export class BucketStream<Value, Input> implements StreamHandle<Value, Input> {
  readonly #key: CollectionKey;
  readonly #codec: ValueCodec<Value, Input>;

  constructor(key: CollectionKey, codec: ValueCodec<Value, Input>) {
    this.#key = key;
    this.#codec = codec;
  }

  async length(options?: CallOptions): Promise<number> {
    return decodeIntegerReply(await this.#key.read('XLEN', [], options));
  }

  async add(fields: FieldsInput<Input>, options: AddOptions = {}): Promise<string> {
    return decodeTextReply(await this.#key.write('XADD', toAddArgs(fields, options, this.#codec), options));
  }

  async get(id: string, options?: CallOptions): Promise<Record<string, Value> | undefined> {
    const arg = toStreamIdArg('an id', id);
    const [reply] = decodeListReply(await this.#key.read('XRANGE', [arg, arg], options));
    return reply === undefined ? undefined : (await decodeStreamEntry(reply, this.#codec)).fields;
  }

  async lastId(options?: CallOptions): Promise<string> {
    const [reply] = decodeListReply(await this.#key.read('XREVRANGE', ['+', '-', 'COUNT', '1'], options));
    return reply === undefined ? FIRST_ID : decodeEntryId(reply);
  }

  async delete(id: string, options?: ChangeOptions): Promise<boolean> {
    return (await this.deleteMany([id], options)) === 1;
  }

  async deleteMany(ids: Iterable<string>, options?: ChangeOptions): Promise<number> {
    const args = toCheckedArray(ids).map((id) => toStreamIdArg('an id', id));
    return await this.#key.writeMany('XDEL', args, options);
  }

  async trim(options: TrimOptions = {}): Promise<number> {
    return await this.#key.writeMany('XTRIM', toTrimArgs(options), options);
  }

  clear(options?: ChangeOptions): Promise<void> {
    return this.#key.clear('XLEN', options);
  }

  entries(options: IdRange & RangeOptions = {}): AsyncGenerator<StreamEntry<Value>> {
    return decodePages(() => ({
      pages: this.#readPages(options),
      decode: (reply) => decodeStreamEntry(reply, this.#codec),
      onInvalid: this.#codec.onInvalid,
      signal: options.signal,
      limit: options.limit,
    }));
  }

  /** The pages go on beyond `limit`, because skipped entries do not count. */
  async *#readPages(options: IdRange & RangeOptions): AsyncIterable<readonly PlainReply[]> {
    checkCollectionOptions('a loop over a stream', options);
    const { from, to } = options;
    const reverse = parseFlag('reverse', options.reverse);
    const first = from === undefined ? '-' : toStreamIdArg('from', from);
    const last = to === undefined ? '+' : `(${toStreamIdArg('to', to)}`;
    const pageSize = Math.min(checkPageSize(options.pageSize), checkLimit(options.limit));
    let start = reverse ? last : first;
    for (;;) {
      const args = [start, reverse ? first : last, 'COUNT', String(pageSize)];
      const page = decodeListReply(await this.#key.readBulk(reverse ? 'XREVRANGE' : 'XRANGE', args, options));
      yield page;
      if (page.length < pageSize) return;
      start = `(${decodeEntryId(page.at(-1))}`;
    }
  }

  async *follow(options: FollowOptions = {}): AsyncIterable<StreamEntry<Value>> {
    checkCollectionOptions('follow', options);
    const pageSize = checkPageSize(options.pageSize);
    let after = toStreamIdArg('after', options.after ?? FIRST_ID);
    for (;;) {
      const page = await this.#pageAfter(after, pageSize, options);
      for (const reply of untilAborted(page, options.signal)) {
        after = decodeEntryId(reply);
        const entry = await decodeStreamEntry(reply, this.#codec, { position: after }).catch(
          (error: unknown) => reportInvalid(error, this.#codec.onInvalid),
        );
        if (entry !== undefined) yield entry;
      }
      if (page.length === pageSize) continue;
      const args = ['BLOCK', '0', 'STREAMS', this.#key.bytes, after];
      await this.#key.waitUntilReady({ name: 'XREAD', args }, Number.POSITIVE_INFINITY, options.signal);
    }
  }

  /** Returns an empty page after a transient failure. */
  async #pageAfter(id: string, pageSize: number, options: FollowOptions): Promise<readonly PlainReply[]> {
    try {
      return decodeListReply(
        await this.#key.readBulk('XRANGE', [`(${id}`, '+', 'COUNT', String(pageSize)], options),
      );
    } catch (error) {
      await pauseAfter(error, options.signal, this.#key.clock.runtime);
      return [];
    }
  }

  group(name: Bytes): ConsumerGroup<Value> {
    return new BucketConsumerGroup(this.#key, copyToBuffer(name), this.#codec);
  }

  [Symbol.asyncIterator](): AsyncIterator<StreamEntry<Value>> {
    return this.entries();
  }

  bytes(): StreamHandle<Buffer, Bytes> {
    return new BucketStream(this.#key, BYTES_CODEC);
  }

  json<Written, Read = Written>(
    schema?: StandardSchema<Written, Read>,
    options?: JsonOptions,
  ): StreamHandle<Read, Written> {
    return new BucketStream(this.#key, new JsonCodec(this.#key.bytes, schema, options));
  }
}
