/** Unions, intersections and differences of sorted sets, and of sets, whose members have the score 1. */
import {
  clampToSafe,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { getStoredType } from '../../types/collections/stored-value.js';
import { MemberSet } from '../../types/member-set.js';
import { parseScore } from '../../types/scores.js';
import { SortedSet, type SortedSetMember } from '../../types/sorted-set.js';
import type { KeyShape } from '../command-keys.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { countedKeys, MOVING_KEYS, ONE_KEY } from '../shapes.js';
import { membersReply } from './zrange.js';

const NO_WEIGHT = ErrorReply.of('WRONG_ARGUMENTS', 'weight value is not a float');
const NEGATIVE_LIMIT = ErrorReply.of('WRONG_ARGUMENTS', "LIMIT can't be negative");

type Operation = 'union' | 'intersection' | 'difference';

/** What a command does with the result: returns the members, counts them, or stores them. */
type Purpose = 'members' | 'count' | 'store';

const AGGREGATES = {
  // Opposite infinities cancel each other.
  SUM: (one: number, other: number): number => one + other || 0,
  MIN: Math.min,
  MAX: Math.max,
} as const;

interface Source {
  readonly size: number;
  readonly members: () => Iterable<SortedSetMember>;
  readonly getScore: (member: Buffer) => number | undefined;
}

interface Request {
  readonly keys: readonly Buffer[];
  readonly weights: readonly number[];
  readonly aggregate: keyof typeof AGGREGATES;
  readonly withScores: boolean;
  /** The LIMIT of ZINTERCARD. 0 means no limit. */
  readonly limit: number;
}

/** `args` begins with the number of keys. */
function parse(
  args: readonly Buffer[],
  operation: Operation,
  purpose: Purpose,
  name: string,
): Request | ErrorReply {
  const count = parseInteger(args[0]!);
  if (count === undefined) return NOT_AN_INTEGER;
  if (count < 1)
    return ErrorReply.of('WRONG_ARGUMENTS', `at least 1 input key is needed for '${name}' command`);
  const end = clampToSafe(count) + 1;
  if (end > args.length) return SYNTAX_ERROR;
  const keys = args.slice(1, end);
  let weights = keys.map(() => 1);
  let aggregate: Request['aggregate'] = 'SUM';
  let withScores = false;
  let limit = 0;
  const mayWeigh = operation !== 'difference' && purpose !== 'count';
  for (let i = end; i < args.length; i++) {
    const [option, argument] = [args[i]!, args[i + 1]];
    if (mayWeigh && isKeyword(option, 'WEIGHTS') && args.length - i > keys.length) {
      const given = args.slice(i + 1, i + 1 + keys.length).map(parseScore);
      if (given.includes(undefined)) return NO_WEIGHT;
      weights = given as number[];
      i += keys.length;
    } else if (mayWeigh && isKeyword(option, 'AGGREGATE') && argument !== undefined) {
      const chosen = (['SUM', 'MIN', 'MAX'] as const).find((arg) => isKeyword(argument, arg));
      if (chosen === undefined) return SYNTAX_ERROR;
      aggregate = chosen;
      i++;
    } else if (purpose === 'members' && isKeyword(option, 'WITHSCORES')) withScores = true;
    else if (purpose === 'count' && isKeyword(option, 'LIMIT') && argument !== undefined) {
      const wanted = parseInteger(argument);
      if (wanted === undefined || wanted < 0) return NEGATIVE_LIMIT;
      limit = clampToSafe(wanted);
      i++;
    } else return SYNTAX_ERROR;
  }
  return { keys, weights, aggregate, withScores, limit };
}

/** Returns undefined if the key does not exist. */
function findSource(keyspace: KeySpace, key: Buffer): Source | undefined {
  const record = keyspace.find(key);
  if (record === undefined) return undefined;
  if (getStoredType(record.value) === 'set') {
    const set = MemberSet.find(keyspace, key)!;
    return {
      size: set.size,
      members: () => set.all().map((member) => ({ member, score: 1 })),
      getScore: (member) => (set.has(member) ? 1 : undefined),
    };
  }
  const set = SortedSet.find(keyspace, key);
  return set && { size: set.size, members: () => set.all(), getScore: (member) => set.getScore(member) };
}

/** Sorts by score, then by member. */
function inOrder(members: SortedSetMember[]): SortedSetMember[] {
  return members.sort((left, right) =>
    left.score === right.score ? left.member.compare(right.member) : left.score - right.score,
  );
}

function combine(keyspace: KeySpace, operation: Operation, request: Request): SortedSetMember[] {
  const { keys, weights, limit } = request;
  const aggregate = AGGREGATES[request.aggregate];
  const sources = keys.map((key, position) => ({
    source: findSource(keyspace, key),
    weigh: (score: number) => score * weights[position]! || 0,
  }));
  const found: SortedSetMember[] = [];
  if (operation === 'union') {
    const scores = new Map<string, SortedSetMember>();
    for (const { source, weigh } of sources)
      for (const { member, score } of source?.members() ?? []) {
        const name = member.toString('latin1');
        const current = scores.get(name);
        const weighed = weigh(score);
        scores.set(name, {
          member,
          score: current === undefined ? weighed : aggregate(current.score, weighed),
        });
      }
    return inOrder([...scores.values()]);
  }
  if (operation === 'difference') {
    const [first, ...others] = sources;
    for (const each of first?.source?.members() ?? [])
      if (others.every(({ source }) => source?.getScore(each.member) === undefined)) found.push(each);
    return inOrder(found);
  }
  if (sources.some(({ source }) => source === undefined)) return [];
  const bySize = sources.toSorted((left, right) => left.source!.size - right.source!.size);
  const [smallest, ...others] = bySize;
  for (const { member, score } of smallest!.source!.members()) {
    const scores = others.map(({ source }) => source!.getScore(member));
    if (scores.includes(undefined)) continue;
    const total = scores.reduce<number>(
      (sum, other, position) => aggregate(sum, others[position]!.weigh(other!)),
      smallest!.weigh(score),
    );
    if (found.push({ member, score: total }) === limit) break;
  }
  return inOrder(found);
}

type Details = Pick<CommandDefinition, 'name' | 'id' | 'since' | 'summary'>;

const COMPLEXITY = 'O(N log N) for N members of all sets';

function defineCombine(
  operation: Operation,
  purpose: 'members' | 'count',
  details: Details,
): CommandDefinition {
  const { name } = details;
  const weighed = operation === 'difference' ? '' : ' [WEIGHTS weight...] [AGGREGATE SUM|MIN|MAX]';
  return defineCommand({
    ...MOVING_KEYS,
    ...details,
    getKeyShape: countedKeys(1),
    arity: -3,
    flags: ['readonly'],
    category: 'sorted-set',
    syntax: purpose === 'count' ? 'numkeys key... [LIMIT limit]' : `numkeys key...${weighed} [WITHSCORES]`,
    complexity: COMPLEXITY,
    validate(args) {
      const request = parse(args, operation, purpose, name);
      return request instanceof ErrorReply ? request : undefined;
    },
    estimateElements(sizes, args) {
      const request = parse(args, operation, purpose, name);
      return request instanceof ErrorReply ? 0 : sizes.countCombined(operation, request.keys);
    },
    estimateBytes(sizes, args) {
      const request = parse(args, operation, purpose, name);
      return request instanceof ErrorReply ? 0 : sizes.measureCombined(operation, request.keys);
    },
    execute({ keyspace }, args) {
      const request = parse(args, operation, purpose, name);
      if (request instanceof ErrorReply) return request;
      const members = combine(keyspace, operation, request);
      return purpose === 'count' ? members.length : membersReply(members, request.withScores);
    },
  });
}

/** The destination key comes before the number of source keys. */
function storingKeys(args: readonly Buffer[]): KeyShape {
  const shape = countedKeys(2)(args);
  return shape.firstKey === 0 ? ONE_KEY : { ...shape, ownKey: 1 };
}

function defineCombineStore(operation: Operation, details: Details): CommandDefinition {
  const { name } = details;
  const weighed = operation === 'difference' ? '' : ' [WEIGHTS weight...] [AGGREGATE SUM|MIN|MAX]';
  return defineCommand({
    ...ONE_KEY,
    ...details,
    getKeyShape: storingKeys,
    arity: -4,
    flags: ['write', 'denyoom'],
    category: 'sorted-set',
    syntax: `destination numkeys key...${weighed}`,
    complexity: COMPLEXITY,
    keyAccess: ['write', 'read'],
    validate(args) {
      const request = parse(args.slice(1), operation, 'store', name);
      return request instanceof ErrorReply ? request : undefined;
    },
    estimateElements(sizes, args) {
      const request = parse(args.slice(1), operation, 'store', name);
      return request instanceof ErrorReply ? 0 : sizes.countCombined(operation, request.keys, args[0]);
    },
    estimateBytes(sizes, args) {
      const request = parse(args.slice(1), operation, 'store', name);
      return request instanceof ErrorReply
        ? 0
        : sizes.store(args[0], sizes.measureCombined(operation, request.keys));
    },
    execute({ keyspace }, args) {
      const request = parse(args.slice(1), operation, 'store', name);
      if (request instanceof ErrorReply) return request;
      return SortedSet.store(keyspace, args[0]!, combine(keyspace, operation, request), true);
    },
  });
}

export const zunion = defineCombine('union', 'members', {
  name: 'zunion',
  id: 345,
  since: '6.2.0',
  summary: 'Returns the members of several sorted sets.',
});
export const zunionstore = defineCombineStore('union', {
  name: 'zunionstore',
  id: 346,
  since: '2.0.0',
  summary: 'Stores the members of several sorted sets.',
});
export const zinter = defineCombine('intersection', 'members', {
  name: 'zinter',
  id: 347,
  since: '6.2.0',
  summary: 'Returns the members that several sorted sets have in common.',
});
export const zinterstore = defineCombineStore('intersection', {
  name: 'zinterstore',
  id: 348,
  since: '2.0.0',
  summary: 'Stores the members that several sorted sets have in common.',
});
export const zdiff = defineCombine('difference', 'members', {
  name: 'zdiff',
  id: 349,
  since: '6.2.0',
  summary: 'Returns the members of a sorted set that others do not have.',
});
export const zdiffstore = defineCombineStore('difference', {
  name: 'zdiffstore',
  id: 350,
  since: '6.2.0',
  summary: 'Stores the members of a sorted set that others do not have.',
});
export const zintercard = defineCombine('intersection', 'count', {
  name: 'zintercard',
  id: 351,
  since: '7.0.0',
  summary: 'Returns how many members several sorted sets have in common.',
});
