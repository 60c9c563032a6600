/** SMEMBERS key */

import { SetReply } from '../../keyspace/reply.js';
import { ReplyBuilder } from '../../keyspace/reply-builder.js';
import { MemberSet } from '../../types/member-set.js';
import { MAX_ORDERED_INTEGERS, orderSetMembers } from '../compact-order.js';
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
    if (set === undefined || set.size <= MAX_ORDERED_INTEGERS)
      return new SetReply(orderSetMembers(context, set?.all() ?? []));
    return new ReplyBuilder(context, 'set').build(set.iterate(), (member) => member);
  },
});
