/**
 * An increment that gives a new counter a time to live. It is one transaction that creates the key as 0 if it is absent and then
 * adds to it, so a counter never exists without its expiry, and an existing key keeps its own.
 */
import type { Request } from '../replication/request.js';
import { incrby } from '../store/commands/incrby.js';
import { quoinPut } from '../store/commands/quoin-put.js';
import { replicationOf } from '../store/replication/index.js';
import { ErrorReply, isArrayReply, type Reply } from '../store/reply.js';
import { encodeTransaction, type QueuedCommand } from '../store/transaction.js';
import type { BucketDescription } from '../store/types.js';
import { refusalOfToken } from './fenced-writes.js';

const ZERO = Buffer.from('0');
const ABSENT = Buffer.from('absent');

/** Returns the command that precedes INCRBY. Its reply is an error when the key exists, and is ignored. */
export function createCounter(bucket: BucketDescription, key: Buffer, ttlMs: Buffer): QueuedCommand {
  return { bucketId: bucket.id, definition: quoinPut, args: [key, ZERO, ttlMs, ABSENT] };
}

/** Returns the arguments of `quoin.exec`, or why the increment is rejected. `args` are those of INCRBY. */
export function encodeExpiringIncrement(
  bucket: BucketDescription,
  args: Request['args'],
  ttlMs: Buffer,
  token: number | undefined,
): readonly Buffer[] | ErrorReply {
  if (!replicationOf(bucket).linearizable)
    return ErrorReply.of(
      'READ_MODIFY_WRITE',
      `an increment needs a linearizable bucket; '${bucket.name}' is eventually consistent`,
    );
  const key = args[0]!;
  const creation = createCounter(bucket, key, ttlMs);
  return (
    quoinPut.validate?.(creation.args) ??
    incrby.validate?.(args) ??
    (token === undefined ? undefined : refusalOfToken(bucket)) ??
    encodeTransaction(key, [], [creation, { bucketId: bucket.id, definition: incrby, args }], token)
  );
}

/** Returns the reply of INCRBY, or the error of the whole transaction. */
export function findSum(reply: Reply): Reply {
  return isArrayReply(reply) ? (reply[1] ?? null) : reply;
}
