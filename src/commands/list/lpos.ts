/** LPOS key element [RANK rank] [COUNT count] [MAXLEN length] */

import {
  clampToSafe,
  INT64_MAX,
  INT64_MIN,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { List } from '../../types/list.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { estimateSearch } from './search-size.js';

const NO_RANK = ErrorReply.of(
  'WRONG_ARGUMENTS',
  "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list",
);
/** The lowest 64-bit integer is rejected as a rank, because it cannot be negated. */
const OUT_OF_RANGE = ErrorReply.of(
  'WRONG_ARGUMENTS',
  `value is out of range, value must between ${-INT64_MAX} and ${INT64_MAX}`,
);

interface Search {
  /** The first match to return, counted from 1. A negative rank searches from the end of the list. */
  rank: number;
  /** The maximum number of matches. If it is undefined, the reply is the first match alone, not an array. */
  count: number | undefined;
  maxCompared: number;
}

function parse(args: readonly Buffer[]): Search | ErrorReply {
  const search: Search = { rank: 1, count: undefined, maxCompared: Number.POSITIVE_INFINITY };
  for (let i = 2; i < args.length; i += 2) {
    const [option, argument] = [args[i]!, args[i + 1]];
    if (argument === undefined) return SYNTAX_ERROR;
    const value = parseInteger(argument);
    if (isKeyword(option, 'RANK')) {
      if (value === undefined) return NOT_AN_INTEGER;
      if (value === 0) return NO_RANK;
      if (value === INT64_MIN) return OUT_OF_RANGE;
      search.rank = clampToSafe(value);
      continue;
    }
    const name = ['COUNT', 'MAXLEN'].find((arg) => isKeyword(option, arg));
    if (name === undefined) return SYNTAX_ERROR;
    if (value === undefined || value < 0)
      return ErrorReply.of('WRONG_ARGUMENTS', `${name} can't be negative`);
    const limit = value === 0 ? Number.POSITIVE_INFINITY : clampToSafe(value);
    if (name === 'COUNT') search.count = limit;
    else search.maxCompared = limit;
  }
  return search;
}

export const lpos = defineCommand({
  ...ONE_KEY,
  name: 'lpos',
  id: 293,
  arity: -3,
  flags: ['readonly'],
  category: 'list',
  since: '6.0.6',
  summary: 'Returns the indexes of elements that are equal to a value.',
  syntax: 'key element [RANK rank] [COUNT count] [MAXLEN length]',
  complexity: 'O(N) for N elements',
  validate(args) {
    const search = parse(args);
    return search instanceof ErrorReply ? search : undefined;
  },
  estimateElements(sizes, args) {
    const search = parse(args);
    if (search instanceof ErrorReply) return 0;
    const { rank, count = 1, maxCompared } = search;
    const matchCount = Math.abs(rank) - 1 + count;
    return estimateSearch(sizes, args[0]!, { value: args[1]!, matchCount, isReverse: rank < 0, maxCompared });
  },
  execute({ keyspace }, args) {
    const search = parse(args);
    if (search instanceof ErrorReply) return search;
    const { rank, count, maxCompared } = search;
    const list = List.find(keyspace, args[0]!);
    const indexes: number[] = [];
    let compared = 0;
    let skipped = 1;
    const isReverse = rank < 0;
    list?.walk(({ value }) => {
      const index = isReverse ? list.length - 1 - compared : compared;
      compared++;
      if (value.equals(args[1]!) && skipped++ >= Math.abs(rank)) indexes.push(index);
      return compared < maxCompared && indexes.length < (count ?? 1);
    }, isReverse);
    return count === undefined ? (indexes[0] ?? null) : indexes;
  },
});
