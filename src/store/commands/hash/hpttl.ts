/** HPTTL key FIELDS count field [field ...] */
import { fieldTimeCommand } from '../../collections/field-expiry.js';
import { defineCommand } from '../../command.js';
import { ONE_KEY } from '../../shapes.js';

export const hpttl = defineCommand({
  ...ONE_KEY,
  ...fieldTimeCommand((at, nowMs) => at - nowMs),
  name: 'hpttl',
  id: 221,
  arity: -5,
  flags: ['readonly', 'fast'],
  category: 'hash',
  since: '7.4.0',
  summary: 'Returns the time to live of fields in milliseconds.',
  syntax: 'key FIELDS numfields field...',
  complexity: 'O(N) for N fields',
});
