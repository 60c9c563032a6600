/** INCR key */
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { increment } from './increment.js';

export const incr = defineCommand({
  ...ONE_KEY,
  name: 'incr',
  id: 4,
  arity: 2,
  flags: ['write', 'denyoom', 'fast'],
  category: 'string',
  since: '1.0.0',
  summary: 'Adds one to an integer value.',
  syntax: 'key',
  complexity: 'O(1)',
  keyAccess: ['both'],
  inEventualBuckets: 'read-modify-write',
  execute(context, args) {
    return increment(context, args[0]!, 1);
  },
});
