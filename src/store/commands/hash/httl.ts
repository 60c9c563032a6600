/** HTTL key FIELDS count field [field ...] */
import { fieldTimeCommand, toSeconds } from '../../collections/field-expiry.js';
import { defineCommand } from '../../command.js';
import { ONE_KEY } from '../../shapes.js';

export const httl = defineCommand({
  ...ONE_KEY,
  ...fieldTimeCommand((at, nowMs) => toSeconds(at - nowMs)),
  name: 'httl',
  id: 220,
  arity: -5,
  flags: ['readonly', 'fast'],
  category: 'hash',
  since: '7.4.0',
  summary: 'Returns the time to live of fields in seconds.',
  syntax: 'key FIELDS numfields field...',
  complexity: 'O(N) for N fields',
});
