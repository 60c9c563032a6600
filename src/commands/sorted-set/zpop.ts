/** ZPOPMIN key [count], ZPOPMAX key [count], ZMPOP numkeys key [key ...] MIN|MAX [COUNT count] */

import { FIRST_LEVEL } from '../../base/levels.js';
import { clampToSafe, isKeyword, parseInteger, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { DoubleReply, ErrorReply, NULL_ARRAY } from '../../keyspace/reply.js';
import { SortedSet, type SortedSetMember } from '../../types/sorted-set.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { noteEvents } from '../noted-events.js';
import { countedKeys, MOVING_KEYS, ONE_KEY } from '../shapes.js';
import { membersReply } from './zrange.js';

const OUT_OF_RANGE = ErrorReply.of('WRONG_ARGUMENTS', 'value is out of range, must be positive');
const NO_KEYS = ErrorReply.of('WRONG_ARGUMENTS', 'numkeys should be greater than 0');
const NO_COUNT = ErrorReply.of('WRONG_ARGUMENTS', 'count should be greater than 0');

function pop(set: SortedSet, isReverse: boolean, count: number, level = FIRST_LEVEL): SortedSetMember[] {
  const members = set.members({ first: 0, end: set.size }, isReverse, count);
  const first = isReverse ? set.size - members.length : 0;
  set.removeSpan({ first, end: first + members.length }, level, members);
  if (members.length > 0) set.save();
  return members;
}

function check(args: readonly Buffer[]): ErrorReply | undefined {
  if (args.length > 2) return SYNTAX_ERROR;
  const count = args[1] === undefined ? 0 : parseInteger(args[1]);
  return count === undefined || count < 0 ? OUT_OF_RANGE : undefined;
}

function definePop(
  isReverse: boolean,
  details: Pick<CommandDefinition, 'name' | 'id' | 'summary'>,
): CommandDefinition {
  return defineCommand({
    ...ONE_KEY,
    ...details,
    arity: -2,
    flags: ['write', 'fast'],
    category: 'sorted-set',
    since: '5.0.0',
    keyAccess: ['both'],
    syntax: 'key [count]',
    complexity: 'O(M log N) for M removed members of a set of N',
    validate: check,
    estimateElements: (sizes, args) => sizes.countRequested(args[0]!, args[1]),
    estimateBytes: (sizes, args, count) =>
      sizes.measureMemberPop(args[0]!, count, isReverse ? 'right' : 'left'),
    execute({ keyspace, level }, args) {
      const error = check(args);
      if (error !== undefined) return error;
      const set = SortedSet.find(keyspace, args[0]!);
      const count = args[1] === undefined ? undefined : clampToSafe(parseInteger(args[1])!);
      const members = set === undefined ? [] : pop(set, isReverse, count ?? 1, level);
      if (count !== undefined) return membersReply(members, true);
      return members.flatMap(({ member, score }) => [member, new DoubleReply(score)]);
    },
  });
}

export const zpopmin = definePop(false, {
  name: 'zpopmin',
  id: 340,
  summary: 'Removes the members with the lowest scores, and returns them.',
});

export const zpopmax = definePop(true, {
  name: 'zpopmax',
  id: 341,
  summary: 'Removes the members with the highest scores, and returns them.',
});

interface Wanted {
  readonly keys: readonly Buffer[];
  readonly isReverse: boolean;
  readonly count: number;
}

function parse(args: readonly Buffer[]): Wanted | ErrorReply {
  const keyCount = parseInteger(args[0]!);
  if (keyCount === undefined || keyCount < 1) return NO_KEYS;
  const endAt = clampToSafe(keyCount) + 1;
  const end = args[endAt];
  if (end === undefined || !(isKeyword(end, 'MIN') || isKeyword(end, 'MAX'))) return SYNTAX_ERROR;
  const wanted = { keys: args.slice(1, endAt), isReverse: isKeyword(end, 'MAX') };
  const [option, argument, ...others] = args.slice(endAt + 1);
  if (option === undefined) return { ...wanted, count: 1 };
  if (argument === undefined || !isKeyword(option, 'COUNT')) return SYNTAX_ERROR;
  const count = parseInteger(argument);
  if (count === undefined || count < 1) return NO_COUNT;
  return others.length > 0 ? SYNTAX_ERROR : { ...wanted, count: clampToSafe(count) };
}

export const zmpop = defineCommand({
  ...MOVING_KEYS,
  getKeyShape: countedKeys(1),
  name: 'zmpop',
  id: 342,
  arity: -4,
  flags: ['write'],
  category: 'sorted-set',
  since: '7.0.0',
  summary: 'Removes members of the first sorted set that has any, and returns them with its key.',
  keyAccess: ['both'],
  syntax: 'numkeys key... (MIN|MAX) [COUNT count]',
  complexity: 'O(K+M log N) for K keys and M removed members of a set of N',
  validate(args) {
    const wanted = parse(args);
    return wanted instanceof ErrorReply ? wanted : undefined;
  },
  estimateElements(sizes, args) {
    const wanted = parse(args);
    if (wanted instanceof ErrorReply) return 0;
    return wanted.keys.reduce((most, key) => Math.max(most, sizes.count(key, wanted.count)), 0);
  },
  estimateBytes(sizes, args, count) {
    const wanted = parse(args);
    if (wanted instanceof ErrorReply) return 0;
    const key = sizes.findFirst(wanted.keys);
    return sizes.measureMemberPop(key, count, wanted.isReverse ? 'right' : 'left');
  },
  execute(context, args) {
    const { keyspace, level } = context;
    const wanted = parse(args);
    if (wanted instanceof ErrorReply) return wanted;
    for (const key of wanted.keys) {
      const set = SortedSet.find(keyspace, key);
      if (set === undefined) continue;
      if (wanted.isReverse) noteEvents(context, 'zpopmax');
      const members = pop(set, wanted.isReverse, wanted.count, level);
      return [key, members.map(({ member, score }) => [member, new DoubleReply(score)])];
    }
    return NULL_ARRAY;
  },
});
