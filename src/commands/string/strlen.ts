/** STRLEN key */

import { findString } from '../../types/large-strings/chunked-string.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const strlen = defineCommand({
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
  keyAccess: ['none'],
  inEventualBuckets: 'read',
  execute(context, args) {
    return findString(context.keyspace, args[0]!)?.value.length ?? 0;
  },
});
