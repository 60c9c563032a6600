/** SDIFF key [key ...] */

import { SetReply } from '../../keyspace/reply.js';
import { subtractSets } from '../../types/set-algebra.js';
import { orderSetMembers } from '../compact-order.js';
import { defineCommand } from '../definition.js';
import { ALL_KEYS } from '../shapes.js';

export const sdiff = defineCommand({
  ...ALL_KEYS,
  name: 'sdiff',
  id: 253,
  arity: -2,
  flags: ['readonly'],
  category: 'set',
  since: '1.0.0',
  summary: 'Returns the members of the first set that no other set has.',
  syntax: 'key...',
  complexity: 'O(N) for N members in all sets',
  estimateElements: (sizes, args) => sizes.countCombined('difference', args),
  estimateBytes: (sizes, args) => sizes.measureCombined('difference', args),
  execute: (context, args) =>
    new SetReply(orderSetMembers(context, [...subtractSets(context.keyspace, args)])),
});
