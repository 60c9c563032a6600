/**
 * An increment that gives a new counter a time to live. It is one transaction that creates the key as 0 if it is absent and then
 * adds to it, so a counter never exists without its expiry, and an existing key keeps its own.
 */

import { encodePutArguments, quoinPut } from '../../commands/internal/quoin-put.js';
import { incrby } from '../../commands/string/incrby.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply, isArrayReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { encodeCommit } from './commit.js';
import type { PreparedCommand } from './gateway.js';

const ZERO = Buffer.from('0');
const ABSENT = Buffer.from('absent');

/** Returns the command that precedes INCRBY. Its reply is an error when the key exists, and is ignored. */
export function buildCounterCreation(key: Buffer, ttlMs: Buffer): PreparedCommand {
  return { definition: quoinPut, args: encodePutArguments(key, ZERO, ttlMs, ABSENT) };
}

/** Returns the arguments of `quoin.exec`, or why the increment is rejected. `args` are those of INCRBY. */
export function encodeExpiringIncrement(
  bucket: BucketDescription,
  args: readonly Buffer[],
  ttlMs: Buffer,
  fencingToken: number | undefined,
): readonly Buffer[] | ErrorReply {
  if (!getReplication(bucket).linearizable)
    return ErrorReply.of(
      'READ_MODIFY_WRITE',
      `an increment needs a linearizable bucket; '${bucket.name}' is eventually consistent`,
    );
  const key = args[0]!;
  const creation = buildCounterCreation(key, ttlMs);
  return (
    quoinPut.validate?.(creation.args) ??
    incrby.validate?.(args) ??
    encodeCommit(bucket, [{ key, commands: [creation, { definition: incrby, args }] }], { fencingToken })
  );
}

/** Returns the reply of INCRBY, or the error of the whole transaction. */
export function unwrapSum(reply: Reply): Reply {
  return isArrayReply(reply) ? (reply[1] ?? null) : reply;
}
