/** BITFIELD_RO key [GET type offset ...] */

import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { checkBitField, runBitField } from './bit-fields.js';

export const bitfieldRo = defineCommand({
  ...ONE_KEY,
  name: 'bitfield_ro',
  id: 52,
  arity: -2,
  flags: ['readonly', 'fast'],
  category: 'bitmap',
  since: '6.0.0',
  summary: 'Reads numbers of any width within a value.',
  syntax: 'key [GET encoding offset]...',
  complexity: 'O(1) for each operation',
  inEventualBuckets: 'read',
  validate: (args) => checkBitField(args, true),
  execute: (context, args) => checkBitField(args, true) ?? runBitField(context, args),
});
