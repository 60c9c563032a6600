/** HSETNX key field value */
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hsetnx = defineCommand({
  ...ONE_KEY,
  name: 'hsetnx',
  id: 202,
  arity: 4,
  flags: ['write', 'denyoom', 'fast'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Sets a field of a hash unless it exists.',
  syntax: 'key field value',
  complexity: 'O(1)',
  execute({ keyspace }, args) {
    const hash = Hash.open(keyspace, args[0]!);
    if (hash.has(args[1]!)) return 0;
    hash.set(args[1]!, args[2]!);
    hash.save();
    return 1;
  },
});
