/** HKEYS key */
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hkeys = defineCommand({
  ...ONE_KEY,
  name: 'hkeys',
  id: 209,
  arity: 2,
  flags: ['readonly'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Returns all fields of a hash.',
  syntax: 'key',
  complexity: 'O(N) for N fields',
  estimateElements: (sizes, args) => sizes.count(args[0]!),
  execute: ({ keyspace }, args) => Hash.find(keyspace, args[0]!)?.names() ?? [],
});
