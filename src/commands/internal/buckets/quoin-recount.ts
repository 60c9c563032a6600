/** QUOIN.RECOUNT key -> 1 if the collection was corrected, else 0 (`types/collections/recount.ts`). The scrubber sends it too. */
import { estimateRecount, recount } from '../../../types/collections/recount.js';
import { defineCommand } from '../../definition.js';
import { ONE_KEY } from '../../shapes.js';

export const quoinRecount = defineCommand({
  ...ONE_KEY,
  inEventualBuckets: 'collection',
  name: 'quoin.recount',
  id: 140,
  level: 2,
  arity: 2,
  flags: ['write'],
  category: 'generic',
  rightsCategories: ['dangerous'],
  since: '0.4.0',
  peeks: true,
  summary: 'Makes the count of a collection agree with its elements.',
  syntax: 'key',
  complexity: 'O(log N); O(N) for the N members of a sorted set, or pending entries of a stream',
  estimateElements: (sizes, args) => estimateRecount(sizes, args[0]!),
  execute: ({ keyspace }, args) => (recount(keyspace, args[0]!) ? 1 : 0),
});
