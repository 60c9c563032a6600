/** HEXPIRETIME key FIELDS count field [field ...] */
import { fieldTimeCommand, toSeconds } from '../../collections/field-expiry.js';
import { defineCommand } from '../../command.js';
import { isArrayReply } from '../../reply.js';
import { ONE_KEY } from '../../shapes.js';
import { hpexpiretime, timesOnOtherClock } from './hpexpiretime.js';

export const hexpiretime = defineCommand({
  ...ONE_KEY,
  ...fieldTimeCommand((at) => toSeconds(at)),
  name: 'hexpiretime',
  id: 222,
  arity: -5,
  flags: ['readonly', 'fast'],
  category: 'hash',
  since: '7.4.0',
  summary: 'Returns the second at which fields expire.',
  syntax: 'key FIELDS numfields field...',
  complexity: 'O(N) for N fields',
  onOtherClock(args, aheadMs) {
    return {
      definition: hpexpiretime,
      args,
      restore(reply) {
        const times = timesOnOtherClock(reply, aheadMs);
        return isArrayReply(times)
          ? times.map((at) => (typeof at === 'number' && at >= 0 ? toSeconds(at) : at))
          : times;
      },
    };
  },
});
