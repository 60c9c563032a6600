/** SPOP key [count] */
import { FIRST_LEVEL } from '../../base/levels.js';
import { parseInteger, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply, SetReply } from '../../keyspace/reply.js';
import { MemberSet } from '../../types/member-set.js';
import { SeededRandom } from '../../types/picks.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

const OUT_OF_RANGE = ErrorReply.of('WRONG_ARGUMENTS', 'value is out of range, must be positive');

function check(args: readonly Buffer[]): ErrorReply | undefined {
  if (args.length === 1) return undefined;
  if (args.length > 2) return SYNTAX_ERROR;
  const count = parseInteger(args[1]!);
  return count === undefined || count < 0 ? OUT_OF_RANGE : undefined;
}

export const spop = defineCommand({
  ...ONE_KEY,
  name: 'spop',
  id: 246,
  arity: -2,
  flags: ['write', 'fast'],
  category: 'set',
  since: '1.0.0',
  summary: 'Removes members that are chosen at random, and returns them.',
  keyAccess: ['both'],
  syntax: 'key [count]',
  complexity: 'O(N) for N members',
  validate: check,
  estimateElements: (sizes, args) => sizes.countRequested(args[0]!, args[1]),
  // Members are in the order of their hashes, so the first ones are as large as random ones.
  estimateBytes: (sizes, args, count) => sizes.measureMemberPop(args[0]!, count, 'left'),
  execute({ keyspace, seed = 0, level = FIRST_LEVEL }, args) {
    const error = check(args);
    if (error !== undefined) return error;
    const count = args[1] === undefined ? undefined : Number(parseInteger(args[1]));
    const set = MemberSet.find(keyspace, args[0]!);
    const picked = set?.pop(count ?? 1, new SeededRandom(seed), level) ?? [];
    if (picked.length > 0) set?.save();
    return count === undefined ? (picked[0] ?? null) : new SetReply(picked);
  },
});
