/** DECR key */
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { increment } from './increment.js';

export const decr = defineCommand({
  ...ONE_KEY,
  name: 'decr',
  id: 19,
  arity: 2,
  flags: ['write', 'denyoom', 'fast'],
  category: 'string',
  since: '1.0.0',
  summary: 'Subtracts one from an integer value.',
  syntax: 'key',
  complexity: 'O(1)',
  keyAccess: ['both'],
  inEventualBuckets: 'read-modify-write',
  execute(context, args) {
    return increment(context, args[0]!, -1);
  },
});
