/** SMOVE source destination member */

import { MemberSet } from '../../types/member-set.js';
import { defineCommand } from '../definition.js';
import { noteEvents } from '../noted-events.js';
import { TWO_KEYS } from '../shapes.js';

export const smove = defineCommand({
  ...TWO_KEYS,
  name: 'smove',
  id: 248,
  arity: 4,
  flags: ['write', 'fast'],
  category: 'set',
  since: '1.0.0',
  summary: 'Moves a member from one set to another.',
  syntax: 'source destination member',
  complexity: 'O(1)',
  keyAccess: ['both', 'write'],
  execute(context, args) {
    const { keyspace } = context;
    const [key, newKey, member] = args as readonly [Buffer, Buffer, Buffer];
    const source = MemberSet.find(keyspace, key);
    if (source === undefined) return 0;
    // Throws if the destination is not a set, even if nothing would be moved.
    MemberSet.find(keyspace, newKey);
    if (key.equals(newKey)) return source.has(member) ? 1 : 0;
    if (!source.remove(member)) return 0;
    noteEvents(context, 'srem');
    source.save();
    noteEvents(context, 'sadd');
    const destination = MemberSet.open(keyspace, newKey);
    if (destination.add(member)) destination.save();
    return 1;
  },
});
