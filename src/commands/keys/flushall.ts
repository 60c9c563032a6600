/** FLUSHALL [ASYNC | SYNC] */

import { OK } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { EVERY_GROUP, mergeOk } from '../shapes.js';
import { checkFlush } from './flush-option.js';

export const flushall = defineCommand({
  ...EVERY_GROUP,
  name: 'flushall',
  id: 44,
  arity: -1,
  flags: ['write'],
  category: 'server',
  since: '1.0.0',
  rightsCategories: ['keyspace', 'dangerous'],
  summary: 'Removes all keys of all buckets.',
  syntax: '[ASYNC|SYNC]',
  complexity: 'O(N) for N keys in all buckets',
  inEventualBuckets: 'flush',
  merge: mergeOk,
  validate: checkFlush,
  execute(context, args) {
    const error = checkFlush(args);
    if (error !== undefined) return error;
    if (context.control === undefined) context.keyspace.clear();
    else context.control.clearAllBuckets();
    return OK;
  },
});
