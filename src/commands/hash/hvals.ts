/** HVALS key */
import { ReplyBuilder } from '../../keyspace/reply-builder.js';
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hvals = defineCommand({
  ...ONE_KEY,
  name: 'hvals',
  id: 210,
  arity: 2,
  flags: ['readonly'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Returns all values of a hash.',
  syntax: 'key',
  complexity: 'O(N) for N fields',
  estimateElements: (sizes, args) => sizes.count(args[0]!),
  execute(context, args) {
    const reply = new ReplyBuilder(context);
    Hash.find(context.keyspace, args[0]!)?.forEachField((_field, value) => reply.add(value));
    return reply.finish();
  },
});
