/**
 * Helps applications that expect Redis's databases 0 to 15 in a cluster that was created without them. In such a cluster a number
 * selects a different kind of bucket, or none, and some clients (ioredis) ignore the error of SELECT.
 */
import { isNumberedDatabase, REDIS_DATABASES } from '../../base/databases.js';
import { EMPTY, quoteArg } from '../../keyspace/arguments.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { invalidArgument } from './wire/messages.js';

const REMEDY =
  'for databases 0 to 15 as in Redis, make a cluster with `quoin up --preset redis` or `cluster.databases: 16`';

function isRedisDatabase(index: number): boolean {
  return index > 0 && index < REDIS_DATABASES;
}

/** Returns the error of SELECT for a number that no bucket has. It begins with Redis's text. */
export function describeMissingDatabase(index: number, buckets: readonly BucketDescription[]): ErrorReply {
  const wasDropped = buckets.some((bucket) => bucket.id > index && isNumberedDatabase(bucket));
  const hint = isRedisDatabase(index) && !wasDropped ? `; ${REMEDY}` : '';
  return invalidArgument(`DB index is out of range${hint}`);
}

/** Appends the hint to errors that a Redis database would not return, for a bucket that was selected by number. */
export function addDatabaseHint(error: ErrorReply, bucket: BucketDescription): ErrorReply {
  const { code, text } = error;
  if (!isRedisDatabase(bucket.id) || isNumberedDatabase(bucket)) return error;
  if (code === 'CROSS_SLOT' && bucket.slot === undefined)
    return new ErrorReply(
      code,
      `${text}; database ${bucket.id} is the bucket '${bucket.name}', whose keys are spread; ${REMEDY}`,
    );
  const isAboutReplication =
    code === 'READ_MODIFY_WRITE' ||
    (code === 'NOT_SUPPORTED' && !getReplication(bucket).linearizable && text.includes(`'${bucket.name}'`));
  return isAboutReplication ? new ErrorReply(code, `${text}; ${REMEDY}`) : error;
}

/** Returns the error of the commands on data that follow a refused SELECT. Their client may never have shown `cause`. */
export function describeFailedSelect(argument: Buffer | undefined, cause: ErrorReply): ErrorReply {
  return ErrorReply.of(
    'UNKNOWN_BUCKET',
    `this connection has no database until a SELECT succeeds, because SELECT '${quoteArg(argument ?? EMPTY)}' was refused: ${cause.text.replace(/^ERR /, '')}`,
  );
}
