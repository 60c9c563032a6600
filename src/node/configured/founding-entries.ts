/**
 * Reads the entries with which a cluster was founded from its first map, if the cluster is older than its record.
 *
 * Invariant: they are recorded ahead of the first entries that follow them, so the founders' old file counts as applied.
 */
import {
  isSameBucketEntry,
  isSameUserEntry,
  NO_APPLIED_ENTRIES,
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

/** Returns the founding entries that have to be recorded before `next`. */
export function listFoundingEntries({ map, founding }: PlanContext, next: AppliedEntries): AppliedEntries {
  const { applied = NO_APPLIED_ENTRIES } = map;
  if (founding === undefined || applied.isComplete === true) return NO_APPLIED_ENTRIES;
  const beginsUsers = applied.users.length === 0 && next.users.length > 0;
  const users = (beginsUsers ? (founding.users ?? []) : [])
    .map(toAppliedUser)
    .filter((entry) => !next.users.some((later) => isSameUserEntry(entry, later)));
  const buckets = next.buckets.flatMap((later) => {
    const bucket = founding.buckets.find(({ name }) => name === later.name);
    if (bucket === undefined || applied.buckets.some(({ name }) => name === later.name)) return [];
    const entry = toFoundingEntry(bucket, later);
    return isSameBucketEntry(entry, later) ? [] : [entry];
  });
  return { users, buckets };
}
