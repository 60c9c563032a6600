/**
 * quoin.count-keys -> the number of keys, the number of those with a TTL, and their mean TTL in milliseconds (INFO keyspace)
 *
 * No index of TTLs exists, so the last two come from a sample. A scan visits keys in the order of their hashes, so its first keys
 * are a random sample.
 */
import { KEY_HASH_END } from '../../base/slots.js';
import { isArrayReply, type Reply } from '../../keyspace/reply.js';
import { getMaxDeadKeys } from '../cursor.js';
import { defineCommand } from '../definition.js';
import { EVERY_GROUP, firstError } from '../shapes.js';

const SAMPLE_KEYS = 1000;

export interface KeyCounts {
  readonly keys: number;
  readonly expires: number;
  readonly averageTtlMs: number;
}

/** Also accepts the reply of DBSIZE. */
export function parseKeyCounts(reply: Reply): KeyCounts {
  const [keys = 0, expires = 0, averageTtlMs = 0] = (isArrayReply(reply) ? reply : [reply]).map(Number);
  return { keys, expires, averageTtlMs };
}

function mergeCounts(replies: readonly Reply[]): Reply {
  let [keys, expires, totalTtlMs] = [0, 0, 0];
  for (const counts of replies.map(parseKeyCounts)) {
    keys += counts.keys;
    expires += counts.expires;
    totalTtlMs += counts.expires * counts.averageTtlMs;
  }
  return [keys, expires, Math.floor(totalTtlMs / Math.max(1, expires))];
}

export const quoinCountKeys = defineCommand({
  ...EVERY_GROUP,
  name: 'quoin.count-keys',
  id: 171,
  level: 2,
  arity: 1,
  flags: ['readonly'],
  category: 'server',
  summary: 'Counts the keys of the bucket, and estimates how many of them expire.',
  inEventualBuckets: 'scan',
  merge: (replies) => firstError(replies) ?? mergeCounts(replies),
  execute(context) {
    const { keyspace, nowMs } = context;
    const keys = keyspace.keyCount();
    if (keys === 0) return [0, 0, 0];
    let [sampled, expiring, totalTtlMs] = [0, 0, 0];
    let deadLeft = getMaxDeadKeys(context);
    keyspace.scan(
      0,
      KEY_HASH_END,
      (_keyHash, _key, _version, expiresAtMs = 0) => {
        if (expiresAtMs !== 0) {
          expiring++;
          totalTtlMs += expiresAtMs - nowMs;
        }
        return ++sampled < SAMPLE_KEYS;
      },
      () => --deadLeft > 0,
    );
    // After a complete scan, the keys that it has not visited have expired and are still counted.
    const isComplete = sampled < SAMPLE_KEYS && deadLeft > 0;
    const expires =
      isComplete || sampled === 0 ? expiring + keys - sampled : Math.round((keys * expiring) / sampled);
    return [keys, expires, Math.floor(totalTtlMs / Math.max(1, expiring))];
  },
});
