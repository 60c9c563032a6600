/** HDEL key field [field ...] -> how many fields were there */
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hdel = defineCommand({
  ...ONE_KEY,
  name: 'hdel',
  id: 205,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Removes fields, and returns how many there were.',
  syntax: 'key field...',
  complexity: 'O(N) for N fields',
  execute({ keyspace }, args) {
    const hash = Hash.find(keyspace, args[0]!);
    if (hash === undefined) return 0;
    const sizeBefore = hash.size;
    let removed = 0;
    for (const field of args.slice(1)) if (hash.remove(field)) removed++;
    if (hash.size !== sizeBefore) hash.save();
    return removed;
  },
});
