/** TYPE key */

import { SimpleString } from '../../keyspace/reply.js';
import { getStoredType } from '../../types/collections/stored-value.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

const NONE = new SimpleString('none');

export const type = defineCommand({
  ...ONE_KEY,
  name: 'type',
  id: 34,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'generic',
  since: '1.0.0',
  summary: 'Returns the kind of value that a key holds.',
  syntax: 'key',
  complexity: 'O(1)',
  keyAccess: ['none'],
  inEventualBuckets: 'read',
  peeks: true,
  execute(context, args) {
    const record = context.keyspace.find(args[0]!);
    return record === undefined ? NONE : new SimpleString(getStoredType(record.value));
  },
});
