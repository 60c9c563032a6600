/** HSTRLEN key field */
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hstrlen = defineCommand({
  ...ONE_KEY,
  name: 'hstrlen',
  id: 207,
  arity: 3,
  flags: ['readonly', 'fast'],
  category: 'hash',
  since: '3.2.0',
  summary: 'Returns the length of the value of a field.',
  keyAccess: ['none'],
  syntax: 'key field',
  complexity: 'O(1)',
  execute: ({ keyspace }, args) => Hash.find(keyspace, args[0]!)?.get(args[1]!)?.value.length ?? 0,
});
