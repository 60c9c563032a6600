/**
 * quoin.merge-index key up|down limit prefix from to [prefix from to ...] -> [page, aheadMs, empty], or null
 *
 * Returns the first entries of several ranges of a table's index, with their rows, as `quoin.read-index` does for one range. They
 * are ordered by what follows their range's prefix, and then by that prefix (`client/tables/lookups/selection.ts`). `empty` has the
 * positions of the ranges without keys.
 *
 * Invariant: it reads only the catalog, keys that begin with `key`, and the table's rows. The check of the caller's rights relies on that.
 */
import { encodeIndexPage } from '../../base/encoding/index-page.js';
import { isEmptyRange, type KeyRange, startsWithBytes, toKeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { type CommandDefinition, defineCommand, type PreloadView } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import {
  addClockOffset,
  type IndexQuery,
  listIndexStages,
  parseIndexQuery,
  readIndexPage,
} from './quoin-read-index.js';

interface MergedRange extends KeyRange {
  readonly prefix: Buffer;
}

const NO_BOUND = Buffer.alloc(0);
const FIRST_RANGE = 3;

/** Returns the arguments of a `quoin.read-index` that covers all the ranges. */
export function toCoveringArguments(args: readonly Buffer[]): Buffer[] {
  return [...args.slice(0, 1), NO_BOUND, NO_BOUND, ...args.slice(1, FIRST_RANGE)];
}

function checkArguments(args: readonly Buffer[]): IndexQuery | ErrorReply {
  const query = parseIndexQuery(toCoveringArguments(args));
  if (query instanceof ErrorReply) return query;
  const count = (args.length - FIRST_RANGE) / 3;
  if (!Number.isInteger(count) || count > LIMITS.maxMergedRanges) return SYNTAX_ERROR;
  for (let at = FIRST_RANGE; at < args.length; at += 3)
    if (!startsWithBytes(args[at]!, query.key)) return SYNTAX_ERROR;
  return { ...query, limit: Math.min(query.limit, LIMITS.maxMergedPageRows) };
}

/** Returns one key more than the limit if the ranges go on, and undefined if the order of the keys is not available. */
function mergeKeys(view: PreloadView, { isReverse, limit }: IndexQuery, args: readonly Buffer[]) {
  const precedes = (one: string, other: string): boolean => (isReverse ? one > other : one < other);
  const toRank = ({ prefix }: MergedRange, key: Buffer): string =>
    key.toString('latin1', prefix.length) + prefix.toString('latin1');
  const walk = (range: MergedRange, visit: (key: Buffer) => boolean): boolean =>
    isEmptyRange(range) || view.walkOrder?.(range, isReverse, visit) === true;
  const starts: { readonly range: MergedRange; readonly rank: string }[] = [];
  const empty: number[] = [];
  for (let at = FIRST_RANGE; at < args.length; at += 3) {
    const [prefix, known] = [args[at]!, starts.length];
    const range = { ...toKeyRange({ prefix, from: args[at + 1], to: args[at + 2] }), prefix };
    const isWalked = walk(range, (key) => {
      starts.push({ range, rank: toRank(range, key) });
      return false;
    });
    if (!isWalked) return undefined;
    if (starts.length === known) empty.push((at - FIRST_RANGE) / 3);
  }
  // With the earliest ranges first, the later ones end after few keys.
  starts.sort((one, other) => (precedes(one.rank, other.rank) ? -1 : 1));
  const first: { readonly key: Buffer; readonly rank: string }[] = [];
  for (const { range } of starts.slice(0, limit + 1))
    walk(range, (key) => {
      const rank = toRank(range, key);
      const at = first.findLastIndex((found) => precedes(found.rank, rank)) + 1;
      first.splice(at, 0, { key, rank });
      first.length = Math.min(first.length, limit + 1);
      return at < limit;
    });
  return { keys: first.map(({ key }) => key), empty };
}

export const quoinMergeIndex: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'quoin.merge-index',
  id: 198,
  level: 6,
  arity: -7,
  flags: ['readonly'],
  category: 'generic',
  summary: 'Returns the first entries of several ranges of an index with their rows.',
  inEventualBuckets: 'joint-read',
  validate(args) {
    const query = checkArguments(args);
    return query instanceof ErrorReply ? query : undefined;
  },
  onOtherClock(args, aheadMs) {
    return { definition: quoinMergeIndex, args, restore: (reply) => addClockOffset(reply, aheadMs) };
  },
  *listPreloadStages(view, args) {
    const query = checkArguments(args);
    if (!(query instanceof ErrorReply))
      yield* listIndexStages(view, query, mergeKeys(view, query, args)?.keys ?? []);
  },
  execute({ keyspace }, args) {
    const query = checkArguments(args);
    if (query instanceof ErrorReply) return query;
    const merged = keyspace.keyMapping?.areTogether === true ? mergeKeys(keyspace, query, args) : undefined;
    const page = merged && readIndexPage(keyspace, query, merged.keys);
    return merged === undefined || page === undefined ? null : [encodeIndexPage(page), 0, merged.empty];
  },
});
