/** SUNION key [key ...] */

import { SetReply } from '../../keyspace/reply.js';
import { uniteSets } from '../../types/set-algebra.js';
import { orderSetMembers } from '../compact-order.js';
import { defineCommand } from '../definition.js';
import { ALL_KEYS } from '../shapes.js';

export const sunion = defineCommand({
  ...ALL_KEYS,
  name: 'sunion',
  id: 251,
  arity: -2,
  flags: ['readonly'],
  category: 'set',
  since: '1.0.0',
  summary: 'Returns the members that any of several sets has.',
  syntax: 'key...',
  complexity: 'O(N) for N members in all sets',
  estimateElements: (sizes, args) => sizes.countCombined('union', args),
  estimateBytes: (sizes, args) => sizes.measureCombined('union', args),
  execute: (context, args) => new SetReply(orderSetMembers(context, [...uniteSets(context.keyspace, args)])),
});
