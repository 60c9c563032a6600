/** Changes of the cluster map's buckets. */
import { prefersEmptiestGroups } from '../base/legacy/entry-rules.js';
import { getLevel } from '../base/levels.js';
import { LIMITS } from '../base/limits.js';
import type { PolicyRejection } from '../keyspace/replication-kinds/kind.js';
import { type BucketDescription, FIRST_BUILT_IN_ID, FIRST_RANDOM_ID } from '../keyspace/types.js';
import { applyBucketChanges, buildBucket, flushedBucket, isRejection } from './bucket-policy.js';
import { withAssignedSlot } from './bucket-slots.js';
import { withLogsFor } from './logs.js';
import { type BucketChanges, type BucketSpecification, type ClusterMap, getGroupSize } from './map.js';
import { type ChangeResult, refused, refusedBy } from './map-change.js';

export function applyCreateBucket(
  map: ClusterMap,
  bucket: BucketSpecification,
  emptiestGroups?: readonly number[],
): ChangeResult {
  const { buckets, groups, nextBucketId } = map;
  if (buckets.some(({ name }) => name === bucket.name))
    return refused('BUCKET_EXISTS', `bucket '${bucket.name}' exists`);
  if (buckets.filter(({ id }) => !isBuiltInBucket(id)).length >= LIMITS.maxBuckets)
    return refused('OVERLOADED', `there are ${LIMITS.maxBuckets} buckets already`);
  const described = buildBucket(nextBucketId, bucket, getGroupSize(groups));
  if (isRejection(described)) return refusedBy(described);
  // Nodes of level 1 ignore the groups, so all replicas must do so at that level.
  const created = withAssignedSlot(
    map,
    described,
    bucket,
    prefersEmptiestGroups(getLevel(map)) ? emptiestGroups : [],
  );
  return {
    answer: { ok: true, bucket: created },
    changed: { buckets: [...buckets, created], nextBucketId: nextBucketId + 1, ...withLogsFor(map, created) },
  };
}

function isBuiltInBucket(id: number): boolean {
  return id >= FIRST_BUILT_IN_ID && id < FIRST_RANDOM_ID;
}

export function applyUpdateBucket(map: ClusterMap, name: string, changes: BucketChanges): ChangeResult {
  const bucket = findBucket(map, name);
  if (bucket === undefined) return unknownBucket(name);
  const { answer: response, changed } = replaceBucket(
    map,
    bucket,
    applyBucketChanges(bucket, changes, getGroupSize(map.groups)),
  );
  return changed === undefined
    ? { answer: response }
    : { answer: response, changed: { ...changed, ...withLogsFor(map, bucket) } };
}

export function applyFlushBucket(map: ClusterMap, name: string, version: number): ChangeResult {
  const bucket = findBucket(map, name);
  if (bucket === undefined) return unknownBucket(name);
  const flushed = flushedBucket(bucket, version);
  if (!isRejection(flushed) && flushed.quorum?.flushedThrough === bucket.quorum?.flushedThrough)
    return { answer: { ok: true, bucket } };
  return replaceBucket(map, bucket, flushed);
}

export function applyDropBucket(map: ClusterMap, name: string): ChangeResult {
  const bucket = findBucket(map, name);
  if (bucket === undefined) return unknownBucket(name);
  if (bucket.id === 0)
    return refused(
      'BUCKET_UNDROPPABLE',
      `bucket '${name}' is the first one, which new connections use; it cannot be dropped`,
    );
  return {
    answer: { ok: true, bucket },
    changed: { buckets: map.buckets.filter((candidate) => candidate !== bucket) },
  };
}

function findBucket({ buckets }: ClusterMap, name: string): BucketDescription | undefined {
  return buckets.find((candidate) => candidate.name === name);
}

function unknownBucket(name: string): ChangeResult {
  return refused('UNKNOWN_BUCKET', `there is no bucket '${name}'`);
}

function replaceBucket(
  map: ClusterMap,
  before: BucketDescription,
  after: BucketDescription | PolicyRejection,
): ChangeResult {
  if (isRejection(after)) return refusedBy(after);
  return {
    answer: { ok: true, bucket: after },
    changed: { buckets: map.buckets.map((candidate) => (candidate === before ? after : candidate)) },
  };
}
