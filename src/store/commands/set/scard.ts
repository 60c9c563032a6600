/** SCARD key */
import { MemberSet } from '../../collections/member-set.js';
import type { CommandDefinition } from '../../command.js';
import { ONE_KEY, READS_COLLECTION } from '../../shapes.js';

export const scard: CommandDefinition = {
  ...ONE_KEY,
  ...READS_COLLECTION,
  name: 'scard',
  id: 245,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'set',
  since: '1.0.0',
  summary: 'Returns the number of members.',
  keyAccess: ['none'],
  syntax: 'key',
  complexity: 'O(1)',
  execute: ({ keyspace }, args) => MemberSet.find(keyspace, args[0]!)?.size ?? 0,
};
