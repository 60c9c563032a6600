/** DEL key [key ...] */
import { defineCommand } from '../definition.js';
import { ALL_KEYS, mergeSum } from '../shapes.js';

export const del = defineCommand({
  ...ALL_KEYS,
  name: 'del',
  id: 3,
  arity: -2,
  flags: ['write'],
  category: 'generic',
  since: '1.0.0',
  summary: 'Removes keys and returns how many there were.',
  syntax: 'key...',
  complexity: 'O(N) for N keys',
  inEventualBuckets: 'write',
  countsRemovals: true,
  split: { merge: mergeSum },
  execute(context, args) {
    let removed = 0;
    for (const key of args) if (context.keyspace.remove(key)) removed++;
    return removed;
  },
});
