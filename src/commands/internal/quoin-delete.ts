/** quoin.delete key condition -> 1 or 0, or CONDITION_FAILED */

import { ErrorReply } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { ANY_VERSION, CONDITION_FAILED, isConditionMet, parseCondition } from './condition.js';

export function encodeDeleteArguments(key: Buffer, condition: Buffer = ANY_VERSION): Buffer[] {
  return [key, condition];
}

export const quoinDelete = defineCommand({
  ...ONE_KEY,
  name: 'quoin.delete',
  id: 102,
  arity: 3,
  flags: ['write', 'fast'],
  category: 'generic',
  summary: 'Removes a key on a condition.',
  inEventualBuckets: 'write',
  countsRemovals: true,
  validate(args) {
    const condition = parseCondition(args[1]!);
    return condition instanceof ErrorReply ? condition : undefined;
  },
  execute(context, args) {
    const { keyspace } = context;
    const condition = parseCondition(args[1]!);
    if (condition instanceof ErrorReply) return condition;
    if (condition !== 'any' && !isConditionMet(condition, keyspace.find(args[0]!)?.version))
      return CONDITION_FAILED;
    return keyspace.remove(args[0]!) ? 1 : 0;
  },
});
