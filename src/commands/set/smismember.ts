/** SMISMEMBER key member [member ...] */
import { MemberSet } from '../../types/member-set.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const smismember = defineCommand({
  ...ONE_KEY,
  name: 'smismember',
  id: 244,
  arity: -3,
  flags: ['readonly', 'fast'],
  category: 'set',
  since: '6.2.0',
  summary: 'Tells which of several members a set has.',
  syntax: 'key member...',
  complexity: 'O(N) for N members',
  execute({ keyspace }, args) {
    const set = MemberSet.find(keyspace, args[0]!);
    return args.slice(1).map((member) => (set?.has(member) === true ? 1 : 0));
  },
});
