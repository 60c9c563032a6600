/** PEXPIRETIME key: -2 when the key is absent, -1 when it never expires. */
import { type CommandDefinition, defineCommand } from '../command.js';
import type { Reply } from '../reply.js';
import { ONE_KEY } from '../shapes.js';

export const pexpiretime: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'pexpiretime',
  id: 32,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'generic',
  since: '7.0.0',
  summary: 'Returns the millisecond at which a key expires.',
  syntax: 'key',
  complexity: 'O(1)',
  inEventualBuckets: 'read',
  peeks: true,
  onOtherClock(args, aheadMs) {
    const restore = (reply: Reply): Reply =>
      typeof reply === 'number' && reply >= 0 ? reply - aheadMs : reply;
    return { definition: pexpiretime, args, restore };
  },
  execute(context, args) {
    const record = context.keyspace.find(args[0]!);
    if (record === undefined) return -2;
    if (record.expiresAtMs === 0) return -1;
    return record.expiresAtMs;
  },
});
