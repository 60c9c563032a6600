/** UNLINK key [key ...] */
import { defineCommand } from '../definition.js';
import { del } from './del.js';

export const unlink = defineCommand({
  ...del,
  name: 'unlink',
  id: 23,
  arity: -2,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '4.0.0',
  summary: 'Removes keys, as DEL does.',
  syntax: 'key...',
  complexity: 'O(N) for N keys',
  inEventualBuckets: 'write',
});
