/** GETSET key value */
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const getset = defineCommand({
  ...ONE_KEY,
  name: 'getset',
  id: 8,
  arity: 3,
  flags: ['write', 'denyoom', 'fast'],
  category: 'string',
  since: '1.0.0',
  summary: 'Sets the value of a key and returns the previous one.',
  syntax: 'key value',
  complexity: 'O(1)',
  valueAfterKey: 1,
  keyAccess: ['both'],
  inEventualBuckets: 'read-modify-write',
  execute(context, args) {
    const { keyspace } = context;
    const old = keyspace.get(args[0]!);
    keyspace.put(args[0]!, args[1]!, keyspace.defaultExpiryMs());
    return old === undefined ? null : old.value;
  },
});
