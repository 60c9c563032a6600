/**
 * Keeps the numbers of Redis's databases (`db7` with the id 7) in a restore, because applications select them by number.
 *
 * A cluster assigns bucket ids in order and never reuses one. So a database gets its number back by creating the buckets of all
 * free numbers before it.
 */
import { formatDatabaseName, isNumberedDatabase } from '../../base/databases.js';
import { LIMITS } from '../../base/limits.js';
import type { BucketDescription } from '../../keyspace/types.js';

/** A bucket of the backup, and its name in the cluster. */
export interface NamedBucket {
  readonly bucket: BucketDescription;
  readonly name: string;
}

function keepsNumber({ bucket, name }: NamedBucket): boolean {
  return name === bucket.name && isNumberedDatabase(bucket) && bucket.id < LIMITS.maxDatabases;
}

/** Returns the buckets to create first, in order, so that the databases among `wanted` get their numbers. */
export function planDatabases(
  wanted: readonly NamedBucket[],
  existingNames: ReadonlySet<string>,
  nextId: number,
): NamedBucket[] {
  const missing = wanted.filter(({ name }) => !existingNames.has(name));
  const databases = missing.filter(keepsNumber).sort((left, right) => left.bucket.id - right.bucket.id);
  const plan: NamedBucket[] = [];
  for (const database of databases) {
    const steps: NamedBucket[] = [];
    for (let id = nextId + plan.length; id <= database.bucket.id; id++) {
      const restored = missing.find(({ bucket }) => bucket.id === id);
      const name = formatDatabaseName(id);
      const isTaken = existingNames.has(name) || wanted.some((other) => other.name === name);
      if (restored === undefined && isTaken) return plan;
      steps.push(restored ?? { bucket: database.bucket, name });
    }
    plan.push(...steps);
  }
  return plan;
}

/** Returns a warning if clients that select the bucket by its former number would now use another one. */
export function describeChangedNumber(
  wanted: NamedBucket,
  id: number,
  existingNames: ReadonlySet<string>,
): string | undefined {
  const { bucket, name } = wanted;
  if (id === bucket.id || name !== bucket.name) return undefined;
  const change = `bucket '${name}' was number ${bucket.id} for SELECT, and is number ${id} in this cluster`;
  if (keepsNumber(wanted))
    return `${change}; a cluster made with 'quoin up --preset redis' or cluster.databases keeps the numbers of all databases`;
  return existingNames.has(formatDatabaseName(bucket.id)) ? change : undefined;
}
