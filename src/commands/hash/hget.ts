/** HGET key field */
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hget = defineCommand({
  ...ONE_KEY,
  name: 'hget',
  id: 203,
  arity: 3,
  flags: ['readonly', 'fast'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Returns the value of a field.',
  syntax: 'key field',
  complexity: 'O(1)',
  execute: ({ keyspace }, args) => Hash.find(keyspace, args[0]!)?.get(args[1]!)?.value ?? null,
});
