/** SUNION key [key ...] */
import { unionOf } from '../../collections/set-algebra.js';
import type { CommandDefinition } from '../../command.js';
import { SetReply } from '../../reply.js';
import { ALL_KEYS, READS_COLLECTION } from '../../shapes.js';

export const sunion: CommandDefinition = {
  ...ALL_KEYS,
  ...READS_COLLECTION,
  name: 'sunion',
  id: 251,
  arity: -2,
  flags: ['readonly'],
  category: 'set',
  since: '1.0.0',
  summary: 'Returns the members that any of several sets has.',
  syntax: 'key...',
  complexity: 'O(N) for N members in all sets',
  estimateElements: (sizes, args) => sizes.countCombined('union', args),
  execute: ({ keyspace }, args) => new SetReply([...unionOf(keyspace, args)]),
};
