/** Query parameters for requests on keys: the read consistency, and the read and write quorums. */
import { QuoinError } from '../../base/errors.js';
import { parseDurationMs } from '../../config/index.js';
import { parseCount } from '../../keyspace/arguments.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { QuorumChoice, ReadConsistency } from '../../replication/request.js';
import { checkConsistencySupport, chooseQuorum } from '../operations/consistency.js';
import { COUNT_SCHEMA, DURATION, enumSchema, withDescription } from './schemas.js';
import type { Query } from './url.js';

export const CONSISTENCY_QUERY = {
  consistency: enumSchema(['linearizable', 'follower', 'stale']),
  maxStaleness: withDescription(DURATION, 'The maximum age of the data, with `consistency=stale`.'),
};
export const READ_QUORUM_QUERY = {
  r: withDescription(COUNT_SCHEMA, 'The number of replicas that must respond, in eventual buckets.'),
};
export const WRITE_QUORUM_QUERY = {
  w: withDescription(
    COUNT_SCHEMA,
    'The number of replicas that must acknowledge the write, in eventual buckets.',
  ),
};
export const FENCING_TOKEN_QUERY = {
  token: withDescription(
    COUNT_SCHEMA,
    'Fencing token: the write fails unless the token still holds its lock.',
  ),
};

/** Parses the fencing token of a write from `?token=`. */
export function parseFencingTokenQuery(query: Query): number | undefined {
  const text = query.bytes('token');
  const fencingToken = parseCount(text) ?? 0;
  if (text === undefined) return undefined;
  if (fencingToken > 0) return fencingToken;
  throw new QuoinError('WRONG_ARGUMENTS', 'token must be a fencing token issued by a lock');
}

function parseMaxStaleness(query: Query): number | undefined {
  const text = query.text('maxStaleness');
  const maxStalenessMs = text === undefined ? undefined : parseDurationMs(text);
  if (text === undefined || maxStalenessMs !== undefined) return maxStalenessMs;
  throw new QuoinError('WRONG_ARGUMENTS', 'maxStaleness must be a duration with its unit, such as 500ms');
}

/** `?consistency=` and `?maxStaleness=`, in linearizable buckets. */
export function parseConsistencyQuery(query: Query, bucket: BucketDescription): ReadConsistency {
  const text = query.text('consistency');
  if (text !== undefined) checkConsistencySupport(bucket);
  const maxStalenessMs = parseMaxStaleness(query);
  if (maxStalenessMs !== undefined && text !== 'stale')
    throw new QuoinError('WRONG_ARGUMENTS', 'maxStaleness needs consistency=stale');
  if (text === undefined || text === 'linearizable') return 'linearizable';
  if (maxStalenessMs !== undefined) return { maxStalenessMs };
  if (text === 'follower' || text === 'stale') return text;
  throw new QuoinError('WRONG_ARGUMENTS', 'consistency must be linearizable, follower or stale');
}

/** `?r=` and `?w=`: how many replicas must answer a read or have a write, in eventual buckets. */
export function parseQuorumQuery(query: Query, bucket: BucketDescription): QuorumChoice | undefined {
  return chooseQuorum(bucket, parseReplicaCount(query, 'r'), parseReplicaCount(query, 'w'));
}

/** Text that is not a number becomes 0, which `chooseQuorum` rejects. */
function parseReplicaCount(query: Query, name: 'r' | 'w'): number | undefined {
  const text = query.text(name);
  if (text === undefined) return undefined;
  return /^[0-9]{1,3}$/.test(text) ? Number(text) : 0;
}
