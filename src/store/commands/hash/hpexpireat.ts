/** HPEXPIREAT key unix-time-milliseconds [NX | XX | GT | LT] FIELDS count field [field ...] */
import { fieldExpiryCommand } from '../../collections/field-expiry.js';
import { type CommandDefinition, defineCommand } from '../../command.js';
import { expiryOnOtherClock, PXAT } from '../../expiry.js';
import { ONE_KEY } from '../../shapes.js';

export const hpexpireat: CommandDefinition = defineCommand({
  ...ONE_KEY,
  ...fieldExpiryCommand('hpexpireat', PXAT),
  name: 'hpexpireat',
  id: 219,
  arity: -6,
  flags: ['write', 'denyoom', 'fast'],
  category: 'hash',
  since: '7.4.0',
  summary: 'Sets the millisecond at which fields expire.',
  syntax: 'key unix-time-milliseconds [NX|XX|GT|LT] FIELDS numfields field...',
  complexity: 'O(N) for N fields',
  onOtherClock(args, aheadMs) {
    const at = expiryOnOtherClock(args[1]!, PXAT, aheadMs);
    return at && { definition: hpexpireat, args: [args[0]!, at, ...args.slice(2)] };
  },
});
