/** SISMEMBER key member */
import { MemberSet } from '../../types/member-set.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const sismember = defineCommand({
  ...ONE_KEY,
  name: 'sismember',
  id: 243,
  arity: 3,
  flags: ['readonly', 'fast'],
  category: 'set',
  since: '1.0.0',
  summary: 'Tells whether a set has a member.',
  keyAccess: ['none'],
  syntax: 'key member',
  complexity: 'O(1)',
  execute: ({ keyspace }, args) => (MemberSet.find(keyspace, args[0]!)?.has(args[1]!) === true ? 1 : 0),
});
