/**
 * The rules for the properties of buckets and their changes: turns a request (`BucketSpecification`, `BucketChanges`) into the
 * description in the map. Both group 0 and the first map use this module, so no path avoids these rules.
 *
 * Invariants:
 * - a description has the part of its own replication kind (`keyspace/replication-kinds`) and of no other;
 * - a description has `retention` only where it sets a bound, and only with the memory engine;
 * - some properties are permanent: name, replication and engine never change, and a flush is not undone.
 */

import { LIMITS } from '../base/limits.js';
import { ENGINES, isEngine } from '../engine/engines.js';
import { findReplication, getReplication, REPLICATIONS } from '../keyspace/replication-kinds/index.js';
import {
  type PolicyRejection,
  policyRejection,
  type ReplicationKind,
} from '../keyspace/replication-kinds/kind.js';
import type { BucketDescription, RetentionPolicy } from '../keyspace/types.js';
import type { BucketChanges, BucketSpecification } from './map.js';

/** Exclusive upper bound for expiry times, and therefore for TTLs, as the engine contract requires. */
const TTL_END_MS = 2 ** 48;
const EVICTIONS: ReadonlySet<string> = new Set(['noeviction', 'lru', 'lfu']);
const BUCKET_NAME = /^[A-Za-z0-9][A-Za-z0-9_.-]*$/;
const UNBOUNDED: RetentionPolicy = { maxIdleMs: 0, maxMemoryBytes: 0, eviction: 'noeviction' };

/** Properties that can be changed on any bucket, whatever its replication. */
const CHANGEABLE: readonly string[] = ['ttlMs', 'maxIdleMs', 'maxMemoryBytes', 'eviction', 'historyBytes'];
const FIXED: readonly string[] = ['id', 'name', 'replication', 'engine', 'keys'];

export function isRejection(outcome: BucketDescription | PolicyRejection): outcome is PolicyRejection {
  return 'code' in outcome;
}

/** Validates a specification and returns the bucket's description or an error. `groupSize` is the number of members in a data group. */
export function buildBucket(
  id: number,
  specification: BucketSpecification,
  groupSize: number,
): BucketDescription | PolicyRejection {
  const wrong = checkKind(specification);
  if (wrong !== undefined) return wrong;
  const { name, replication, engine, ttlMs } = specification;
  const { policy } = getReplication(specification);
  const bucket = {
    id,
    name,
    replication,
    engine,
    ttlMs,
    ...(specification.retention === undefined ? {} : boundedRetention(specification.retention)),
    ...toHistoryField(specification.historyBytes),
    ...policy?.describe(specification, groupSize),
  };
  return (
    checkDuration('ttl', ttlMs) ??
    checkHistory(bucket) ??
    checkRetention(engine, bucket.retention) ??
    policy?.checkPolicy(bucket, groupSize) ??
    bucket
  );
}

/** Returns the bucket with the changes applied, or an error if they are invalid. */
export function applyBucketChanges(
  bucket: BucketDescription,
  changes: BucketChanges,
  groupSize: number,
): BucketDescription | PolicyRejection {
  const wrong = checkChanges(bucket, changes);
  if (wrong !== undefined) return wrong;
  const ttlMs = changes.ttlMs ?? bucket.ttlMs;
  const { retention: before = UNBOUNDED, historyBytes, ...rest } = bucket;
  const history = toHistoryField(changes.historyBytes ?? historyBytes);
  const maxMemoryBytes = changes.maxMemoryBytes ?? before.maxMemoryBytes;
  // Removing a bound also removes its eviction policy.
  const unbound = changes.maxMemoryBytes === 0 && changes.eviction === undefined;
  const wanted: RetentionPolicy = {
    maxIdleMs: changes.maxIdleMs ?? before.maxIdleMs,
    maxMemoryBytes,
    eviction: unbound ? 'noeviction' : (changes.eviction ?? before.eviction),
  };
  const retention = boundedRetention(wanted);
  const { policy } = getReplication(bucket);
  const part = policy?.change(bucket, changes) ?? {};
  // Groups may have become smaller since n was chosen.
  const mostReplicas = changes.n === undefined ? Math.max(groupSize, bucket.quorum?.n ?? 0) : groupSize;
  return (
    checkDuration('ttl', ttlMs) ??
    checkHistory({ ...bucket, ...history }) ??
    checkRetention(bucket.engine, retention.retention) ??
    policy?.checkPolicy(part, mostReplicas) ?? { ...rest, ttlMs, ...retention, ...history, ...part }
  );
}

/** Returns the bucket after a flush of everything up to `version`. The flush version never decreases. */
export function flushedBucket(
  bucket: BucketDescription,
  version: number,
): BucketDescription | PolicyRejection {
  if (bucket.quorum === undefined)
    return policyRejection('NOT_SUPPORTED', `bucket '${bucket.name}' is not flushed through the cluster map`);
  if (!Number.isSafeInteger(version) || version < 0)
    return policyRejection('WRONG_ARGUMENTS', 'a version is a whole number from 0 to 2^53 - 1');
  const flushedThrough = Math.max(bucket.quorum.flushedThrough, version);
  return { ...bucket, quorum: { ...bucket.quorum, flushedThrough } };
}

function boundedRetention(retention: RetentionPolicy): { readonly retention?: RetentionPolicy } {
  const { maxIdleMs, maxMemoryBytes, eviction } = retention;
  if (maxIdleMs === 0 && maxMemoryBytes === 0 && eviction === 'noeviction') return {};
  return { retention: { maxIdleMs, maxMemoryBytes, eviction } };
}

function toHistoryField(historyBytes = 0): { readonly historyBytes?: number } {
  return historyBytes === 0 ? {} : { historyBytes };
}

function checkHistory(bucket: BucketDescription): PolicyRejection | undefined {
  const { historyBytes = 0, replication } = bucket;
  if (!Number.isSafeInteger(historyBytes) || historyBytes < 0)
    return policyRejection(
      'WRONG_ARGUMENTS',
      'must be a whole number of bytes from 0 to 2^53 - 1',
      'history',
    );
  if (historyBytes === 0 || getReplication(bucket).linearizable) return undefined;
  return policyRejection(
    'NOT_SUPPORTED',
    `is of no use in a bucket of ${replication} replication, whose changes have no order and cannot be watched`,
    'history',
  );
}

function checkKind(specification: BucketSpecification): PolicyRejection | undefined {
  const { name, replication, engine } = specification;
  if (!BUCKET_NAME.test(name) || name.length > LIMITS.maxBucketNameBytes || /^[0-9]+$/.test(name)) {
    return policyRejection(
      'WRONG_ARGUMENTS',
      `bucket name '${name.slice(0, LIMITS.maxBucketNameBytes)}' must be letters, digits, '.', '_' or '-', begin with a letter or digit, not be a number, and have at most ${LIMITS.maxBucketNameBytes} characters`,
    );
  }
  if (findReplication(replication) === undefined)
    return policyRejection(
      'NOT_SUPPORTED',
      `'${replication}' is not in this version; it has ${REPLICATIONS.map((kind) => `'${kind.name}'`).join(', ')}`,
      'replication',
    );
  // An unknown engine in a group's log would stop its replicas.
  if (!isEngine(engine))
    return policyRejection(
      'NOT_SUPPORTED',
      `'${String(engine)}' is not in this version; it has ${ENGINES.map((kind) => `'${kind}'`).join(', ')}`,
      'engine',
    );
  if (specification.keys === 'together' && !getReplication(specification).linearizable)
    return policyRejection(
      'NOT_SUPPORTED',
      `must be spread in a bucket of ${replication} replication, which has no transactions`,
      'keys',
    );
  for (const other of REPLICATIONS) {
    const key = other.name === replication ? undefined : other.policy?.keyGiven(specification);
    if (key !== undefined) return wrongReplicationError(key, other, specification);
  }
  return undefined;
}

/** Returns the error for an option that belongs to another kind of replication. */
function wrongReplicationError(
  key: string,
  owner: ReplicationKind,
  { name, replication }: Pick<BucketDescription, 'name' | 'replication'>,
): PolicyRejection {
  const copies = key === 'n' ? '; the copies of all others are cluster.replicas' : '';
  return policyRejection(
    'WRONG_ARGUMENTS',
    `belongs to buckets of ${owner.name} replication${copies}; '${name}' is one of ${replication}`,
    key,
  );
}

function isMilliseconds(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0 && value < TTL_END_MS;
}

/** Rejects durations that the groups' logs cannot represent. If one got into the map, replicas would stop. */
function checkDuration(key: string, valueMs: number): PolicyRejection | undefined {
  if (isMilliseconds(valueMs)) return undefined;
  return policyRejection('WRONG_ARGUMENTS', 'must be a whole number of milliseconds from 0 to 2^48 - 1', key);
}

function checkRetention(engine: string, retention: RetentionPolicy | undefined): PolicyRejection | undefined {
  if (retention === undefined) return undefined;
  const { maxIdleMs, maxMemoryBytes, eviction } = retention;
  const wrongTime = checkDuration('maxIdle', maxIdleMs);
  if (wrongTime !== undefined) return wrongTime;
  if (!Number.isSafeInteger(maxMemoryBytes) || maxMemoryBytes < 0)
    return policyRejection(
      'WRONG_ARGUMENTS',
      'must be a whole number of bytes from 0 to 2^53 - 1',
      'maxMemory',
    );
  if (!EVICTIONS.has(eviction))
    return policyRejection('WRONG_ARGUMENTS', `must be one of ${[...EVICTIONS].join(', ')}`, 'eviction');
  if (engine !== 'memory') {
    const key = maxIdleMs > 0 ? 'maxIdle' : maxMemoryBytes > 0 ? 'maxMemory' : 'eviction';
    return policyRejection(
      'NOT_SUPPORTED',
      `needs the engine memory; the engine ${engine} keeps its keys on disk`,
      key,
    );
  }
  if (eviction !== 'noeviction' && maxMemoryBytes === 0)
    return policyRejection(
      'WRONG_ARGUMENTS',
      `${eviction} needs maxMemory, which says when to evict`,
      'eviction',
    );
  return undefined;
}

function checkChanges(bucket: BucketDescription, changes: BucketChanges): PolicyRejection | undefined {
  for (const key of Object.keys(changes)) {
    if (FIXED.includes(key) || (key === 'n' && getReplication(bucket).getCopies(bucket) === undefined))
      return policyRejection(
        'BUCKET_UNCHANGEABLE',
        `of bucket '${bucket.name}' cannot be changed while data is in it`,
        key,
      );
    if (CHANGEABLE.includes(key)) continue;
    const owner = REPLICATIONS.find(({ policy }) => policy?.changeableKeys.includes(key));
    if (owner === undefined) return policyRejection('WRONG_ARGUMENTS', `a bucket has no ${key} to change`);
    if (owner.name !== bucket.replication) return wrongReplicationError(key, owner, bucket);
  }
  return undefined;
}
