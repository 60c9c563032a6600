/** quoin.version key -> the version of the live key, 0 when there is none (WATCH) */
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const quoinVersion = defineCommand({
  ...ONE_KEY,
  name: 'quoin.version',
  id: 104,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'generic',
  summary: 'Returns the version of a key.',
  inEventualBuckets: 'read',
  peeks: true,
  execute(context, args) {
    return context.keyspace.find(args[0]!)?.version ?? 0;
  },
});
