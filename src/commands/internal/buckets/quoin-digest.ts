/**
 * QUOIN.DIGEST -> [keys, digest, damaged slots, groups that may count expired keys], or nil for an eventual bucket
 *
 * The digest covers keys, elements, values, versions and expiry times, so `quoin export` can tell whether a bucket has changed.
 */
import { isArrayReply, type Reply } from '../../../keyspace/reply.js';
import { defineCommand } from '../../definition.js';
import { EVERY_GROUP, firstError } from '../../shapes.js';

function mergeTotals(replies: readonly Reply[]): Reply {
  if (!replies.every(isArrayReply)) return null;
  const sum = (at: number): number => replies.reduce((total, reply) => total + Number(reply[at]), 0);
  return [sum(0), sum(1) >>> 0, sum(2), sum(3)];
}

export const quoinDigest = defineCommand({
  ...EVERY_GROUP,
  name: 'quoin.digest',
  id: 181,
  level: 4,
  arity: 1,
  flags: ['readonly', 'noscript'],
  category: 'generic',
  since: '0.6.0',
  allKeysAccess: 'read',
  summary: 'Returns the number of keys in the bucket, and a digest of their content.',
  syntax: '',
  complexity: 'O(1)',
  inEventualBuckets: 'scan',
  merge: (replies) => firstError(replies) ?? mergeTotals(replies),
  execute({ keyspace }) {
    const totals = keyspace.computeTotals?.();
    if (totals === undefined) return null;
    return [totals.keys, totals.digest, totals.damagedSlots, totals.mayCountExpired ? 1 : 0];
  },
});
