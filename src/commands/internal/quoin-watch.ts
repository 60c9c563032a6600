/**
 * quoin.watch key -> the version of the live key, or for an absent key the negated position of the group's log (WATCH)
 *
 * The position is at least 1, and no later write has a lower version.
 */
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const quoinWatch = defineCommand({
  ...ONE_KEY,
  name: 'quoin.watch',
  id: 114,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'transactions',
  summary: 'Returns the value by which a transaction detects a change of a key.',
  inEventualBuckets: 'read',
  peeks: true,
  execute(context, args) {
    const { keyspace } = context;
    return keyspace.find(args[0]!)?.version ?? -Math.max(1, keyspace.version);
  },
});
