/** FLUSHDB [ASYNC | SYNC] */

import { OK } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { EVERY_GROUP, mergeOk } from '../shapes.js';
import { checkFlush } from './flush-option.js';

export const flushdb = defineCommand({
  ...EVERY_GROUP,
  name: 'flushdb',
  id: 43,
  arity: -1,
  flags: ['write'],
  category: 'server',
  since: '1.0.0',
  rightsCategories: ['keyspace', 'dangerous'],
  summary: 'Removes all keys of the bucket.',
  syntax: '[ASYNC|SYNC]',
  complexity: 'O(N) for N keys in the bucket',
  inEventualBuckets: 'flush',
  merge: mergeOk,
  validate: checkFlush,
  execute(context, args) {
    const error = checkFlush(args);
    if (error !== undefined) return error;
    context.keyspace.clear();
    return OK;
  },
});
