/** Commands that look up single members of a sorted set, or remove them. */

import { ranksWithScore } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import { isKeyword, SYNTAX_ERROR, wrongArgumentCount } from '../../keyspace/arguments.js';
import { DoubleReply, NULL_ARRAY, type Reply } from '../../keyspace/reply.js';
import { SortedSet } from '../../types/sorted-set.js';
import { type CommandDefinition, defineCommand, type ExecutionContext } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

const READS: Pick<CommandDefinition, 'flags' | 'category'> = {
  flags: ['readonly', 'fast'],
  category: 'sorted-set',
};

function scoreReply(set: SortedSet | undefined, member: Buffer): Reply {
  const score = set?.getScore(member);
  return score === undefined ? null : new DoubleReply(score);
}

export const zrem = defineCommand({
  ...ONE_KEY,
  name: 'zrem',
  id: 322,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'sorted-set',
  since: '1.2.0',
  summary: 'Removes members, and returns how many there were.',
  syntax: 'key member...',
  complexity: 'O(M log N) for M members of a set of N',
  execute({ keyspace }, args) {
    const set = SortedSet.find(keyspace, args[0]!);
    let removed = 0;
    for (const member of args.slice(1)) if (set?.remove(member) === true) removed++;
    if (removed > 0) set?.save();
    return removed;
  },
});

export const zcard = defineCommand({
  ...ONE_KEY,
  ...READS,
  name: 'zcard',
  id: 323,
  arity: 2,
  since: '1.2.0',
  summary: 'Returns the number of members.',
  keyAccess: ['none'],
  syntax: 'key',
  complexity: 'O(1)',
  execute: ({ keyspace }, args) => SortedSet.find(keyspace, args[0]!)?.size ?? 0,
});

export const zscore = defineCommand({
  ...ONE_KEY,
  ...READS,
  name: 'zscore',
  id: 324,
  arity: 3,
  since: '1.2.0',
  summary: 'Returns the score of a member.',
  syntax: 'key member',
  complexity: 'O(1)',
  execute: ({ keyspace }, args) => scoreReply(SortedSet.find(keyspace, args[0]!), args[1]!),
});

export const zmscore = defineCommand({
  ...ONE_KEY,
  ...READS,
  name: 'zmscore',
  id: 325,
  arity: -3,
  since: '6.2.0',
  summary: 'Returns the scores of several members.',
  syntax: 'key member...',
  complexity: 'O(N) for N members',
  execute({ keyspace }, args) {
    const set = SortedSet.find(keyspace, args[0]!);
    return args.slice(1).map((member) => scoreReply(set, member));
  },
});

function findRank(context: ExecutionContext, args: readonly Buffer[], command: CommandDefinition): Reply {
  if (args.length > (ranksWithScore(getLevel(context)) ? 3 : 2)) return wrongArgumentCount(command.name);
  const [key, member, option] = args as readonly [Buffer, Buffer, Buffer?];
  if (option !== undefined && !isKeyword(option, 'WITHSCORE')) return SYNTAX_ERROR;
  const set = SortedSet.find(context.keyspace, key);
  const ascending = set?.findRank(member);
  if (set === undefined || ascending === undefined) return option === undefined ? null : NULL_ARRAY;
  const rank = command === zrank ? ascending : set.size - 1 - ascending;
  return option === undefined ? rank : [rank, scoreReply(set, member)];
}

export const zrank = defineCommand({
  ...ONE_KEY,
  ...READS,
  name: 'zrank',
  id: 326,
  arity: -3,
  firstLevelArity: 3,
  since: '2.0.0',
  summary: 'Returns how many members come before this one.',
  syntax: 'key member [WITHSCORE]',
  complexity: 'O(log N) for N members',
  execute: (context, args) => findRank(context, args, zrank),
});

export const zrevrank = defineCommand({
  ...ONE_KEY,
  ...READS,
  name: 'zrevrank',
  id: 327,
  arity: -3,
  firstLevelArity: 3,
  since: '2.0.0',
  summary: 'Returns how many members come after this one.',
  syntax: 'key member [WITHSCORE]',
  complexity: 'O(log N) for N members',
  execute: (context, args) => findRank(context, args, zrevrank),
});
