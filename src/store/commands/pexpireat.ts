/** PEXPIREAT key unix-milliseconds [NX | XX | GT | LT] */
import { type CommandDefinition, defineCommand } from '../command.js';
import { expireCommand } from '../expire.js';
import { expiryOnOtherClock, PXAT } from '../expiry.js';
import { ONE_KEY } from '../shapes.js';

export const pexpireat: CommandDefinition = defineCommand({
  ...ONE_KEY,
  ...expireCommand('pexpireat', PXAT),
  name: 'pexpireat',
  id: 28,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '2.6.0',
  summary: 'Sets the millisecond at which a key expires.',
  syntax: 'key unix-time-milliseconds [NX|XX|GT|LT]',
  complexity: 'O(1)',
  inEventualBuckets: 'read-modify-write',
  onOtherClock(args, aheadMs) {
    const at = expiryOnOtherClock(args[1]!, PXAT, aheadMs);
    return at && { definition: pexpireat, args: [args[0]!, at, ...args.slice(2)] };
  },
});
