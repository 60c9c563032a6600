/** What the state machine checks during a restore: the run of each of its writes, and its fence for tables and queues. */
import { getLevel } from '../../../base/levels.js';
import {
  describeRestoring,
  isStructureKey,
  RESTORE_FENCE_KEY,
  RESTORE_RUNS_LEVEL,
} from '../../../base/restore-mark.js';
import { isKeyword, parseCount, quoteArg } from '../../../keyspace/arguments.js';
import { ErrorReply, NULL_ARRAY, type Reply } from '../../../keyspace/reply.js';
import { findFirstKey } from '../../command-keys.js';
import type { CommandDefinition, ExecutionContext } from '../../definition.js';
import type { WatchedKey } from '../transaction.js';

export const FENCE_KEY = Buffer.from(RESTORE_FENCE_KEY);

function getBucketName({ control, bucketId = 0 }: ExecutionContext): string {
  return control?.getBucketName(bucketId) ?? '';
}

/** Returns an error if a later run has taken the bucket over. */
export function checkRun(context: ExecutionContext, runId: number): ErrorReply | undefined {
  if (runId >= (context.control?.findRestoreRun(context.bucketId ?? 0) ?? 0)) return undefined;
  return ErrorReply.of(
    'CONDITION_FAILED',
    `this restore into bucket '${getBucketName(context)}' was abandoned, or another one has taken over`,
  );
}

export interface WriteTerms {
  readonly runId: number;
  readonly overwrites: boolean;
  /** 0 means never. */
  readonly expiresAtMs: number;
}

/** Parses `run (KEEP|OVERWRITE) unix-time-milliseconds`, which begin at `at`. */
export function parseWriteTerms(args: readonly Buffer[], at: number): WriteTerms | undefined {
  const runId = parseCount(args[at]);
  const overwrites = isKeyword(args[at + 1]!, 'OVERWRITE');
  const expiresAtMs = parseCount(args[at + 2]);
  if (runId === undefined || expiresAtMs === undefined) return undefined;
  return overwrites || isKeyword(args[at + 1]!, 'KEEP') ? { runId, overwrites, expiresAtMs } : undefined;
}

export function keyDiffers(context: ExecutionContext, key: Buffer): ErrorReply {
  return ErrorReply.of(
    'BUCKET_NOT_EMPTY',
    `key '${quoteArg(key)}' of bucket '${getBucketName(context)}' has been written since the restore began, and differs from the backup`,
  );
}

function restoring(context: ExecutionContext): ErrorReply {
  return ErrorReply.of('RESTORING', describeRestoring(getBucketName(context), true));
}

/** Returns the reply to a transaction whose condition on this key has failed. A commit on a table or queue needs the fence absent. */
export function replyToFailedCondition(
  context: ExecutionContext,
  { key, version, absentSince }: WatchedKey,
): Reply {
  const isFenced = version === 0 && absentSince === undefined && key.equals(FENCE_KEY);
  return isFenced && getLevel(context) >= RESTORE_RUNS_LEVEL ? restoring(context) : NULL_ARRAY;
}

/** Returns whether the command may take, claim or renew a job. */
export function isWorkerCommand(definition: CommandDefinition, args: readonly Buffer[]): boolean {
  if (definition.category !== 'stream' || !definition.isWrite) return false;
  const key = findFirstKey(definition, args);
  return key !== undefined && isStructureKey(key);
}

/** Returns an error if the fence stands in the bucket of a worker's command. */
export function checkFence(context: ExecutionContext): ErrorReply | undefined {
  const { keyspace } = context;
  if (getLevel(context) < RESTORE_RUNS_LEVEL || keyspace.keyMapping?.areTogether !== true) return undefined;
  return keyspace.find(FENCE_KEY) === undefined ? undefined : restoring(context);
}
