/** SUNIONSTORE destination key [key ...] -> how many members are stored */
import { MemberSet } from '../../types/member-set.js';
import { uniteSets } from '../../types/set-algebra.js';
import { defineCommand } from '../definition.js';
import { ALL_KEYS } from '../shapes.js';

export const sunionstore = defineCommand({
  ...ALL_KEYS,
  name: 'sunionstore',
  id: 252,
  arity: -3,
  flags: ['write', 'denyoom'],
  category: 'set',
  since: '1.0.0',
  summary: 'Stores the members that any of several sets has.',
  syntax: 'destination key...',
  complexity: 'O(N) for N members in all sets',
  keyAccess: ['write', 'read'],
  estimateElements: (sizes, args) => sizes.countCombined('union', args.slice(1), args[0]),
  estimateBytes: (sizes, args) => sizes.store(args[0], sizes.measureCombined('union', args.slice(1))),
  execute({ keyspace }, args) {
    const members = [...uniteSets(keyspace, args.slice(1))];
    return MemberSet.store(keyspace, args[0]!, members);
  },
});
