/**
 * The commit of a transaction of `quoin/client`, over the Redis protocol or from the application's thread.
 *
 * Invariant: a commit that writes becomes the same commands as over HTTP (`api/http/operation.ts`), and needs the same rights. A
 * retry gets the replies of its first attempt, whichever protocol and release has carried that.
 */
import {
  type CommitOperation,
  decodeCommitOperations,
  isCheckOperation,
} from '../../base/encoding/commit-operations.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { quoinVersion } from '../../commands/internal/quoin-version.js';
import { EMPTY } from '../../keyspace/arguments.js';
import { unpackOutermost } from '../../keyspace/packed-replies.js';
import { DroppedReply, ErrorReply, isArrayReply, NullArray, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { type AccessControl, type Caller, checkCommandRights, checkRights } from '../auth/access-control.js';
import { parseCollectionWrite } from './collection-call.js';
import { buildCommit, buildRangeCheck, type CommitStep } from './commit.js';
import { checkKeySize, type EntryLimits, type PreparedCommand, validateCommand } from './gateway.js';
import { buildDelete, buildPut, buildPutKeepingTtl, buildTouch } from './keys.js';
import { authorizeRangeCheck } from './visible-listing.js';

const RIGHTS = { check: 'exists', delete: 'del', put: 'set', touch: 'pexpire' };

interface CommitTarget {
  readonly bucket: BucketDescription;
  readonly limits: EntryLimits;
  readonly fencingToken: number | undefined;
  /** Whether even a commit that writes nothing goes through the log. */
  readonly needsLog?: boolean;
  /** The application of an embedded node has no login. It has all rights, and never retries. */
  readonly login?: { readonly access: AccessControl; readonly caller: Caller };
}

function toStep(
  operation: CommitOperation,
  { bucket, limits }: CommitTarget,
  isRemembered: boolean,
): CommitStep {
  if (operation.op === 'checkRange')
    return {
      key: EMPTY,
      commands: [buildRangeCheck(limits, bucket, operation.key, operation.to, operation.count)],
    };
  const key = checkKeySize(limits, operation.key);
  switch (operation.op) {
    case 'check':
      // Only a retry over HTTP needs a reply to a check.
      return {
        key,
        version: operation.version,
        commands: isRemembered ? [{ definition: quoinVersion, args: [key] }] : [],
      };
    case 'delete':
      return { key, version: operation.version, commands: [buildDelete(limits, { key })] };
    case 'put': {
      const { version, value, ttlMs } = operation;
      const commands =
        ttlMs === 'keep' ? buildPutKeepingTtl(limits, key, value) : [buildPut(limits, { key, value, ttlMs })];
      if (typeof ttlMs === 'number' && ttlMs > 0) validateCommand(commands[0]!);
      return { key, version, commands };
    }
    case 'touch': {
      const command = buildTouch(key, Buffer.from(String(operation.ttlMs)));
      validateCommand(command);
      return { key, commands: [command] };
    }
    case 'command':
      return {
        key,
        commands: [
          parseCollectionWrite([Buffer.from(operation.name), key, ...operation.args], bucket, limits),
        ],
      };
  }
}

/** Checks the rights to a step, and returns the step to run for this user. */
function authorizeStep(
  { op, key }: CommitOperation,
  step: CommitStep,
  { bucket, login }: CommitTarget,
): CommitStep {
  if (login === undefined) return step;
  const { access, caller } = login;
  const command = step.commands[0]!;
  if (op === 'checkRange') return { ...step, commands: [authorizeRangeCheck(login, bucket.name, command)] };
  if (op === 'command') checkCommandRights(access, caller, bucket.name, command);
  else checkRights(access, caller, { right: RIGHTS[op], bucket: bucket.name, key });
  return step;
}

/** Returns the store command for encoded operations. Throws `QuoinError` if one is invalid, too large or not permitted. */
export function parseClientCommit(encoded: Buffer, target: CommitTarget): PreparedCommand {
  const operations = decodeCommitOperations(encoded);
  const isRemembered = target.login !== undefined && !operations.every(isCheckOperation);
  let rangeKeys = 0;
  const steps = operations.map((operation) => {
    const step = authorizeStep(operation, toStep(operation, target, isRemembered), target);
    if (operation.op === 'checkRange') rangeKeys += operation.count;
    return step;
  });
  if (steps.length === 0) throw new QuoinError('WRONG_ARGUMENTS', 'a commit needs an operation');
  if (rangeKeys > LIMITS.maxPostedOperations)
    throw new QuoinError(
      'REQUEST_TOO_LARGE',
      `the ranges of a commit have at most ${LIMITS.maxPostedOperations} keys`,
    );
  const { bucket, fencingToken, needsLog = false } = target;
  const rollsBack = operations.some(({ op }) => op === 'command');
  return buildCommit(bucket, steps, { fencingToken, needsLog, rollsBack });
}

/** Reduces the replies of a commit to 1, to 0 if a condition has failed, or to an error. */
export function toCommitOutcome(packed: Reply): Reply {
  const replies = unpackOutermost(packed);
  if (replies instanceof NullArray) return 0;
  if (!isArrayReply(replies)) return replies;
  return replies.find((reply) => reply instanceof ErrorReply && !(reply instanceof DroppedReply)) ?? 1;
}
