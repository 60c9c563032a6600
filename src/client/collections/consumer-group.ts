/** A consumer group of a stream. Its methods are described in `stream-types.ts`. */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { QuoinError } from '../../base/errors.js';
import { checkLimit } from '../bucket/arguments.js';
import { type Bytes, type CallOptions, type ChangeOptions, copyToBuffer } from '../bucket/bucket.js';
import { InvalidValues } from '../json/invalid-values.js';
import type { ValueCodec } from './codecs.js';
import type { CollectionKey } from './collection-key.js';
import { decodeIntegerReply, decodeListReply, decodeTextReply } from './command.js';
import { FIRST_ID, toCheckedArray, toIntegerArg, toStreamIdArg } from './command-arguments.js';
import { decodeStreamEntry } from './fields.js';
import type {
  ClaimOptions,
  ConsumerGroup,
  CreateGroupOptions,
  GroupReadOptions,
  StreamEntry,
} from './stream-types.js';

const XGROUP = { name: 'XGROUP', isWrite: true } as const;
/** Redis's message for this error, which has no error code of its own. */
const GROUP_EXISTS = 'Consumer Group name already exists';

export class BucketConsumerGroup<Value> implements ConsumerGroup<Value> {
  readonly #key: CollectionKey;
  readonly #name: Buffer;
  readonly #codec: ValueCodec<Value, never>;
  /** A claim that has rejected leaves its cursor here, so that an invalid entry cannot hide the later ones from every claim. */
  #claimCursor = FIRST_ID;

  constructor(key: CollectionKey, name: Buffer, codec: ValueCodec<Value, never>) {
    this.#key = key;
    this.#name = name;
    this.#codec = codec;
  }

  async create(options?: CreateGroupOptions): Promise<boolean> {
    const after = toStreamIdArg('after', options?.after ?? FIRST_ID);
    try {
      await this.#key.run(XGROUP, ['CREATE', this.#key.bytes, this.#name, after, 'MKSTREAM'], options);
      return true;
    } catch (error) {
      if (error instanceof QuoinError && error.message.includes(GROUP_EXISTS)) return false;
      throw error;
    }
  }

  async read(consumer: Bytes, options?: GroupReadOptions): Promise<StreamEntry<Value>[]> {
    const name = 'XREADGROUP';
    const leadingArgs = [
      'GROUP',
      this.#name,
      copyToBuffer(consumer),
      'COUNT',
      String(checkLimit(options?.limit ?? 1)),
    ];
    const tail = ['STREAMS', this.#key.bytes, '>'];
    const waiting = { name, args: [...leadingArgs, 'BLOCK', '0', ...tail] };
    const startedAtMs = this.#key.clock.monotonicMs();
    for (;;) {
      const [stream = null] = decodeListReply(
        await this.#key.take({ name, args: [...leadingArgs, ...tail] }, waiting, options, startedAtMs),
      );
      const delivered = decodeListReply(decodeListReply(stream)[1] ?? null);
      const entries = await this.#decodeEntries(delivered);
      // An empty result says that no entry is left, so the read goes on if `onInvalid` has taken them all.
      if (entries.length > 0 || delivered.length === 0) return entries;
    }
  }

  async acknowledge(id: string, options?: ChangeOptions): Promise<boolean> {
    return (await this.acknowledgeMany([id], options)) === 1;
  }

  async acknowledgeMany(ids: Iterable<string>, options?: ChangeOptions): Promise<number> {
    const args = toCheckedArray(ids).map((id) => toStreamIdArg('an id', id));
    options?.signal?.throwIfAborted();
    return args.length === 0
      ? 0
      : decodeIntegerReply(await this.#key.write('XACK', [this.#name, ...args], options));
  }

  async claim(consumer: Bytes, options: ClaimOptions): Promise<StreamEntry<Value>[]> {
    const leadingArgs = [this.#name, copyToBuffer(consumer), toIntegerArg('minIdleMs', options?.minIdleMs)];
    const count = String(checkLimit(options.limit ?? 1));
    let cursor = this.#claimCursor;
    let hasSeenStart = false;
    this.#claimCursor = FIRST_ID;
    // One command looks at ten times as many pending entries as it may return.
    for (;;) {
      hasSeenStart ||= cursor === FIRST_ID;
      const [next, claimed] = decodeListReply(
        await this.#key.write('XAUTOCLAIM', [...leadingArgs, cursor, 'COUNT', count], options),
      );
      cursor = decodeTextReply(next);
      try {
        const entries = await this.#decodeEntries(decodeListReply(claimed));
        if (entries.length > 0 || (cursor === FIRST_ID && hasSeenStart)) return entries;
      } catch (error) {
        this.#claimCursor = cursor;
        throw error;
      }
    }
  }

  async pendingCount(options?: CallOptions): Promise<number> {
    return decodeIntegerReply(decodeListReply(await this.#key.read('XPENDING', [this.#name], options))[0]);
  }

  async destroy(options?: ChangeOptions): Promise<boolean> {
    return (await this.#key.run(XGROUP, ['DESTROY', this.#key.bytes, this.#name], options)) === 1;
  }

  async #decodeEntries(replies: readonly PlainReply[]): Promise<StreamEntry<Value>[]> {
    const entries: StreamEntry<Value>[] = [];
    const invalid = new InvalidValues(this.#codec.onInvalid);
    for (const reply of replies) {
      try {
        entries.push(await decodeStreamEntry(reply, this.#codec, { effect: 'pending' }));
      } catch (error) {
        await invalid.add(error);
      }
    }
    invalid.throwIfAny({ entries });
    return entries;
  }
}
