/** SRANDMEMBER key [count]; a negative count may return a member several times */
import { SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { MemberSet } from '../../types/member-set.js';
import { parsePickCount, pickMembers, SeededRandom } from '../../types/picks.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

function check(args: readonly Buffer[]): ErrorReply | undefined {
  if (args.length === 1) return undefined;
  if (args.length > 2) return SYNTAX_ERROR;
  const count = parsePickCount(args[1]!);
  return count instanceof ErrorReply ? count : undefined;
}

export const srandmember = defineCommand({
  ...ONE_KEY,
  name: 'srandmember',
  id: 247,
  arity: -2,
  flags: ['readonly'],
  category: 'set',
  since: '1.0.0',
  summary: 'Returns members that are chosen at random.',
  syntax: 'key [count]',
  complexity: 'O(N) for N members that are returned',
  validate: check,
  estimateElements: (sizes, args) => sizes.countPicks(args[0]!, args[1]),
  estimateBytes: (sizes, args, count) => sizes.measurePicks(args[0]!, count),
  execute({ keyspace, seed = 0 }, args) {
    const count = args[1] === undefined ? undefined : parsePickCount(args[1]);
    if (count instanceof ErrorReply) return count;
    const set = MemberSet.find(keyspace, args[0]!);
    const picked =
      set === undefined ? [] : pickMembers(set.members, set.size, count ?? 1, new SeededRandom(seed));
    return count === undefined ? (picked[0] ?? null) : picked;
  },
});
