/** SCARD key */
import { MemberSet } from '../../types/member-set.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const scard = defineCommand({
  ...ONE_KEY,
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
});
