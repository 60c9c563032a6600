/** TTL key: -2 when the key is absent, -1 when it never expires. */
import { defineCommand } from '../command.js';
import { ONE_KEY } from '../shapes.js';

export const ttl = defineCommand({
  ...ONE_KEY,
  name: 'ttl',
  id: 29,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'generic',
  since: '1.0.0',
  summary: 'Returns the time to live of a key in seconds.',
  syntax: 'key',
  complexity: 'O(1)',
  inEventualBuckets: 'read',
  peeks: true,
  execute(context, args) {
    const record = context.keyspace.find(args[0]!);
    if (record === undefined) return -2;
    if (record.expiresAtMs === 0) return -1;
    return Math.floor((Math.max(0, record.expiresAtMs - context.nowMs) + 500) / 1000);
  },
});
