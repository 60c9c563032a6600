/** A sorted set of a bucket. Its methods are described in `types.ts`. */
import { QuoinError } from '../../base/errors.js';
import { type Bytes, type CallOptions, type ChangeOptions, ownBytes } from '../bucket/bucket.js';
import { BYTES, type PlainCodec } from './codecs.js';
import type { CollectionKey } from './collection-key.js';
import { floatIn, integerIn } from './command.js';
import { arrayOf, floatWord, pairsOf, sliceWords } from './command-arguments.js';
import { ScoreWalk, scoredIn, scoreWords } from './score-iterator.js';
import type {
  OrderOptions,
  RangeOptions,
  ScoredMember,
  ScoreRange,
  SortedSetHandle,
  TakeOptions,
} from './types.js';

export class BucketSortedSet<Value> implements SortedSetHandle<Value, Bytes> {
  readonly #key: CollectionKey;
  readonly #codec: PlainCodec<Value>;

  constructor(key: CollectionKey, codec: PlainCodec<Value>) {
    this.#key = key;
    this.#codec = codec;
  }

  async size(options?: CallOptions): Promise<number> {
    return integerIn(await this.#key.read('ZCARD', [], options));
  }

  async has(member: Bytes, options?: CallOptions): Promise<boolean> {
    return (await this.score(member, options)) !== undefined;
  }

  async score(member: Bytes, options?: CallOptions): Promise<number | undefined> {
    const reply = await this.#key.read('ZSCORE', [ownBytes(member)], options);
    return reply === null ? undefined : floatIn(reply);
  }

  async rank(member: Bytes, options?: OrderOptions): Promise<number | undefined> {
    const name = options?.reverse === true ? 'ZREVRANK' : 'ZRANK';
    const reply = await this.#key.read(name, [ownBytes(member)], options);
    return reply === null ? undefined : integerIn(reply);
  }

  async add(member: Bytes, score: number, options?: ChangeOptions): Promise<boolean> {
    return (await this.addMany([[member, score]], options)) === 1;
  }

  async addMany(
    members: Iterable<readonly [member: Bytes, score: number]>,
    options?: ChangeOptions,
  ): Promise<number> {
    const words = pairsOf(members).flatMap(([member, score]) => [
      floatWord('a score', score),
      ownBytes(member),
    ]);
    return await this.#key.writeMany('ZADD', words, options);
  }

  async increment(member: Bytes, by = 1, options?: ChangeOptions): Promise<number> {
    return floatIn(
      await this.#key.write('ZINCRBY', [floatWord('an increment', by), ownBytes(member)], options),
    );
  }

  async delete(member: Bytes, options?: ChangeOptions): Promise<boolean> {
    return (await this.deleteMany([member], options)) === 1;
  }

  async deleteMany(members: Iterable<Bytes>, options?: ChangeOptions): Promise<number> {
    return await this.#key.writeMany('ZREM', arrayOf(members).map(ownBytes), options);
  }

  async deleteRange(range: ScoreRange & ChangeOptions = {}): Promise<number> {
    // Otherwise a misspelled option would remove all members.
    if (range.min === undefined && range.max === undefined)
      throw new QuoinError('WRONG_ARGUMENTS', 'the range needs min or max; clear() removes all members');
    return integerIn(await this.#key.write('ZREMRANGEBYSCORE', scoreWords(range), range));
  }

  async count(range: ScoreRange & CallOptions = {}): Promise<number> {
    return integerIn(await this.#key.read('ZCOUNT', scoreWords(range), range));
  }

  pop(options?: TakeOptions): Promise<ScoredMember<Value> | undefined> {
    return this.#take('ZPOPMAX', options);
  }

  shift(options?: TakeOptions): Promise<ScoredMember<Value> | undefined> {
    return this.#take('ZPOPMIN', options);
  }

  async #take(name: string, options: TakeOptions | undefined): Promise<ScoredMember<Value> | undefined> {
    const [taken] = scoredIn(await this.#key.pop(name, options));
    return taken && this.#decode(taken);
  }

  clear(options?: ChangeOptions): Promise<void> {
    return this.#key.clear('ZCARD', options);
  }

  async slice(start?: number, end?: number, options?: OrderOptions): Promise<ScoredMember<Value>[]> {
    const words = [...sliceWords(start, end), ...(options?.reverse === true ? ['REV'] : []), 'WITHSCORES'];
    return scoredIn(await this.#key.read('ZRANGE', words, options)).map((one) => this.#decode(one));
  }

  async *entries(options: ScoreRange & RangeOptions = {}): AsyncGenerator<ScoredMember<Value>> {
    for await (const one of new ScoreWalk(this.#key, options).members()) yield this.#decode(one);
  }

  [Symbol.asyncIterator](): AsyncIterator<ScoredMember<Value>> {
    return this.entries();
  }

  bytes(): SortedSetHandle<Buffer, Bytes> {
    return new BucketSortedSet(this.#key, BYTES);
  }

  #decode({ member, score }: ScoredMember<Buffer>): ScoredMember<Value> {
    return { member: this.#codec.decode(member), score };
  }
}
