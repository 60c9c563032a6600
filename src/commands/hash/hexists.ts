/** HEXISTS key field */
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hexists = defineCommand({
  ...ONE_KEY,
  name: 'hexists',
  id: 208,
  arity: 3,
  flags: ['readonly', 'fast'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Tells whether a hash has a field.',
  keyAccess: ['none'],
  syntax: 'key field',
  complexity: 'O(1)',
  execute: ({ keyspace }, args) => (Hash.find(keyspace, args[0]!)?.has(args[1]!) === true ? 1 : 0),
});
