/** HKEYS key */
import { ReplyBuilder } from '../../keyspace/reply-builder.js';
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hkeys = defineCommand({
  ...ONE_KEY,
  name: 'hkeys',
  id: 209,
  arity: 2,
  flags: ['readonly'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Returns all fields of a hash.',
  syntax: 'key',
  complexity: 'O(N) for N fields',
  estimateElements: (sizes, args) => sizes.count(args[0]!),
  execute(context, args) {
    const reply = new ReplyBuilder(context);
    Hash.find(context.keyspace, args[0]!)?.forEachName((field) => reply.add(field));
    return reply.finish();
  },
});
