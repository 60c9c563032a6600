/** quoin.get key -> [value, version, expiresAtMs], or null */

import { isArrayReply, type Reply } from '../../keyspace/reply.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

function withExpiryBehind(reply: Reply, byMs: number): Reply {
  if (!isArrayReply(reply)) return reply;
  const [value = null, version = null, expiresAtMs] = reply;
  return typeof expiresAtMs === 'number' && expiresAtMs > 0 ? [value, version, expiresAtMs - byMs] : reply;
}

export const quoinGet: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'quoin.get',
  id: 100,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'string',
  summary: 'Returns value, version and expiry of a key.',
  inEventualBuckets: 'read',
  onOtherClock(args, aheadMs) {
    return { definition: quoinGet, args, restore: (reply) => withExpiryBehind(reply, aheadMs) };
  },
  execute(context, args) {
    const record = context.keyspace.get(args[0]!);
    return record === undefined ? null : [record.value, record.version, record.expiresAtMs];
  },
});
