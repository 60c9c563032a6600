/**
 * The r and w that one request may choose in an eventual bucket, for all protocols and for embedding applications. Only a bucket of quorum
 * replication has a choice, of 1 to n.
 */
import { replicationOf } from '../store/replication/index.js';
import type { BucketDescription } from '../store/types.js';

/** Returns an error message if `replicas` is not a valid r or w for the request, or undefined if it is valid or absent. */
export function refusalOfReplicas(
  name: 'r' | 'w',
  replicas: number | undefined,
  bucket: BucketDescription,
): string | undefined {
  if (replicas === undefined) return undefined;
  const copies = replicationOf(bucket).copiesOf(bucket);
  if (copies === undefined)
    return `${name} belongs to buckets of quorum replication; '${bucket.name}' is one of ${bucket.replication}`;
  if (Number.isInteger(replicas) && replicas >= 1 && replicas <= copies.n) return undefined;
  return `${name} must be a whole number from 1 to ${copies.n}`;
}
