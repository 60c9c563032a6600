/** EXPIREAT key unix-seconds [NX | XX | GT | LT] */
import { defineCommand } from '../command.js';
import { expireCommand } from '../expire.js';
import { EXAT, expiryOnOtherClock } from '../expiry.js';
import { ONE_KEY } from '../shapes.js';
import { pexpireat } from './pexpireat.js';

export const expireat = defineCommand({
  ...ONE_KEY,
  ...expireCommand('expireat', EXAT),
  name: 'expireat',
  id: 27,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '1.2.0',
  summary: 'Sets the second at which a key expires.',
  syntax: 'key unix-time-seconds [NX|XX|GT|LT]',
  complexity: 'O(1)',
  inEventualBuckets: 'read-modify-write',
  onOtherClock(args, aheadMs) {
    const at = expiryOnOtherClock(args[1]!, EXAT, aheadMs);
    return at && { definition: pexpireat, args: [args[0]!, at, ...args.slice(2)] };
  },
});
