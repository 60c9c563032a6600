/** Parts of the configuration as readable text, for nodes that compare theirs. */
import { createHash } from 'node:crypto';
import type { UserDescription } from '../access/user.js';
import type { BucketSpecification } from '../cluster/map.js';

export function formatBucketSettings(bucket: BucketSpecification): string {
  const { replication, engine, ttlMs, retention, quorum, primary } = bucket;
  const parts = [replication, engine, `ttl ${ttlMs} ms`];
  for (const [key, value] of Object.entries({ ...retention, ...quorum, ...primary }).sort())
    parts.push(`${key} ${value}`);
  return parts.join(', ');
}

/** The users' names, and a digest that shows whether they are equal in all respects. The text is not secret. */
export function formatUsers(users: readonly UserDescription[]): string {
  const digest = createHash('sha256').update(JSON.stringify(users)).digest('hex').slice(0, 16);
  return `${users.map(({ name }) => name).join(', ')} (${digest})`;
}
