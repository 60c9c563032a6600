/** Parts of the configuration as readable text, for nodes that compare theirs. */
import { createHash } from 'node:crypto';
import type { UserDescription } from '../access/user.js';
import { formatDatabaseName } from '../base/databases.js';
import type { BucketSpecification } from '../cluster/map.js';

export function formatBucketSettings(bucket: BucketSpecification): string {
  const { replication, engine, ttlMs, retention, quorum, primary } = bucket;
  const parts = [replication, engine, `ttl ${ttlMs} ms`];
  for (const [key, value] of Object.entries({ ...retention, ...quorum, ...primary }).sort())
    parts.push(`${key} ${value}`);
  return parts.join(', ');
}

/**
 * Describes the bucket at `index` of a cluster's first map. Releases up to 0.9 leave `keys` out, so it is named only where it differs
 * from the default of their configuration file. They can then still found a cluster with this one.
 */
export function formatFirstBucket(bucket: BucketSpecification, index: number): string {
  const { name, replication, keys = 'spread' } = bucket;
  const usualKeys = name === formatDatabaseName(index) && replication === 'raft' ? 'together' : 'spread';
  return `${name} (${formatBucketSettings(bucket)}${keys === usualKeys ? '' : `, keys ${keys}`})`;
}

/** The users' names, and a digest that shows whether they are equal in all respects. The text is not secret. */
export function formatUsers(users: readonly UserDescription[]): string {
  const digest = createHash('sha256').update(JSON.stringify(users)).digest('hex').slice(0, 16);
  return `${users.map(({ name }) => name).join(', ')} (${digest})`;
}
