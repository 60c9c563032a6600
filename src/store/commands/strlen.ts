/** STRLEN key */
import type { CommandDefinition } from '../command.js';
import { findString } from '../pieces/pieced-string.js';
import { ONE_KEY } from '../shapes.js';

export const strlen: CommandDefinition = {
  ...ONE_KEY,
  name: 'strlen',
  id: 15,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'string',
  since: '2.2.0',
  summary: 'Returns the length of a value in bytes.',
  syntax: 'key',
  complexity: 'O(1)',
  isWrite: false,
  keyAccess: ['none'],
  inEventualBuckets: 'read',
  execute(context, args) {
    return findString(context.keyspace, args[0]!)?.value.length ?? 0;
  },
};
