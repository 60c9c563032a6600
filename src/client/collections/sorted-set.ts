/** A sorted set of a bucket. Its methods are described in `types.ts`. */
import { QuoinError } from '../../base/errors.js';
import { parseFlag } from '../bucket/arguments.js';
import { type Bytes, type CallOptions, type ChangeOptions, copyToBuffer } from '../bucket/bucket.js';
import { BYTES_CODEC, type PlainCodec } from './codecs.js';
import type { CollectionKey } from './collection-key.js';
import { decodeFloatReply, decodeIntegerReply } from './command.js';
import { toCheckedArray, toCheckedPairs, toFloatArg, toSliceArgs } from './command-arguments.js';
import { decodeScoredMembers, ScoreWalk, toScoreArgs } from './score-iterator.js';
import type {
  OrderOptions,
  RangeOptions,
  ScoredMember,
  ScoreRange,
  SortedSetHandle,
  TakeOptions,
} from './types.js';

/** Returns the arguments of ZADD after the key. */
export function toMemberArgs(
  members: Iterable<readonly [member: Bytes, score: number]>,
): (string | Buffer)[] {
  return toCheckedPairs(members).flatMap(([member, score]) => [
    toFloatArg('a score', score),
    copyToBuffer(member),
  ]);
}

export class BucketSortedSet<Value> implements SortedSetHandle<Value, Bytes> {
  readonly #key: CollectionKey;
  readonly #codec: PlainCodec<Value>;

  constructor(key: CollectionKey, codec: PlainCodec<Value>) {
    this.#key = key;
    this.#codec = codec;
  }

  async size(options?: CallOptions): Promise<number> {
    return decodeIntegerReply(await this.#key.read('ZCARD', [], options));
  }

  async has(member: Bytes, options?: CallOptions): Promise<boolean> {
    return (await this.score(member, options)) !== undefined;
  }

  async score(member: Bytes, options?: CallOptions): Promise<number | undefined> {
    const reply = await this.#key.read('ZSCORE', [copyToBuffer(member)], options);
    return reply === null ? undefined : decodeFloatReply(reply);
  }

  async rank(member: Bytes, options?: OrderOptions): Promise<number | undefined> {
    const name = parseFlag('reverse', options?.reverse) ? 'ZREVRANK' : 'ZRANK';
    const reply = await this.#key.read(name, [copyToBuffer(member)], options);
    return reply === null ? undefined : decodeIntegerReply(reply);
  }

  async add(member: Bytes, score: number, options?: ChangeOptions): Promise<boolean> {
    return (await this.addMany([[member, score]], options)) === 1;
  }

  async addMany(
    members: Iterable<readonly [member: Bytes, score: number]>,
    options?: ChangeOptions,
  ): Promise<number> {
    return await this.#key.writeMany('ZADD', toMemberArgs(members), options);
  }

  async increment(member: Bytes, by = 1, options?: ChangeOptions): Promise<number> {
    return decodeFloatReply(
      await this.#key.write('ZINCRBY', [toFloatArg('an increment', by), copyToBuffer(member)], options),
    );
  }

  async delete(member: Bytes, options?: ChangeOptions): Promise<boolean> {
    return (await this.deleteMany([member], options)) === 1;
  }

  async deleteMany(members: Iterable<Bytes>, options?: ChangeOptions): Promise<number> {
    return await this.#key.writeMany('ZREM', toCheckedArray(members).map(copyToBuffer), options);
  }

  async deleteRange(range: ScoreRange & ChangeOptions = {}): Promise<number> {
    // Otherwise a misspelled option would remove all members.
    if (range.min === undefined && range.max === undefined)
      throw new QuoinError('WRONG_ARGUMENTS', 'the range needs min or max; clear() removes all members');
    return decodeIntegerReply(await this.#key.write('ZREMRANGEBYSCORE', toScoreArgs(range), range));
  }

  async count(range: ScoreRange & CallOptions = {}): Promise<number> {
    return decodeIntegerReply(await this.#key.read('ZCOUNT', toScoreArgs(range), range));
  }

  pop(options?: TakeOptions): Promise<ScoredMember<Value> | undefined> {
    return this.#take('ZPOPMAX', options);
  }

  shift(options?: TakeOptions): Promise<ScoredMember<Value> | undefined> {
    return this.#take('ZPOPMIN', options);
  }

  async #take(name: string, options: TakeOptions | undefined): Promise<ScoredMember<Value> | undefined> {
    const [taken] = decodeScoredMembers(await this.#key.pop(name, options));
    return taken && this.#decode(taken);
  }

  clear(options?: ChangeOptions): Promise<void> {
    return this.#key.clear('ZCARD', options);
  }

  async slice(start?: number, end?: number, options?: OrderOptions): Promise<ScoredMember<Value>[]> {
    const args = [
      ...toSliceArgs(start, end),
      ...(parseFlag('reverse', options?.reverse) ? ['REV'] : []),
      'WITHSCORES',
    ];
    return decodeScoredMembers(await this.#key.read('ZRANGE', args, options)).map((one) => this.#decode(one));
  }

  async *entries(options: ScoreRange & RangeOptions = {}): AsyncGenerator<ScoredMember<Value>> {
    for await (const one of new ScoreWalk(this.#key, options).members()) yield this.#decode(one);
  }

  [Symbol.asyncIterator](): AsyncIterator<ScoredMember<Value>> {
    return this.entries();
  }

  bytes(): SortedSetHandle<Buffer, Bytes> {
    return new BucketSortedSet(this.#key, BYTES_CODEC);
  }

  #decode({ member, score }: ScoredMember<Buffer>): ScoredMember<Value> {
    return { member: this.#codec.decode(member), score };
  }
}
