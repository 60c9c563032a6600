/** PSETEX key milliseconds value */

import { ErrorReply, OK } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { checkExpiry, PX, parseExpiryTime, putUnlessExpired } from '../expiry-arguments.js';
import { ONE_KEY } from '../shapes.js';

export const psetex = defineCommand({
  ...ONE_KEY,
  name: 'psetex',
  id: 7,
  arity: 4,
  flags: ['write', 'denyoom'],
  category: 'string',
  since: '2.6.0',
  summary: 'Sets the value of a key together with its time to live in milliseconds.',
  syntax: 'key milliseconds value',
  complexity: 'O(1)',
  valueAfterKey: 2,
  inEventualBuckets: 'write',
  validate(args, level) {
    return checkExpiry(args[1]!, PX, true, 'psetex', level);
  },
  execute(context, args) {
    const expiresAtMs = parseExpiryTime(args[1]!, PX, context, true, 'psetex');
    if (expiresAtMs instanceof ErrorReply) return expiresAtMs;
    putUnlessExpired(context, args[0]!, args[2]!, expiresAtMs);
    return OK;
  },
});
