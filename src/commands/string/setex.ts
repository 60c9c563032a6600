/** SETEX key seconds value */

import { ErrorReply, OK } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { checkExpiry, EX, parseExpiryTime, putUnlessExpired } from '../expiry-arguments.js';
import { ONE_KEY } from '../shapes.js';

export const setex = defineCommand({
  ...ONE_KEY,
  name: 'setex',
  id: 6,
  arity: 4,
  flags: ['write', 'denyoom'],
  category: 'string',
  since: '2.0.0',
  summary: 'Sets the value of a key together with its time to live in seconds.',
  syntax: 'key seconds value',
  complexity: 'O(1)',
  valueAfterKey: 2,
  inEventualBuckets: 'write',
  validate(args, level) {
    return checkExpiry(args[1]!, EX, true, 'setex', level);
  },
  execute(context, args) {
    const expiresAtMs = parseExpiryTime(args[1]!, EX, context, true, 'setex');
    if (expiresAtMs instanceof ErrorReply) return expiresAtMs;
    putUnlessExpired(context, args[0]!, args[2]!, expiresAtMs);
    return OK;
  },
});
