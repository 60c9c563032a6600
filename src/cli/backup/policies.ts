/** Translates the policy of a bucket in a backup into the properties of the HTTP API. */
import type { JsonObject } from '../../base/encoding/json-values.js';
import { formatDuration, formatSize } from '../../config/index.js';
import type { BucketDescription, QuorumPolicy } from '../../keyspace/types.js';

/** The default `n` of a bucket, provided that groups have that many members. */
const DEFAULT_REPLICAS = 3;
/** The default values of the properties that the HTTP API omits from a bucket's description. */
const UNSET: JsonObject = { maxIdle: '0s', maxMemory: '0b', eviction: 'noeviction', history: '0b' };

/** Omits `n`, `r` and `w` if they were never set explicitly, so that they keep adapting to the size of the cluster. */
function toQuorumProperties(policy: QuorumPolicy, groupSize: number): JsonObject {
  const { readRepair, hintedHandoff, antiEntropy, firstFound = false, durable = false } = policy;
  // Older backups do not say whether n was set, so an n that differs from the default is kept too.
  const keepsN =
    policy.keepsN === true || Math.min(policy.n, groupSize) !== Math.min(DEFAULT_REPLICAS, groupSize);
  const n = Math.min(keepsN ? policy.n : DEFAULT_REPLICAS, groupSize);
  const toCount = (name: string, count: number, chosen: number | undefined): JsonObject =>
    chosen === undefined && count === Math.floor(policy.n / 2) + 1
      ? {}
      : { [name]: Math.min(chosen ?? count, n) };
  return {
    ...(keepsN ? { n } : {}),
    ...toCount('r', policy.r, policy.chosenR),
    ...toCount('w', policy.w, policy.chosenW),
    readRepair,
    hintedHandoff,
    antiEntropy,
    firstFound,
    durable,
  };
}

/** Returns the properties that can be changed while a bucket holds data. `groupSize` limits the number of replicas. */
function toChangeableProperties(bucket: BucketDescription, groupSize: number): JsonObject {
  const { ttlMs, retention, historyBytes, quorum, primary } = bucket;
  return {
    ttl: formatDuration(ttlMs),
    ...(quorum === undefined ? {} : toQuorumProperties(quorum, groupSize)),
    ...primary,
    ...(retention === undefined
      ? {}
      : {
          maxIdle: formatDuration(retention.maxIdleMs),
          maxMemory: formatSize(retention.maxMemoryBytes),
          eviction: retention.eviction,
        }),
    ...(historyBytes === undefined ? {} : { history: formatSize(historyBytes) }),
  };
}

/** Returns the body of the request that creates the bucket under this name. */
export function toNewBucket(bucket: BucketDescription, name: string, groupSize: number): JsonObject {
  const { replication, engine, slot } = bucket;
  const keys = slot === undefined ? 'spread' : 'together';
  return { name, replication, engine, keys, ...toChangeableProperties(bucket, groupSize) };
}

/** Describes where an existing bucket of the same replication has another policy than the backup. */
export function findPolicyDifferences(
  bucket: BucketDescription,
  existing: JsonObject,
  groupSize: number,
): string[] {
  if (existing.replication !== bucket.replication) return [];
  const current = { ...UNSET, ...existing };
  return Object.entries({ ...UNSET, ...toChangeableProperties(bucket, groupSize) })
    .filter(([name, value]) => current[name] !== value)
    .map(([name, value]) => `${name} is ${String(current[name])}, was ${String(value)}`);
}
