/** PEXPIRE key milliseconds [NX | XX | GT | LT] */
import { defineCommand } from '../command.js';
import { expireCommand } from '../expire.js';
import { PX } from '../expiry.js';
import { ONE_KEY } from '../shapes.js';

export const pexpire = defineCommand({
  ...ONE_KEY,
  ...expireCommand('pexpire', PX),
  name: 'pexpire',
  id: 26,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '2.6.0',
  summary: 'Sets the time to live of a key in milliseconds.',
  syntax: 'key milliseconds [NX|XX|GT|LT]',
  complexity: 'O(1)',
  inEventualBuckets: 'read-modify-write',
});
