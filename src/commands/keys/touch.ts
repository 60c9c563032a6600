/** TOUCH key [key ...]: like EXISTS, but counts as a use of the keys (relevant in buckets with memory or idle limits). */
import { defineCommand } from '../definition.js';
import { exists } from './exists.js';

export const touch = defineCommand({
  ...exists,
  name: 'touch',
  id: 41,
  arity: -2,
  flags: ['readonly', 'fast'],
  category: 'generic',
  since: '3.2.1',
  summary: 'Counts how many of the named keys exist, as if they had been used.',
  syntax: 'key...',
  complexity: 'O(N) for N keys',
  keyAccess: ['none'],
  inEventualBuckets: 'read',
  peeks: false,
});
