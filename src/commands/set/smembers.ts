/** SMEMBERS key */

import { ReplyBuilder } from '../../keyspace/reply-builder.js';
import { MemberSet } from '../../types/member-set.js';
import { forEachInSetOrder } from '../compact-order.js';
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
  execute(context, args) {
    const set = MemberSet.find(context.keyspace, args[0]!);
    const reply = new ReplyBuilder(context, 'set');
    if (set !== undefined) forEachInSetOrder(context, set, (member) => reply.add(member));
    return reply.finish();
  },
});
