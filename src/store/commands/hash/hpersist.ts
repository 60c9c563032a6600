/** HPERSIST key FIELDS count field [field ...] */
import { checkFields, persistFields } from '../../collections/field-expiry.js';
import { defineCommand } from '../../command.js';
import { ONE_KEY } from '../../shapes.js';

export const hpersist = defineCommand({
  ...ONE_KEY,
  name: 'hpersist',
  id: 224,
  arity: -5,
  flags: ['write', 'fast'],
  category: 'hash',
  since: '7.4.0',
  summary: 'Lets fields never expire.',
  syntax: 'key FIELDS numfields field...',
  complexity: 'O(N) for N fields',
  validate: checkFields,
  execute: persistFields,
});
