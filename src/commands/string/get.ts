/** GET key */
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const get = defineCommand({
  ...ONE_KEY,
  name: 'get',
  id: 1,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'string',
  since: '1.0.0',
  summary: 'Returns the value of a key.',
  syntax: 'key',
  complexity: 'O(1)',
  inEventualBuckets: 'read',
  execute(context, args) {
    const record = context.keyspace.get(args[0]!);
    return record === undefined ? null : record.value;
  },
});
