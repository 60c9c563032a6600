/**
 * The commit of a transaction of `quoin/client`, over the Redis protocol or from the application's thread.
 *
 * Invariant: a commit that writes keeps all commands of its operations (`translation.ts`), because a retry over HTTP needs their
 * replies.
 */
import {
  type CommitOperation,
  decodeCommitOperations,
  isCheckOperation,
} from '../../base/encoding/commit-operations.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { EMPTY } from '../../keyspace/arguments.js';
import { unpackOutermost } from '../../keyspace/packed-replies.js';
import { DroppedReply, ErrorReply, isArrayReply, NullArray, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { buildCommit } from './commit.js';
import { checkKeySize, type EntryLimits, type PreparedCommand, validateCommand } from './gateway.js';
import { authorizeStep, needsRollback, type OperationStep, translateOperation } from './translation.js';
import type { Viewer } from './visible-listing.js';

interface CommitTarget {
  readonly bucket: BucketDescription;
  readonly limits: EntryLimits;
  readonly fencingToken: number | undefined;
  /** Whether even a commit that writes nothing goes through the log. */
  readonly needsLog?: boolean;
  /** The application of an embedded node has no login. It has all rights, and never retries. */
  readonly login?: Viewer;
}

function toStep(
  operation: CommitOperation,
  { bucket, limits }: CommitTarget,
  isRemembered: boolean,
): OperationStep {
  const { op } = operation;
  const key = op === 'checkRange' ? EMPTY : checkKeySize(limits, operation.key);
  const commands = op === 'check' && !isRemembered ? [] : translateOperation(operation, limits, bucket);
  // The encoding leaves only a TTL that may be invalid.
  if ('ttlMs' in operation && typeof operation.ttlMs === 'number' && operation.ttlMs > 0)
    validateCommand(commands[0]!);
  return { op, key, version: 'version' in operation ? operation.version : undefined, commands };
}

/** Returns the store command for encoded operations. Throws `QuoinError` if one is invalid, too large or not permitted. */
export function parseClientCommit(encoded: Buffer, target: CommitTarget): PreparedCommand {
  const operations = decodeCommitOperations(encoded);
  const { bucket, fencingToken, login, needsLog = false } = target;
  const isRemembered = login !== undefined && !operations.every(isCheckOperation);
  let rangeKeys = 0;
  const steps = operations.map((operation) => {
    const step = toStep(operation, target, isRemembered);
    if (operation.op === 'checkRange') rangeKeys += operation.count;
    return login === undefined ? step : authorizeStep(login, bucket.name, step);
  });
  if (steps.length === 0) throw new QuoinError('WRONG_ARGUMENTS', 'a commit needs an operation');
  if (rangeKeys > LIMITS.maxPostedOperations)
    throw new QuoinError(
      'REQUEST_TOO_LARGE',
      `the ranges of a commit have at most ${LIMITS.maxPostedOperations} keys`,
    );
  return buildCommit(bucket, steps, { fencingToken, needsLog, rollsBack: needsRollback(steps) });
}

/** Reduces the replies of a commit to 1, to 0 if a condition has failed, or to an error. */
export function toCommitOutcome(packed: Reply): Reply {
  const replies = unpackOutermost(packed);
  if (replies instanceof NullArray) return 0;
  if (!isArrayReply(replies)) return replies;
  return replies.find((reply) => reply instanceof ErrorReply && !(reply instanceof DroppedReply)) ?? 1;
}
