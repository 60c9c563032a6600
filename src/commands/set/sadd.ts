/** SADD key member [member ...] */
import { checkNameLengths } from '../../types/collections/collection.js';
import { MemberSet } from '../../types/member-set.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const sadd = defineCommand({
  ...ONE_KEY,
  name: 'sadd',
  id: 240,
  arity: -3,
  flags: ['write', 'denyoom', 'fast'],
  category: 'set',
  since: '1.0.0',
  summary: 'Adds members to a set, and returns how many are new.',
  syntax: 'key member...',
  complexity: 'O(N) for N members',
  validate: (args) => checkNameLengths(args.slice(1)),
  execute({ keyspace }, args) {
    const set = MemberSet.open(keyspace, args[0]!);
    const added = set.addAll(args.slice(1));
    if (added > 0) set.save();
    return added;
  },
});
