/** HPEXPIRE key milliseconds [NX | XX | GT | LT] FIELDS count field [field ...] */
import { fieldExpiryCommand } from '../../collections/field-expiry.js';
import { defineCommand } from '../../command.js';
import { PX } from '../../expiry.js';
import { ONE_KEY } from '../../shapes.js';

export const hpexpire = defineCommand({
  ...ONE_KEY,
  ...fieldExpiryCommand('hpexpire', PX),
  name: 'hpexpire',
  id: 217,
  arity: -6,
  flags: ['write', 'denyoom', 'fast'],
  category: 'hash',
  since: '7.4.0',
  summary: 'Sets the time to live of fields in milliseconds.',
  syntax: 'key milliseconds [NX|XX|GT|LT] FIELDS numfields field...',
  complexity: 'O(N) for N fields',
});
