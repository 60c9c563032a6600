/** SREM key member [member ...] */
import { MemberSet } from '../../types/member-set.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const srem = defineCommand({
  ...ONE_KEY,
  name: 'srem',
  id: 241,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'set',
  since: '1.0.0',
  summary: 'Removes members, and returns how many there were.',
  syntax: 'key member...',
  complexity: 'O(N) for N members',
  execute({ keyspace }, args) {
    const set = MemberSet.find(keyspace, args[0]!);
    if (set === undefined) return 0;
    let removed = 0;
    for (const member of args.slice(1)) if (set.remove(member)) removed++;
    if (removed > 0) set.save();
    return removed;
  },
});
