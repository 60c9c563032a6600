/** The commands that read the expiry of hash fields. */

import { isArrayReply, type Reply } from '../../keyspace/reply.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { fieldTimeCommand, toSeconds } from './field-expiry.js';

/** HTTL key FIELDS count field [field ...] */
export const httl = defineCommand({
  ...ONE_KEY,
  ...fieldTimeCommand((at, nowMs) => toSeconds(at - nowMs)),
  name: 'httl',
  id: 220,
  arity: -5,
  flags: ['readonly', 'fast'],
  category: 'hash',
  since: '7.4.0',
  summary: 'Returns the time to live of fields in seconds.',
  syntax: 'key FIELDS numfields field...',
  complexity: 'O(N) for N fields',
});

/** HPTTL key FIELDS count field [field ...] */
export const hpttl = defineCommand({
  ...ONE_KEY,
  ...fieldTimeCommand((at, nowMs) => at - nowMs),
  name: 'hpttl',
  id: 221,
  arity: -5,
  flags: ['readonly', 'fast'],
  category: 'hash',
  since: '7.4.0',
  summary: 'Returns the time to live of fields in milliseconds.',
  syntax: 'key FIELDS numfields field...',
  complexity: 'O(N) for N fields',
});

/** HEXPIRETIME key FIELDS count field [field ...] */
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

/** Converts the expiry times in a reply back from a clock that is `aheadMs` ahead. */
function timesOnOtherClock(reply: Reply, aheadMs: number): Reply {
  if (!isArrayReply(reply)) return reply;
  return reply.map((at) => (typeof at === 'number' && at >= 0 ? at - aheadMs : at));
}

/** HPEXPIRETIME key FIELDS count field [field ...] */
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
