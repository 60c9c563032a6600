/**
 * Commits conditions and commands on keys of one slot as one entry of the log. No command runs if a condition fails or the fencing
 * token has lost its lock. A commit that has only conditions is a linearizable read instead.
 *
 * A commit on a table or queue has one more condition, which needs no right: the bucket has no fence of a restore.
 */

import { QuoinError } from '../../base/errors.js';
import { getKeyMapping } from '../../base/key-mapping.js';
import { LIMITS } from '../../base/limits.js';
import { isStructureKey, RESTORE_FENCE_KEY } from '../../base/restore-mark.js';
import { quoinAtomic } from '../../commands/internal/quoin-atomic.js';
import { quoinCheckRange } from '../../commands/internal/quoin-check-range.js';
import { quoinVersion } from '../../commands/internal/quoin-version.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import { quoinExecRo } from '../../commands/internal/scripts/quoin-exec-ro.js';
import {
  encodeTransaction,
  type TransactionCommand,
  type WatchedKey,
} from '../../commands/internal/transaction.js';
import { EMPTY } from '../../keyspace/arguments.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply, isArrayReply, NullArray, type Reply } from '../../keyspace/reply.js';
import { checkWriteBytes } from '../../keyspace/reply-admission.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { sizeOfArguments } from '../../replication/request.js';
import { checkFencingSupport } from './fencing.js';
import {
  checkKeySize,
  type EntryLimits,
  executeCommand,
  type Gateway,
  type PreparedCommand,
  type SubmitOptions,
  toQuoinError,
  unexpectedReply,
} from './gateway.js';

const RESTORE_FENCE = Buffer.from(RESTORE_FENCE_KEY);

/** The condition and the commands for one key. */
export interface CommitStep {
  readonly key: Buffer;
  /** The version that the key must have, or 0 if the key must be absent. */
  readonly version?: number | undefined;
  readonly commands: readonly PreparedCommand[];
}

interface CommitOptions extends Pick<SubmitOptions, 'session' | 'fencingToken'> {
  /** Whether a command that fails undoes the others. */
  readonly rollsBack?: boolean;
  /** Whether even a commit that has only conditions goes through the log. */
  readonly needsLog?: boolean;
  /** Returns the protocol's own message for a step whose key is in another slot than the first. */
  readonly describeCrossSlot?: (index: number) => string;
}

/** Builds the condition that a range has `count` keys. An empty `to` means no upper bound. Throws `QuoinError`. */
export function buildRangeCheck(
  limits: EntryLimits,
  bucket: BucketDescription,
  from: Buffer,
  to: Buffer,
  count: number,
): PreparedCommand {
  if (!getKeyMapping(bucket).areTogether)
    throw new QuoinError(
      'NOT_SUPPORTED',
      `a transaction can read a range only in a bucket with keys: 'together'; the keys of '${bucket.name}' are spread`,
    );
  if (!Number.isInteger(count) || count < 0 || count > LIMITS.maxPostedOperations)
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `the count of a range must be a whole number from 0 to ${LIMITS.maxPostedOperations}`,
    );
  // The bound that follows a key is one byte longer than that key.
  for (const bound of [from, to]) checkKeySize(limits, bound.subarray(1));
  return { definition: quoinCheckRange, args: [from, to, Buffer.from(String(count))] };
}

/** Returns the arguments of `quoin.exec`, which include the fencing token, or the error that rejects the commit. */
export function encodeCommit(
  bucket: BucketDescription,
  steps: readonly CommitStep[],
  { fencingToken, describeCrossSlot, rollsBack }: CommitOptions,
): Buffer[] | ErrorReply {
  const error = fencingToken === undefined ? undefined : checkFencingSupport(bucket);
  if (error !== undefined) return error;
  const keyMapping = getKeyMapping(bucket);
  const routingKey = steps[0]?.key ?? EMPTY;
  const slot = keyMapping.computeSlot(routingKey);
  const stray = steps.findIndex(({ key }) => keyMapping.computeSlot(key) !== slot);
  if (stray > 0)
    return ErrorReply.of(
      'CROSS_SLOT',
      describeCrossSlot?.(stray) ?? 'the keys of a transaction must live in one slot',
    );
  const bucketId = bucket.id;
  const watched: WatchedKey[] = [];
  const commands: TransactionCommand[] = [];
  // `node/routing/restore-errors.ts` expects this condition to be the first.
  if (keyMapping.areTogether && steps.some(({ key }) => isStructureKey(key)))
    watched.push({ bucketId, key: RESTORE_FENCE, version: 0 });
  for (const step of steps) {
    if (step.version !== undefined) watched.push({ bucketId, key: step.key, version: step.version });
    for (const { definition, args } of step.commands) commands.push({ bucketId, definition, args });
  }
  // Encoding copies the arguments, so their size is checked first.
  const tooLarge = checkWriteBytes(commands.reduce((sum, { args }) => sum + sizeOfArguments(args), 0));
  if (tooLarge !== undefined) return tooLarge;
  if (rollsBack === true) commands.unshift({ bucketId, definition: quoinAtomic, args: [routingKey] });
  return encodeTransaction(routingKey, watched, commands, fencingToken);
}

function hasOnlyConditions({ commands }: CommitStep): boolean {
  return commands.every(({ definition }) => definition === quoinVersion || definition === quoinCheckRange);
}

/** Returns the store command for a commit. Throws `QuoinError`. */
export function buildCommit(
  bucket: BucketDescription,
  steps: readonly CommitStep[],
  options: CommitOptions,
): PreparedCommand {
  const args = encodeCommit(bucket, steps, options);
  if (args instanceof ErrorReply) throw toQuoinError(args);
  const mayRead = options.needsLog !== true && getReplication(bucket).linearizable;
  if (mayRead && steps.length > 0 && steps.every(hasOnlyConditions)) {
    const readArgs = [...steps.map(({ key }) => key), args[1]!];
    // A larger request is sent in chunks, which are writes.
    if (sizeOfArguments(readArgs) <= LIMITS.maxWholeValueBytes)
      return { definition: quoinExecRo, args: readArgs };
  }
  return { definition: quoinExec, args };
}

/** Resolves to the replies of each step's commands, which may be errors, or to undefined if a condition failed. */
export async function commitSteps(
  gateway: Pick<Gateway, 'node'>,
  bucket: BucketDescription,
  steps: readonly CommitStep[],
  options: CommitOptions = {},
): Promise<Reply[][] | undefined> {
  const command = buildCommit(bucket, steps, options);
  const session = command.definition.isWrite ? options.session : undefined;
  const reply = await executeCommand(gateway, bucket, command, { session });
  if (reply instanceof NullArray) return undefined;
  // A retry gets the reply of its first attempt, which over the Redis protocol was a command outside a transaction.
  const replies = options.session === undefined || isArrayReply(reply) ? reply : [reply];
  let next = options.rollsBack === true ? 1 : 0;
  const count = steps.reduce((sum, { commands }) => sum + commands.length, next);
  if (!isArrayReply(replies) || replies.length !== count) throw unexpectedReply('quoin.exec');
  return steps.map(({ commands }) => commands.map(() => replies[next++]!));
}
