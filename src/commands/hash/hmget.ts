/** HMGET key field [field ...] */
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hmget = defineCommand({
  ...ONE_KEY,
  name: 'hmget',
  id: 204,
  arity: -3,
  flags: ['readonly', 'fast'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Returns the values of several fields.',
  syntax: 'key field...',
  complexity: 'O(N) for N fields',
  execute({ keyspace }, args) {
    const hash = Hash.find(keyspace, args[0]!);
    return args.slice(1).map((field) => hash?.get(field)?.value ?? null);
  },
});
