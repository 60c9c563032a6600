/** EXISTS key [key ...] */
import { defineCommand } from '../definition.js';
import { ALL_KEYS, mergeSum } from '../shapes.js';

export const exists = defineCommand({
  ...ALL_KEYS,
  name: 'exists',
  id: 24,
  arity: -2,
  flags: ['readonly', 'fast'],
  category: 'generic',
  since: '1.0.0',
  summary: 'Counts how many of the named keys exist.',
  syntax: 'key...',
  complexity: 'O(N) for N keys',
  keyAccess: ['none'],
  inEventualBuckets: 'read',
  peeks: true,
  split: { merge: mergeSum },
  execute(context, args) {
    let count = 0;
    for (const key of args) if (context.keyspace.find(key) !== undefined) count++;
    return count;
  },
});
