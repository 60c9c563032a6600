/** The commands that read the expiry of a key. */

import type { Reply } from '../../keyspace/reply.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

/** TTL key: -2 when the key is absent, -1 when it never expires. */
export const ttl = defineCommand({
  ...ONE_KEY,
  name: 'ttl',
  id: 29,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'generic',
  since: '1.0.0',
  summary: 'Returns the time to live of a key in seconds.',
  syntax: 'key',
  complexity: 'O(1)',
  inEventualBuckets: 'read',
  peeks: true,
  execute(context, args) {
    const record = context.keyspace.find(args[0]!);
    if (record === undefined) return -2;
    if (record.expiresAtMs === 0) return -1;
    return Math.floor((Math.max(0, record.expiresAtMs - context.nowMs) + 500) / 1000);
  },
});

/** PTTL key: -2 when the key is absent, -1 when it never expires. */
export const pttl = defineCommand({
  ...ONE_KEY,
  name: 'pttl',
  id: 30,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'generic',
  since: '2.6.0',
  summary: 'Returns the time to live of a key in milliseconds.',
  syntax: 'key',
  complexity: 'O(1)',
  inEventualBuckets: 'read',
  peeks: true,
  execute(context, args) {
    const record = context.keyspace.find(args[0]!);
    if (record === undefined) return -2;
    if (record.expiresAtMs === 0) return -1;
    return Math.max(0, record.expiresAtMs - context.nowMs);
  },
});

function toSeconds(ms: number): number {
  return Math.floor((ms + 500) / 1000);
}

/** EXPIRETIME key: -2 when the key is absent, -1 when it never expires. */
export const expiretime = defineCommand({
  ...ONE_KEY,
  name: 'expiretime',
  id: 31,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'generic',
  since: '7.0.0',
  summary: 'Returns the second at which a key expires.',
  syntax: 'key',
  complexity: 'O(1)',
  inEventualBuckets: 'read',
  peeks: true,
  onOtherClock(args, aheadMs) {
    const restore = (reply: Reply): Reply =>
      typeof reply === 'number' && reply >= 0 ? toSeconds(reply - aheadMs) : reply;
    return { definition: pexpiretime, args, restore };
  },
  execute(context, args) {
    const record = context.keyspace.find(args[0]!);
    if (record === undefined) return -2;
    if (record.expiresAtMs === 0) return -1;
    return toSeconds(record.expiresAtMs);
  },
});

/** PEXPIRETIME key: -2 when the key is absent, -1 when it never expires. */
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
