/** DUMP key */
import type { CommandDefinition } from '../command.js';
import { dumpOf } from '../dump/dump.js';
import { ONE_KEY } from '../shapes.js';

export const dump: CommandDefinition = {
  ...ONE_KEY,
  name: 'dump',
  id: 54,
  arity: 2,
  flags: ['readonly'],
  category: 'generic',
  since: '2.6.0',
  summary: 'Returns a value in the format of Redis, for RESTORE.',
  syntax: 'key',
  complexity: 'O(N) for N bytes or elements',
  isWrite: false,
  inEventualBuckets: 'read',
  estimateElements: (sizes, args) => sizes.count(args[0]!),
  execute: ({ keyspace }, args) => dumpOf(keyspace, args[0]!) ?? null,
};
