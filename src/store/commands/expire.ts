/** EXPIRE key seconds [NX | XX | GT | LT] */
import { defineCommand } from '../command.js';
import { expireCommand } from '../expire.js';
import { EX } from '../expiry.js';
import { ONE_KEY } from '../shapes.js';

export const expire = defineCommand({
  ...ONE_KEY,
  ...expireCommand('expire', EX),
  name: 'expire',
  id: 25,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '1.0.0',
  summary: 'Sets the time to live of a key in seconds.',
  syntax: 'key seconds [NX|XX|GT|LT]',
  complexity: 'O(1)',
  inEventualBuckets: 'read-modify-write',
});
