/** HGETALL key */

import { ReplyBuilder } from '../../keyspace/reply-builder.js';
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hgetall = defineCommand({
  ...ONE_KEY,
  name: 'hgetall',
  id: 211,
  arity: 2,
  flags: ['readonly'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Returns all fields of a hash with their values.',
  syntax: 'key',
  complexity: 'O(N) for N fields',
  estimateElements: (sizes, args) => sizes.count(args[0]!),
  execute(context, args) {
    const reply = new ReplyBuilder(context, 'map');
    Hash.find(context.keyspace, args[0]!)?.forEachField((field, value) => reply.add([field, value]));
    return reply.finish();
  },
});
