/** BITFIELD key [GET type offset | [OVERFLOW WRAP | SAT | FAIL] SET type offset value | INCRBY type offset increment ...] */
import { isKeyword } from '../../keyspace/arguments.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { checkBitField, findHighestWrite, runBitField } from './bit-fields.js';

export const bitfield = defineCommand({
  ...ONE_KEY,
  name: 'bitfield',
  id: 51,
  arity: -2,
  flags: ['write', 'denyoom'],
  category: 'bitmap',
  since: '3.2.0',
  summary: 'Reads and changes numbers of any width within a value.',
  syntax:
    'key [GET encoding offset|([OVERFLOW (WRAP|SAT|FAIL)] (SET encoding offset value|INCRBY encoding offset increment))]...',
  complexity: 'O(1) for each operation, after O(N) to copy a value of N bytes',
  keyAccess: (args) => [
    args.slice(1).some((arg) => isKeyword(arg, 'SET') || isKeyword(arg, 'INCRBY')) ? 'both' : 'read',
  ],
  inEventualBuckets: 'read-modify-write',
  validate: (args) => checkBitField(args, false),
  estimateBytes: (sizes, args) => sizes.measureGrowth(args[0]!, findHighestWrite(args) / 8),
  execute: runBitField,
});
