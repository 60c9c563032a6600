/** LLEN key */
import { List } from '../../types/list.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const llen = defineCommand({
  ...ONE_KEY,
  name: 'llen',
  id: 286,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'list',
  since: '1.0.0',
  summary: 'Returns the length of a list.',
  keyAccess: ['none'],
  syntax: 'key',
  complexity: 'O(1)',
  execute: ({ keyspace }, args) => List.find(keyspace, args[0]!)?.length ?? 0,
});
