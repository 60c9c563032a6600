/** HMSET key field value [field value ...] */

import { OK } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { checkFieldPairs, checkPairs, setFields } from './hset.js';

export const hmset = defineCommand({
  ...ONE_KEY,
  name: 'hmset',
  id: 201,
  arity: -4,
  flags: ['write', 'denyoom', 'fast'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Sets fields of a hash.',
  syntax: 'key (field value)...',
  complexity: 'O(N) for N fields',
  validate: (args) => checkFieldPairs(args, 'hmset'),
  execute({ keyspace }, args) {
    const error = checkPairs(args, 'hmset');
    if (error !== undefined) return error;
    setFields(keyspace, args);
    return OK;
  },
});
