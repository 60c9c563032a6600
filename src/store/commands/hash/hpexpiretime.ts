/** HPEXPIRETIME key FIELDS count field [field ...] */
import { fieldTimeCommand } from '../../collections/field-expiry.js';
import { type CommandDefinition, defineCommand } from '../../command.js';
import { isArrayReply, type Reply } from '../../reply.js';
import { ONE_KEY } from '../../shapes.js';

/** Converts the expiry times in a reply back from a clock that is `aheadMs` ahead. */
export function timesOnOtherClock(reply: Reply, aheadMs: number): Reply {
  if (!isArrayReply(reply)) return reply;
  return reply.map((at) => (typeof at === 'number' && at >= 0 ? at - aheadMs : at));
}

export const hpexpiretime: CommandDefinition = defineCommand({
  ...ONE_KEY,
  ...fieldTimeCommand((at) => at),
  name: 'hpexpiretime',
  id: 223,
  arity: -5,
  flags: ['readonly', 'fast'],
  category: 'hash',
  since: '7.4.0',
  summary: 'Returns the millisecond at which fields expire.',
  syntax: 'key FIELDS numfields field...',
  complexity: 'O(N) for N fields',
  onOtherClock(args, aheadMs) {
    return { definition: hpexpiretime, args, restore: (reply) => timesOnOtherClock(reply, aheadMs) };
  },
});
