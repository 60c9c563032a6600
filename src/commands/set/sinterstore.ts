/** SINTERSTORE destination key [key ...] -> how many members are stored */
import { MemberSet } from '../../types/member-set.js';
import { intersectSets } from '../../types/set-algebra.js';
import { defineCommand } from '../definition.js';
import { ALL_KEYS } from '../shapes.js';

export const sinterstore = defineCommand({
  ...ALL_KEYS,
  name: 'sinterstore',
  id: 250,
  arity: -3,
  flags: ['write', 'denyoom'],
  category: 'set',
  since: '1.0.0',
  summary: 'Stores the members that several sets have in common.',
  syntax: 'destination key...',
  complexity: 'O(N*M) for N members of the smallest of M sets',
  keyAccess: ['write', 'read'],
  estimateElements: (sizes, args) => sizes.countCombined('intersection', args.slice(1), args[0]),
  estimateBytes: (sizes, args) => sizes.store(args[0], sizes.measureCombined('intersection', args.slice(1))),
  execute({ keyspace }, args) {
    const members = [...intersectSets(keyspace, args.slice(1))];
    return MemberSet.store(keyspace, args[0]!, members);
  },
});
