/** SINTER key [key ...] */

import { SetReply } from '../../keyspace/reply.js';
import { intersectSets } from '../../types/set-algebra.js';
import { orderSetMembers } from '../compact-order.js';
import { defineCommand } from '../definition.js';
import { ALL_KEYS } from '../shapes.js';

export const sinter = defineCommand({
  ...ALL_KEYS,
  name: 'sinter',
  id: 249,
  arity: -2,
  flags: ['readonly'],
  category: 'set',
  since: '1.0.0',
  summary: 'Returns the members that several sets have in common.',
  syntax: 'key...',
  complexity: 'O(N*M) for N members of the smallest of M sets',
  estimateElements: (sizes, args) => sizes.countCombined('intersection', args),
  estimateBytes: (sizes, args) => sizes.measureCombined('intersection', args),
  execute: (context, args) =>
    new SetReply(orderSetMembers(context, [...intersectSets(context.keyspace, args)])),
});
