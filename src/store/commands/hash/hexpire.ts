/** HEXPIRE key seconds [NX | XX | GT | LT] FIELDS count field [field ...] */
import { fieldExpiryCommand } from '../../collections/field-expiry.js';
import { defineCommand } from '../../command.js';
import { EX } from '../../expiry.js';
import { ONE_KEY } from '../../shapes.js';

export const hexpire = defineCommand({
  ...ONE_KEY,
  ...fieldExpiryCommand('hexpire', EX),
  name: 'hexpire',
  id: 216,
  arity: -6,
  flags: ['write', 'denyoom', 'fast'],
  category: 'hash',
  since: '7.4.0',
  summary: 'Sets the time to live of fields in seconds.',
  syntax: 'key seconds [NX|XX|GT|LT] FIELDS numfields field...',
  complexity: 'O(N) for N fields',
});
