/** HLEN key */
import { Hash } from '../../collections/hash.js';
import type { CommandDefinition } from '../../command.js';
import { ONE_KEY, READS_COLLECTION } from '../../shapes.js';

export const hlen: CommandDefinition = {
  ...ONE_KEY,
  ...READS_COLLECTION,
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
};
