/** SMEMBERS key */

import { SetReply } from '../../keyspace/reply.js';
import { MemberSet } from '../../types/member-set.js';
import { orderSetMembers } from '../compact-order.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const smembers = defineCommand({
  ...ONE_KEY,
  name: 'smembers',
  id: 242,
  arity: 2,
  flags: ['readonly'],
  category: 'set',
  since: '1.0.0',
  summary: 'Returns all members of a set.',
  syntax: 'key',
  complexity: 'O(N) for N members',
  estimateElements: (sizes, args) => sizes.count(args[0]!),
  execute: (context, args) =>
    new SetReply(orderSetMembers(context, MemberSet.find(context.keyspace, args[0]!)?.all() ?? [])),
});
