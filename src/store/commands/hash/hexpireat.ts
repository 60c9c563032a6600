/** HEXPIREAT key unix-time-seconds [NX | XX | GT | LT] FIELDS count field [field ...] */
import { fieldExpiryCommand } from '../../collections/field-expiry.js';
import { defineCommand } from '../../command.js';
import { EXAT, expiryOnOtherClock } from '../../expiry.js';
import { ONE_KEY } from '../../shapes.js';
import { hpexpireat } from './hpexpireat.js';

export const hexpireat = defineCommand({
  ...ONE_KEY,
  ...fieldExpiryCommand('hexpireat', EXAT),
  name: 'hexpireat',
  id: 218,
  arity: -6,
  flags: ['write', 'denyoom', 'fast'],
  category: 'hash',
  since: '7.4.0',
  summary: 'Sets the second at which fields expire.',
  syntax: 'key unix-time-seconds [NX|XX|GT|LT] FIELDS numfields field...',
  complexity: 'O(N) for N fields',
  onOtherClock(args, aheadMs) {
    const at = expiryOnOtherClock(args[1]!, EXAT, aheadMs);
    return at && { definition: hpexpireat, args: [args[0]!, at, ...args.slice(2)] };
  },
});
