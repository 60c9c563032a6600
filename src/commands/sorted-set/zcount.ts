/** ZCOUNT and ZLEXCOUNT, and the commands that remove a range: ZREMRANGEBYRANK, ZREMRANGEBYSCORE, ZREMRANGEBYLEX */
import { FIRST_LEVEL } from '../../base/levels.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { SortedSet } from '../../types/sorted-set.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { estimateSpan, parseSpan, type RangeKind } from './spans.js';

type Details = Pick<CommandDefinition, 'name' | 'id' | 'since' | 'summary'>;

function createValidator(kind: RangeKind): (args: readonly Buffer[]) => ErrorReply | undefined {
  return (args) => {
    const span = parseSpan(kind, args[1]!, args[2]!);
    return span instanceof ErrorReply ? span : undefined;
  };
}

function defineCount(kind: RangeKind, details: Details): CommandDefinition {
  return defineCommand({
    ...ONE_KEY,
    ...details,
    arity: 4,
    flags: ['readonly', 'fast'],
    category: 'sorted-set',
    syntax: 'key min max',
    complexity: 'O(log N) for N members',
    validate: createValidator(kind),
    execute({ keyspace }, args) {
      const findSpan = parseSpan(kind, args[1]!, args[2]!);
      if (findSpan instanceof ErrorReply) return findSpan;
      const set = SortedSet.find(keyspace, args[0]!);
      const { first, end } = set === undefined ? { first: 0, end: 0 } : findSpan(set);
      return Math.max(0, end - first);
    },
  });
}

export const zcount = defineCount('score', {
  name: 'zcount',
  id: 328,
  since: '2.0.0',
  summary: 'Returns how many members have a score in a range.',
});

export const zlexcount = defineCount('member', {
  name: 'zlexcount',
  id: 329,
  since: '2.8.9',
  summary: 'Returns how many members of equal score are in a range.',
});

function defineRemoveRange(kind: RangeKind, details: Details): CommandDefinition {
  return defineCommand({
    ...ONE_KEY,
    ...details,
    arity: 4,
    flags: ['write'],
    category: 'sorted-set',
    syntax: kind === 'rank' ? 'key start stop' : 'key min max',
    complexity: 'O(M log N) for a set of N, and M members that are removed or that stay, whichever are fewer',
    validate: createValidator(kind),
    estimateElements(sizes, args) {
      if (kind === 'rank') return sizes.countTrim(args[0]!, sizes.countRanks(args[0]!, args[1]!, args[2]!));
      const findSpan = parseSpan(kind, args[1]!, args[2]!);
      return findSpan instanceof ErrorReply
        ? 0
        : sizes.countTrim(args[0]!, estimateSpan(sizes, args[0]!, findSpan));
    },
    estimateBytes(sizes, args, count) {
      const findSpan = parseSpan(kind, args[1]!, args[2]!);
      return findSpan instanceof ErrorReply ? 0 : sizes.measureRemoval(args[0]!, count, findSpan);
    },
    execute({ keyspace, level = FIRST_LEVEL }, args) {
      const findSpan = parseSpan(kind, args[1]!, args[2]!);
      if (findSpan instanceof ErrorReply) return findSpan;
      const set = SortedSet.find(keyspace, args[0]!);
      const removedCount = set?.removeSpan(findSpan(set), level) ?? 0;
      if (removedCount > 0) set?.save();
      return removedCount;
    },
  });
}

export const zremrangebyrank = defineRemoveRange('rank', {
  name: 'zremrangebyrank',
  id: 337,
  since: '2.0.0',
  summary: 'Removes the members from one rank to another.',
});

export const zremrangebyscore = defineRemoveRange('score', {
  name: 'zremrangebyscore',
  id: 338,
  since: '1.2.0',
  summary: 'Removes the members with a score in a range.',
});

export const zremrangebylex = defineRemoveRange('member', {
  name: 'zremrangebylex',
  id: 339,
  since: '2.8.9',
  summary: 'Removes members of equal score in a range.',
});
