/** The three ways in which commands name a range of a sorted set: by rank, by score, or by member. */
import { clampToSafe, NOT_AN_INTEGER, parseInteger } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import type { CollectionSizes } from '../../types/collections/collection-sizes.js';
import { parseScoreRange } from '../../types/scores.js';
import { parseMemberRange, SortedSet, type Span } from '../../types/sorted-set.js';

export type RangeKind = 'rank' | 'score' | 'member';

/** Finds the range in a set. */
export type SpanFinder = (set: SortedSet) => Span;

/** Estimates how many members a range has, up to `limit`. */
export function estimateSpan(
  sizes: CollectionSizes,
  key: Buffer,
  findSpan: SpanFinder,
  limit = Number.POSITIVE_INFINITY,
): number {
  return sizes.countPart(key, limit, () => {
    const set = SortedSet.find(sizes.keyspace, key);
    const span = set && findSpan(set);
    return span === undefined ? 0 : span.end - span.first;
  });
}

export function parseSpan(kind: RangeKind, min: Buffer, max: Buffer): SpanFinder | ErrorReply {
  if (kind === 'rank') {
    const [start, last] = [parseInteger(min), parseInteger(max)];
    if (start === undefined || last === undefined) return NOT_AN_INTEGER;
    return (set) => set.spanOfRanks(clampToSafe(start), clampToSafe(last));
  }
  if (kind === 'score') {
    const range = parseScoreRange(min, max);
    return range instanceof ErrorReply ? range : (set) => set.spanOfScores(range);
  }
  const range = parseMemberRange(min, max);
  return range instanceof ErrorReply ? range : (set) => set.spanOfMembers(range);
}
