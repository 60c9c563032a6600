/** GETDEL key */
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const getdel = defineCommand({
  ...ONE_KEY,
  name: 'getdel',
  id: 9,
  arity: 2,
  flags: ['write', 'fast'],
  category: 'string',
  since: '6.2.0',
  summary: 'Removes a key and returns the value it had.',
  syntax: 'key',
  complexity: 'O(1)',
  keyAccess: ['both'],
  inEventualBuckets: 'read-modify-write',
  execute(context, args) {
    const { keyspace } = context;
    const old = keyspace.get(args[0]!);
    if (old === undefined) return null;
    keyspace.remove(args[0]!);
    return old.value;
  },
});
