/** ZRANGE key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES], its older forms, and ZRANGESTORE */

import {
  clampToSafe,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import { DoubleReply, ErrorReply, PairsReply, type Reply } from '../../keyspace/reply.js';
import { ReplyBuilder } from '../../keyspace/reply-builder.js';
import type { CollectionSizes } from '../../types/collections/collection-sizes.js';
import { SortedSet, type SortedSetMember, type Span } from '../../types/sorted-set.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY, TWO_KEYS } from '../shapes.js';
import { estimateSpan, parseSpan, type RangeKind, type SpanFinder } from './spans.js';

const LIMIT_BY_RANK = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX',
);
const SCORES_BY_LEX = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'syntax error, WITHSCORES not supported in combination with BYLEX',
);

/** The options that a command's name implies. ZRANGE itself takes them from its arguments. */
interface Form {
  readonly kind?: RangeKind;
  readonly isReverse?: boolean;
  readonly stores?: boolean;
}

interface Request {
  readonly kind: RangeKind;
  readonly findSpan: SpanFinder;
  readonly isReverse: boolean;
  readonly offset: number;
  /** The count of LIMIT. A negative count means all. */
  readonly limit: number;
  readonly withScores: boolean;
}

/** `args`: the key, the ends of the range and the options. */
function parse(args: readonly Buffer[], form: Form): Request | ErrorReply {
  let { kind, isReverse } = form;
  let withScores = false;
  let offset = 0;
  let limit = -1;
  for (let i = 3; i < args.length; i++) {
    const arg = args[i]!;
    if (form.stores !== true && isKeyword(arg, 'WITHSCORES')) withScores = true;
    else if (isKeyword(arg, 'LIMIT') && i + 2 < args.length) {
      const [from, count] = [parseInteger(args[i + 1]!), parseInteger(args[i + 2]!)];
      if (from === undefined || count === undefined) return NOT_AN_INTEGER;
      offset = clampToSafe(from);
      limit = clampToSafe(count);
      i += 2;
    } else if (isReverse === undefined && isKeyword(arg, 'REV')) isReverse = true;
    else if (kind === undefined && isKeyword(arg, 'BYLEX')) kind = 'member';
    else if (kind === undefined && isKeyword(arg, 'BYSCORE')) kind = 'score';
    else return SYNTAX_ERROR;
  }
  isReverse ??= false;
  kind ??= 'rank';
  if (kind === 'rank') {
    if (limit !== -1) return LIMIT_BY_RANK;
    offset = 0;
  }
  if (withScores && kind === 'member') return SCORES_BY_LEX;
  const [min, max] = isReverse && kind !== 'rank' ? [args[2]!, args[1]!] : [args[1]!, args[2]!];
  const found = parseSpan(kind, min, max);
  if (found instanceof ErrorReply) return found;
  const findSpan: SpanFinder = (set) => {
    const span = found(set);
    // The ranks of a reverse range count from the end.
    return isReverse && kind === 'rank' ? { first: set.size - span.end, end: set.size - span.first } : span;
  };
  return { kind, findSpan, isReverse, offset, limit, withScores };
}

/** Returns the ranks that remain after the request's offset and limit. */
function selectSpan(set: SortedSet, { findSpan, isReverse, offset, limit }: Request): Span {
  if (offset < 0) return { first: 0, end: 0 };
  const { first, end } = findSpan(set);
  const count = Math.min(end - first - offset, limit < 0 ? Number.POSITIVE_INFINITY : limit);
  const start = isReverse ? end - offset - count : first + offset;
  return { first: start, end: start + count };
}

function estimateRange(sizes: CollectionSizes, args: readonly Buffer[], form: Form): number {
  const request = parse(args, form);
  if (request instanceof ErrorReply) return 0;
  const { kind, findSpan, offset, limit } = request;
  if (kind === 'rank') return sizes.countRanks(args[0]!, args[1]!, args[2]!);
  const findRest: SpanFinder = (set) => {
    const { first, end } = findSpan(set);
    return { first: first + Math.max(0, offset), end };
  };
  return estimateSpan(sizes, args[0]!, findRest, limit < 0 ? undefined : limit);
}

export function membersReply(members: readonly SortedSetMember[], withScores: boolean): Reply {
  if (!withScores) return members.map(({ member }) => member);
  return new PairsReply(members.map(({ member, score }) => [member, new DoubleReply(score)]));
}

type Details = Pick<CommandDefinition, 'name' | 'id' | 'since' | 'summary' | 'syntax'>;

function defineRange(form: Form, details: Details): CommandDefinition {
  return defineCommand({
    ...ONE_KEY,
    ...details,
    arity: -4,
    flags: ['readonly'],
    category: 'sorted-set',
    complexity: 'O(log N+M) for N members, M of which are returned',
    validate(args) {
      const request = parse(args, form);
      return request instanceof ErrorReply ? request : undefined;
    },
    estimateElements: (sizes, args) => estimateRange(sizes, args, form),
    execute(context, args) {
      const { keyspace } = context;
      const request = parse(args, form);
      if (request instanceof ErrorReply) return request;
      const set = SortedSet.find(keyspace, args[0]!);
      const { isReverse, withScores } = request;
      if (set === undefined) return membersReply([], withScores);
      const span = selectSpan(set, request);
      const reply = new ReplyBuilder(context, withScores ? 'pairs' : 'array');
      if (withScores)
        set.forEachMember(span, isReverse, (member, score) => reply.add([member, new DoubleReply(score)]));
      else set.forEachName(span, isReverse, (member) => reply.add(member));
      return reply.finish();
    },
  });
}

export const zrange = defineRange(
  {},
  {
    name: 'zrange',
    id: 330,
    since: '1.2.0',
    summary: 'Returns the members in a range of ranks, scores or members.',
    syntax: 'key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]',
  },
);

export const zrevrange = defineRange(
  { kind: 'rank', isReverse: true },
  {
    name: 'zrevrange',
    id: 332,
    since: '1.2.0',
    summary: 'Returns members by rank, the last one first.',
    syntax: 'key start stop [WITHSCORES]',
  },
);

export const zrangebyscore = defineRange(
  { kind: 'score', isReverse: false },
  {
    name: 'zrangebyscore',
    id: 333,
    since: '1.0.5',
    summary: 'Returns the members with a score in a range.',
    syntax: 'key min max [WITHSCORES] [LIMIT offset count]',
  },
);

export const zrevrangebyscore = defineRange(
  { kind: 'score', isReverse: true },
  {
    name: 'zrevrangebyscore',
    id: 334,
    since: '2.2.0',
    summary: 'Returns the members with a score in a range, the last one first.',
    syntax: 'key max min [WITHSCORES] [LIMIT offset count]',
  },
);

export const zrangebylex = defineRange(
  { kind: 'member', isReverse: false },
  {
    name: 'zrangebylex',
    id: 335,
    since: '2.8.9',
    summary: 'Returns members of equal score in a range.',
    syntax: 'key min max [LIMIT offset count]',
  },
);

export const zrevrangebylex = defineRange(
  { kind: 'member', isReverse: true },
  {
    name: 'zrevrangebylex',
    id: 336,
    since: '2.8.9',
    summary: 'Returns members of equal score in a range, the last one first.',
    syntax: 'key max min [LIMIT offset count]',
  },
);

const STORES: Form = { stores: true };

export const zrangestore = defineCommand({
  ...TWO_KEYS,
  name: 'zrangestore',
  id: 331,
  arity: -5,
  flags: ['write', 'denyoom'],
  category: 'sorted-set',
  since: '6.2.0',
  summary: 'Stores a range of a sorted set under another key.',
  syntax: 'destination source min max [BYSCORE|BYLEX] [REV] [LIMIT offset count]',
  complexity: 'O(log N+M log M) for N members, M of which are stored',
  keyAccess: ['write', 'read'],
  validate(args) {
    const request = parse(args.slice(1), STORES);
    return request instanceof ErrorReply ? request : undefined;
  },
  estimateElements: (sizes, args) => sizes.store(args[0], estimateRange(sizes, args.slice(1), STORES)),
  estimateBytes(sizes, args) {
    const request = parse(args.slice(1), STORES);
    if (request instanceof ErrorReply || request.offset < 0) return 0;
    const { findSpan, isReverse, offset, limit } = request;
    const sizeBytes = sizes.measureMembers(args[1]!, (set) => {
      const span = findSpan(set);
      const count = Math.min(span.end - span.first - offset, limit < 0 ? set.size : limit);
      const first = isReverse ? span.end - offset - count : span.first + offset;
      return [{ first, end: first + count }];
    });
    return sizes.store(args[0], sizeBytes);
  },
  execute({ keyspace }, args) {
    const request = parse(args.slice(1), STORES);
    if (request instanceof ErrorReply) return request;
    const source = SortedSet.find(keyspace, args[1]!);
    const members = source?.members(selectSpan(source, request), request.isReverse) ?? [];
    return SortedSet.store(keyspace, args[0]!, members);
  },
});
