/**
 * quoin.watch key -> the version of the live key, or for an absent key the negated position of the group's log (WATCH)
 *
 * The position is at least 1, and no later write has a lower version.
 */
import type { CommandDefinition } from '../command.js';
import { ONE_KEY } from '../shapes.js';

export const quoinWatch: CommandDefinition = {
  ...ONE_KEY,
  name: 'quoin.watch',
  id: 114,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'transactions',
  summary: 'Returns what tells a transaction whether a key has changed.',
  isWrite: false,
  inEventualBuckets: 'read',
  peeks: true,
  internal: true,
  execute(context, args) {
    const { keyspace } = context;
    return keyspace.find(args[0]!)?.version ?? -Math.max(1, keyspace.version);
  },
};
