/** SETNX key value */
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const setnx = defineCommand({
  ...ONE_KEY,
  name: 'setnx',
  id: 5,
  arity: 3,
  flags: ['write', 'denyoom', 'fast'],
  category: 'string',
  since: '1.0.0',
  summary: 'Sets the value of a key that does not exist yet.',
  syntax: 'key value',
  complexity: 'O(1)',
  valueAfterKey: 1,
  inEventualBuckets: 'read-modify-write',
  execute(context, args) {
    const { keyspace } = context;
    if (keyspace.find(args[0]!) !== undefined) return 0;
    keyspace.put(args[0]!, args[1]!, keyspace.defaultExpiryMs());
    return 1;
  },
});
