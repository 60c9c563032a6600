/** SDIFFSTORE destination key [key ...] -> how many members are stored */
import { MemberSet } from '../../types/member-set.js';
import { subtractSets } from '../../types/set-algebra.js';
import { defineCommand } from '../definition.js';
import { ALL_KEYS } from '../shapes.js';

export const sdiffstore = defineCommand({
  ...ALL_KEYS,
  name: 'sdiffstore',
  id: 254,
  arity: -3,
  flags: ['write', 'denyoom'],
  category: 'set',
  since: '1.0.0',
  summary: 'Stores the members of the first set that no other set has.',
  syntax: 'destination key...',
  complexity: 'O(N) for N members in all sets',
  keyAccess: ['write', 'read'],
  estimateElements: (sizes, args) => sizes.countCombined('difference', args.slice(1), args[0]),
  estimateBytes: (sizes, args) => sizes.store(args[0], sizes.measureCombined('difference', args.slice(1))),
  execute({ keyspace }, args) {
    const members = [...subtractSets(keyspace, args.slice(1))];
    return MemberSet.store(keyspace, args[0]!, members);
  },
});
