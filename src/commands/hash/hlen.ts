/** HLEN key */
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hlen = defineCommand({
  ...ONE_KEY,
  name: 'hlen',
  id: 206,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Returns the number of fields.',
  keyAccess: ['none'],
  syntax: 'key',
  complexity: 'O(1)',
  execute: ({ keyspace }, args) => Hash.find(keyspace, args[0]!)?.size ?? 0,
});
