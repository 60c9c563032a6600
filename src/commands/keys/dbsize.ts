/** DBSIZE: number of keys in the bucket, including expired ones that were not removed yet. */
import { defineCommand } from '../definition.js';
import { EVERY_GROUP, mergeSum } from '../shapes.js';

export const dbsize = defineCommand({
  ...EVERY_GROUP,
  name: 'dbsize',
  id: 42,
  arity: 1,
  flags: ['readonly', 'fast'],
  category: 'server',
  since: '1.0.0',
  rightsCategories: ['keyspace'],
  summary: 'Counts the keys of the bucket.',
  syntax: '',
  complexity: 'O(1)',
  inEventualBuckets: 'scan',
  merge: mergeSum,
  execute(context) {
    return context.keyspace.keyCount();
  },
});
