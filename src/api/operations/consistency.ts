/** Checks the consistency that one request chooses: a read level in a linearizable bucket, or r and w in an eventual one. */
import { QuoinError } from '../../base/errors.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { QuorumChoice } from '../../replication/request.js';
import { toQuoinError } from './gateway.js';

/** Returns an error message if `replicas` is not a valid r or w for the request, or undefined if it is valid or absent. */
function checkReplicaCount(
  name: 'r' | 'w',
  replicas: number | undefined,
  bucket: BucketDescription,
): string | undefined {
  if (replicas === undefined) return undefined;
  const copies = getReplication(bucket).getCopies(bucket);
  if (copies === undefined)
    return `${name} belongs to buckets of quorum replication; '${bucket.name}' is one of ${bucket.replication}`;
  if (Number.isInteger(replicas) && replicas >= 1 && replicas <= copies.n) return undefined;
  return `${name} must be a whole number from 1 to ${copies.n}`;
}

/** Returns an error unless r and w are each valid or absent. */
export function checkQuorum(bucket: BucketDescription, { r, w }: QuorumChoice): ErrorReply | undefined {
  const message = checkReplicaCount('r', r, bucket) ?? checkReplicaCount('w', w, bucket);
  return message === undefined ? undefined : ErrorReply.of('WRONG_ARGUMENTS', message);
}

/** Returns undefined if the request chooses neither r nor w. Throws if one is invalid. */
export function chooseQuorum(
  bucket: BucketDescription,
  r: number | undefined,
  w: number | undefined,
): QuorumChoice | undefined {
  if (r === undefined && w === undefined) return undefined;
  const quorum = { r, w };
  const error = checkQuorum(bucket, quorum);
  if (error !== undefined) throw toQuoinError(error);
  return quorum;
}

/** Throws unless a read of this bucket may choose a consistency level. */
export function checkConsistencySupport(bucket: BucketDescription): void {
  if (!getReplication(bucket).linearizable)
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `consistency is for linearizable buckets; in '${bucket.name}' r says how many replicas answer`,
    );
}
