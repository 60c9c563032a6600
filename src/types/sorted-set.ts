/**
 * A sorted set: members with scores, in the order of score and member.
 *
 *   section 1   member (`members.ts`) -> score f64
 *   section 2   score in sortable bytes | member -> nothing
 *
 * Every range, whether of ranks, scores or members, becomes a span of ranks first.
 */

import type { ByteSpan } from '../base/encoding/byte-span.js';
import { copyBytes } from '../base/encoding/short-bytes.js';
import { readsScoresFromOrder } from '../base/legacy/entry-rules.js';
import type { KeySpace } from '../keyspace/key-space.js';
import { ErrorReply } from '../keyspace/reply.js';
import {
  type Collection,
  findCollection,
  openOrCreateCollection,
  replaceCollection,
} from './collections/collection.js';
import { ELEMENTS_LOST } from './collections/command-rejection.js';
import type { RecordVisitor, Section } from './collections/section.js';
import { decodeMember, memberName } from './members.js';
import {
  bytesAfter,
  decodeSortableScore,
  encodeSortableScore,
  SCORE_BYTES,
  type ScoreInterval,
} from './scores.js';

const SCORES = 1;
export const ORDER = 2;
/** Reading fewer scores costs less than counting them. */
const MIN_TRUSTING_MEMBERS = 4;
const NOTHING = Buffer.alloc(0);
const SMALLEST = Buffer.alloc(1);
const NO_MEMBERS = ErrorReply.of('WRONG_ARGUMENTS', 'min or max not valid string range item');

export interface SortedSetMember {
  readonly member: Buffer;
  readonly score: number;
}

/** The ranks from `first` up to, but excluding, `end`. */
export interface Span {
  readonly first: number;
  readonly end: number;
}

/** One end of a range of members: a member, or 'least' or 'greatest'. */
type MemberBound = 'least' | 'greatest' | { readonly member: Buffer; readonly isExclusive: boolean };

export interface MemberRange {
  readonly min: MemberBound;
  readonly max: MemberBound;
}

function parseMemberBound(text: Buffer): MemberBound | undefined {
  const sign = String.fromCharCode(text[0] ?? 0);
  if (sign === '(' || sign === '[') return { member: text.subarray(1), isExclusive: sign === '(' };
  if (text.length !== 1) return undefined;
  if (sign === '-') return 'least';
  return sign === '+' ? 'greatest' : undefined;
}

export function parseMemberRange(min: Buffer, max: Buffer): MemberRange | ErrorReply {
  const [from, to] = [parseMemberBound(min), parseMemberBound(max)];
  return from === undefined || to === undefined ? NO_MEMBERS : { min: from, max: to };
}

/** Returns the name of a member's record in the `ORDER` section. */
export function toOrderName(member: Buffer, score: number): Buffer {
  const name = encodeSortableScore(score, member.length);
  copyBytes(member, 0, member.length, name, SCORE_BYTES);
  return name;
}

function dropRepeated(members: readonly SortedSetMember[]): SortedSetMember[] {
  return [...new Map(members.map((each) => [each.member.toString('latin1'), each])).values()];
}

export class SortedSet {
  readonly #collection: Collection;
  /** The scores of all members, ordered by the hashes of the members. */
  readonly scores: Section;
  readonly #order: Section;

  /** Returns undefined if the key does not exist. */
  static find(keyspace: KeySpace, key: Buffer): SortedSet | undefined {
    const collection = findCollection(keyspace, key, 'zset');
    return collection && new SortedSet(collection);
  }

  /** Returns the existing sorted set, or a new one. */
  static open(keyspace: KeySpace, key: Buffer): SortedSet {
    return new SortedSet(openOrCreateCollection(keyspace, key, 'zset'));
  }

  /** Replaces whatever the key holds with a sorted set of these members. Returns its size. The last score of a member counts. */
  static store(
    keyspace: KeySpace,
    key: Buffer,
    members: readonly SortedSetMember[],
    areDistinct = false,
  ): number {
    const set = new SortedSet(replaceCollection(keyspace, key, 'zset'));
    set.addMany(members.length, () => {
      // A script at level 1 pays for a look-up of each member, and all replicas must agree on its cost.
      if (set.#collection.elements.isMetered) for (const { member, score } of members) set.set(member, score);
      else
        for (const { member, score } of areDistinct ? members : dropRepeated(members))
          set.replace(member, undefined, score);
    });
    set.save();
    return set.size;
  }

  private constructor(collection: Collection) {
    this.#collection = collection;
    this.scores = collection.section(SCORES);
    this.#order = collection.section(ORDER);
  }

  get size(): number {
    return this.#collection.count;
  }

  /** Returns undefined if the member does not exist. */
  getScore(member: Buffer): number | undefined {
    return this.scores.get(memberName(member))?.value.readDoubleBE();
  }

  set(member: Buffer, score: number): void {
    this.replace(member, this.getScore(member), score);
  }

  /** Like `set`, for a caller that has just read the current score (`current`). */
  replace(member: Buffer, current: number | undefined, score: number): void {
    if (current === undefined) this.#collection.count++;
    else this.#order.remove(toOrderName(member, current));
    const value = Buffer.allocUnsafe(SCORE_BYTES);
    value.writeDoubleBE(score);
    this.scores.put(memberName(member), value);
    this.#order.put(toOrderName(member, score));
  }

  /** Returns whether the member existed. */
  remove(member: Buffer): boolean {
    const score = this.getScore(member);
    if (score === undefined) return false;
    this.scores.remove(memberName(member));
    this.#order.remove(toOrderName(member, score));
    this.#collection.count--;
    return true;
  }

  /** Removes the members of a span, and returns their number. `members` are these members, if the caller has read them. */
  removeSpan(span: Span, level: number, members?: readonly SortedSetMember[]): number {
    const { first, end } = span;
    if (!this.#collection.shouldRebuild(end - first, level) || !this.isOrderComplete) {
      const removed = members ?? this.members(span);
      for (const { member } of removed) this.remove(member);
      return removed.length;
    }
    const kept = this.members({ first: 0, end: first }).concat(this.members({ first: end, end: this.size }));
    this.#collection.clear();
    this.addMany(kept.length, () => {
      for (const { member, score } of kept) this.replace(member, undefined, score);
    });
    return end - first;
  }

  /** Returns undefined if the member does not exist. */
  findRank(member: Buffer): number | undefined {
    const score = this.getScore(member);
    return score === undefined ? undefined : this.#order.findRank(toOrderName(member, score));
  }

  /** Negative indexes count from the end. `last` is inclusive. */
  spanOfRanks(start: number, last: number): Span {
    const first = Math.max(0, start < 0 ? this.size + start : start);
    return { first, end: Math.min(this.size, (last < 0 ? this.size + last : last) + 1) };
  }

  spanOfScores({ min, max }: ScoreInterval): Span {
    const first = min.isExclusive ? bytesAfter(min.score) : encodeSortableScore(min.score);
    const end = max.isExclusive ? encodeSortableScore(max.score) : bytesAfter(max.score);
    return { first: this.#order.findRank(first), end: this.#order.findRank(end) };
  }

  /** Assumes that the members are in lexicographic order, as they are when all have the same score. */
  spanOfMembers({ min, max }: MemberRange): Span {
    const findRank = (bound: MemberBound, isEnd: boolean): number => {
      if (bound === 'least') return 0;
      if (bound === 'greatest') return this.size;
      return this.#rankAmongMembers(
        bound.isExclusive === isEnd ? bound.member : Buffer.concat([bound.member, SMALLEST]),
      );
    };
    return { first: findRank(min, false), end: findRank(max, true) };
  }

  /** Returns the number of members that sort before this one, which need not exist. */
  #rankAmongMembers(member: Buffer): number {
    const nameAt = (rank: number): Buffer => this.#order.nameAt(rank) ?? NOTHING;
    const score = nameAt(0).subarray(0, SCORE_BYTES);
    if (score.equals(nameAt(this.size - 1).subarray(0, SCORE_BYTES)))
      return this.#order.findRank(Buffer.concat([score, member]));
    let [low, high] = [0, this.size];
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (member.compare(nameAt(middle), SCORE_BYTES) > 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns up to `limit` members of a span, the last one first if `isReverse`. */
  members(span: Span, isReverse = false, limit = Number.POSITIVE_INFINITY): SortedSetMember[] {
    const members: SortedSetMember[] = [];
    this.forEachMember(
      span,
      isReverse,
      (member, score) => members.push({ member: member.toBuffer(), score }),
      limit,
    );
    return members;
  }

  forEachMember(
    span: Span,
    isReverse: boolean,
    visit: (member: ByteSpan, score: number) => void,
    limit = Number.POSITIVE_INFINITY,
  ): void {
    const count = Math.min(limit, span.end - span.first);
    const trustsOrder = count >= MIN_TRUSTING_MEMBERS && this.#hasAllScores();
    this.#forEachInOrder(span, isReverse, count, (name) => {
      const member = name.skip(SCORE_BYTES);
      const sorted = trustsOrder ? decodeSortableScore(name) : 0;
      // The order has -0 as 0.
      const score = sorted === 0 ? this.getScore(member.toBuffer()) : sorted;
      if (score === undefined) throw ELEMENTS_LOST;
      visit(member, score);
    });
  }

  /** Like `forEachMember`, without the scores. */
  forEachName(span: Span, isReverse: boolean, visit: (member: ByteSpan) => void): void {
    if (!readsScoresFromOrder(this.#collection.level)) this.forEachMember(span, isReverse, visit);
    else
      this.#forEachInOrder(span, isReverse, span.end - span.first, (name) => visit(name.skip(SCORE_BYTES)));
  }

  #forEachInOrder({ first, end }: Span, isReverse: boolean, count: number, visit: RecordVisitor): void {
    if (count <= 0) return;
    const range = isReverse
      ? { to: end >= this.size ? undefined : this.#order.nameAt(end), isReverse, areEmpty: true }
      : { from: first === 0 ? NOTHING : this.#order.nameAt(first)!, areEmpty: true };
    this.#order.forEachRecord(visit, count, range);
  }

  /** Returns whether the scores in the order may be used without a look at their records, which finds those that are lost. */
  #hasAllScores(): boolean {
    return readsScoresFromOrder(this.#collection.level) && this.scores.size === this.size;
  }

  all(): SortedSetMember[] {
    return this.members({ first: 0, end: this.size });
  }

  get isOrderComplete(): boolean {
    return this.#order.size === this.scores.size;
  }

  /** Makes the order agree with the scores, after records of either were lost. Returns whether it has changed anything. */
  rebuildOrder(): boolean {
    const stale = this.#order.names().filter((name) => {
      const member = name.subarray(SCORE_BYTES);
      const score = this.getScore(member);
      return score === undefined || !toOrderName(member, score).equals(name);
    });
    for (const name of stale) this.#order.remove(name);
    if (this.isOrderComplete) return stale.length > 0;
    for (const member of this.scores.names().map(decodeMember)) {
      const name = toOrderName(member, this.getScore(member)!);
      if (!this.#order.has(name)) this.#order.put(name);
    }
    return true;
  }

  /** Runs work that adds up to `count` members. */
  addMany(count: number, work: () => void): void {
    this.#collection.addMany(count, work);
  }

  /** To be called once, after all changes. */
  save(): void {
    this.#collection.save();
  }
}
