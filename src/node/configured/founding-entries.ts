/**
 * Reads the entries with which a cluster was founded from its first map, if the cluster is older than its record.
 *
 * Invariant: they are recorded ahead of all others, also if another node has begun the record. So the founders' old file counts as applied.
 */
import { LIMITS } from '../../base/limits.js';
import {
  isSameBucketEntry,
  NO_APPLIED_ENTRIES,
  omitRecorded,
  toAppliedUser,
} from '../../cluster/applied-entries.js';
import type { AppliedBucket, AppliedEntries } from '../../cluster/map.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { describeBucket } from './bucket-plan.js';
import type { PlanContext } from './plan.js';

/** The map has the counts n, r and w in any case, so the old entry is taken to name those that the later one names. */
function toFoundingEntry(bucket: BucketDescription, later: AppliedBucket): AppliedBucket {
  const described = describeBucket(bucket);
  const settings = Object.entries(described.settings).filter(
    ([key]) => !['n', 'r', 'w'].includes(key) || key in later.settings,
  );
  return { ...described, settings: Object.fromEntries(settings) };
}

/** Returns the founding entries that the record lacks. `planned` are the node's own new entries, and `records` those of them without an effect. */
export function listFoundingEntries(
  { map, founding, canRecord }: PlanContext,
  planned: AppliedEntries,
  records: AppliedEntries,
): AppliedEntries {
  const { applied = NO_APPLIED_ENTRIES } = map;
  if (founding === undefined || !canRecord || applied.isComplete === true) return NO_APPLIED_ENTRIES;
  const hasUsers = applied.users.length + planned.users.length > 0;
  const users = (hasUsers ? (founding.users ?? []) : []).map(toAppliedUser);
  const known = [...applied.buckets, ...records.buckets];
  const buckets = founding.buckets.flatMap((bucket) => {
    const later = [...applied.buckets, ...planned.buckets].findLast(({ name }) => name === bucket.name);
    const entry = later && toFoundingEntry(bucket, later);
    return entry === undefined || known.some((one) => isSameBucketEntry(entry, one)) ? [] : [entry];
  });
  const missing = omitRecorded(records, omitRecorded(applied, { users, buckets }));
  // A full record would drop them again at once.
  const fits = (kind: 'users' | 'buckets'): boolean =>
    applied[kind].length + missing[kind].length <= LIMITS.maxAppliedEntries;
  return fits('users') && fits('buckets') ? missing : NO_APPLIED_ENTRIES;
}
