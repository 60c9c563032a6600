/**
 * Reads a sorted set in order, page by page. ZRANGE has no cursor: a page starts at a score, plus an offset among the members
 * with that score. The offset becomes wrong when such members are added or removed, so each page should start with a member that
 * was already seen. If it does not, the offset is reduced and the page is read again.
 *
 * Invariant: a member that keeps its score throughout is returned once.
 */
import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { checkLimit, checkPageSize, parseFlag } from '../bucket/arguments.js';
import { untilAborted } from '../signals.js';
import type { CollectionKey } from './collection-key.js';
import { decodeFloatReply, decodePairsReply } from './command.js';
import { checkCollectionOptions, toFloatArg } from './command-arguments.js';
import type { RangeOptions, ScoredMember, ScoreRange } from './types.js';

type Scored = ScoredMember<Buffer>;

/** `reply` is a flat list of alternating members and scores. */
export function decodeScoredMembers(reply: PlainReply | undefined): Scored[] {
  return decodePairsReply(reply).map(([member, score]) => ({ member, score: decodeFloatReply(score) }));
}

export function toScoreArgs({ min = -Infinity, max = Infinity }: ScoreRange): [min: string, max: string] {
  return [toFloatArg('min', min), toFloatArg('max', max)];
}

export class ScoreWalk {
  readonly #key: CollectionKey;
  readonly #options: ScoreRange & RangeOptions;
  readonly #isReverse: boolean;
  /** The last member that was returned. */
  #last: Scored | undefined;
  /** How many members with the score of `#last` the next page skips. */
  #offset = 0;

  constructor(key: CollectionKey, options: ScoreRange & RangeOptions) {
    this.#key = key;
    this.#options = options;
    this.#isReverse = parseFlag('reverse', options.reverse);
  }

  async *members(): AsyncIterable<Scored> {
    checkCollectionOptions('a loop over a sorted set', this.#options);
    const pageSize = checkPageSize(this.#options.pageSize);
    let left = checkLimit(this.#options.limit);
    while (left > 0) {
      const count = Math.min(left, pageSize) + (this.#last === undefined ? 0 : 1);
      const page = await this.#pageWithoutGap(count);
      const fresh = page.filter((one) => this.#isNew(one)).slice(0, left);
      yield* untilAborted(fresh, this.#options.signal);
      if (page.length < count) return;
      left -= fresh.length;
      const { score } = page.at(-1)!;
      const skipped = score === this.#last?.score ? this.#offset : 0;
      this.#offset = skipped + page.filter((one) => one.score === score).length - 1;
      this.#last = fresh.at(-1) ?? this.#last;
    }
  }

  #isNew({ member, score }: Scored): boolean {
    const last = this.#last;
    if (last === undefined) return true;
    const order = score === last.score ? Buffer.compare(member, last.member) : score - last.score;
    return this.#isReverse ? order < 0 : order > 0;
  }

  async #pageWithoutGap(count: number): Promise<Scored[]> {
    for (let step = count; ; step *= 2) {
      const page = await this.#page(count);
      const [first] = page;
      if (this.#offset === 0 || (first !== undefined && !this.#isNew(first))) return page;
      this.#offset = Math.max(0, this.#offset - step);
    }
  }

  async #page(count: number): Promise<Scored[]> {
    const [min, max] = toScoreArgs(this.#options);
    const [from, to] = this.#isReverse ? [max, min] : [min, max];
    const args = [
      ...[this.#last === undefined ? from : toFloatArg('a score', this.#last.score), to, 'BYSCORE'],
      ...(this.#isReverse ? ['REV'] : []),
      ...['LIMIT', String(this.#offset), String(count), 'WITHSCORES'],
    ];
    return decodeScoredMembers(await this.#key.readBulk('ZRANGE', args, this.#options));
  }
}
