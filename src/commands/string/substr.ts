/** SUBSTR key start end */
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { checkByteRange, readByteRange } from './byte-range.js';

export const substr = defineCommand({
  ...ONE_KEY,
  name: 'substr',
  id: 17,
  arity: 4,
  flags: ['readonly'],
  category: 'string',
  since: '1.0.0',
  summary: 'Returns a part of a value (the older name of GETRANGE).',
  syntax: 'key start end',
  complexity: 'O(N) for N bytes returned',
  inEventualBuckets: 'read',
  validate: checkByteRange,
  execute: readByteRange,
});
