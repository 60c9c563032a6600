/** PERSIST key */
import { defineCommand } from '../command.js';
import { ONE_KEY } from '../shapes.js';

export const persist = defineCommand({
  ...ONE_KEY,
  name: 'persist',
  id: 33,
  arity: 2,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '2.2.0',
  summary: 'Takes the expiry off a key.',
  syntax: 'key',
  complexity: 'O(1)',
  inEventualBuckets: 'read-modify-write',
  execute(context, args) {
    const record = context.keyspace.find(args[0]!);
    if (record === undefined || record.expiresAtMs === 0) return 0;
    context.keyspace.setExpiry(args[0]!, 0);
    return 1;
  },
});
