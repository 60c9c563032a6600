/** LLEN key */
import { List } from '../../collections/list.js';
import type { CommandDefinition } from '../../command.js';
import { ONE_KEY, READS_COLLECTION } from '../../shapes.js';

export const llen: CommandDefinition = {
  ...ONE_KEY,
  ...READS_COLLECTION,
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
};
