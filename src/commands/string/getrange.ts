/** GETRANGE key start end */
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { checkByteRange, readByteRange } from './byte-range.js';

export const getrange = defineCommand({
  ...ONE_KEY,
  name: 'getrange',
  id: 16,
  arity: 4,
  flags: ['readonly'],
  category: 'string',
  since: '2.4.0',
  summary: 'Returns a part of a value.',
  syntax: 'key start end',
  complexity: 'O(N) for N bytes returned',
  inEventualBuckets: 'read',
  validate: checkByteRange,
  execute: readByteRange,
});
