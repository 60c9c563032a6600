/**
 * A command on a hash, list, set, sorted set or stream, in Redis syntax. The typed handles of `quoin/client` and of embedded
 * nodes send all their methods this way: as `QUOIN.CALL`, as `POST /v1/commands/{bucket}`, or in a packet to the node's thread.
 * A transaction also sends `QUOIN.VERSION key` this way, before it reads a collection.
 * A worker sends `QUOIN.TAKE-JOBS`, and a table `QUOIN.READ-INDEX`, `QUOIN.MERGE-INDEX`, `QUOIN.COUNT-ROWS` and `QUOIN.READ-ROWS`.
 */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { checkArity } from '../../commands/arity.js';
import { keyCount, keyIndex, resolveKeyShape } from '../../commands/command-keys.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { parseCountQuery, quoinCountRows } from '../../commands/internal/quoin-count-rows.js';
import { quoinMergeIndex, toCoveringArguments } from '../../commands/internal/quoin-merge-index.js';
import { parseIndexQuery, quoinReadIndex } from '../../commands/internal/quoin-read-index.js';
import { parsePrefixQuery, quoinReadRows } from '../../commands/internal/quoin-read-rows.js';
import { quoinVersion } from '../../commands/internal/quoin-version.js';
import { commandByName } from '../../commands/registry.js';
import { quoinTakeJobs, toJobPrefix } from '../../commands/stream/quoin-take-jobs.js';
import { quoteArg } from '../../keyspace/arguments.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import {
  DoubleReply,
  ErrorReply,
  isArrayReply,
  MapReply,
  NestedMapReply,
  NullArray,
  PairsReply,
  type Reply,
  SetReply,
  SimpleString,
} from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { unsupportedCommandError } from '../../store/eventual/commands.js';
import { formatScore } from '../../types/scores.js';
import { type AccessControl, type Caller, checkCommandRights, checkRights } from '../auth/access-control.js';
import {
  checkKeySize,
  checkValueSize,
  type EntryLimits,
  type PreparedCommand,
  toQuoinError,
} from './gateway.js';

const CATEGORIES: ReadonlySet<string> = new Set(['hash', 'list', 'set', 'sorted-set', 'stream']);
/** The internal commands that a call may carry. */
const CARRIED = new Set([
  quoinTakeJobs,
  quoinVersion,
  quoinReadIndex,
  quoinMergeIndex,
  quoinCountRows,
  quoinReadRows,
]);
/** No command has a longer name. */
const LONGEST_NAME_BYTES = 64;

export interface CollectionCall extends PreparedCommand {
  /** The first of its keys. */
  readonly key: Buffer;
}

interface CollectionTarget {
  readonly bucket: BucketDescription;
  /** Fencing token: the write fails unless the token still holds its lock. */
  readonly fencingToken: number | undefined;
  readonly limits: EntryLimits;
}

function findDefinition(name: Buffer | undefined): CommandDefinition {
  if (name === undefined) throw new QuoinError('WRONG_ARGUMENTS', 'the command is missing');
  const definition = commandByName(name.toString('latin1', 0, LONGEST_NAME_BYTES).toLowerCase());
  if (
    definition !== undefined &&
    (definition.internal ? CARRIED.has(definition) : CATEGORIES.has(definition.category))
  )
    return definition;
  throw new QuoinError(
    'UNKNOWN_COMMAND',
    `'${quoteArg(name)}' is not a command on a hash, list, set, sorted set or stream`,
  );
}

export function checkArgCount(count: number): void {
  if (count > LIMITS.maxArguments)
    throw new QuoinError('REQUEST_TOO_LARGE', `a command has at most ${LIMITS.maxArguments} arguments`);
}

/** Validates everything except the user's rights. `argv` holds the command name and its arguments. Throws `QuoinError`. */
export function parseCollectionCall(
  argv: readonly Buffer[],
  { bucket, fencingToken, limits }: CollectionTarget,
): CollectionCall {
  checkArgCount(argv.length);
  const definition = findDefinition(argv[0]);
  const args = argv.slice(1);
  const error = getReplication(bucket).linearizable
    ? (checkArity(definition, args.length) ?? definition.validate?.(args))
    : unsupportedCommandError(definition, bucket);
  if (error !== undefined) throw toQuoinError(error);
  if (fencingToken !== undefined && !definition.isWrite)
    throw new QuoinError('WRONG_ARGUMENTS', `a token is for writes, and '${definition.name}' only reads`);
  const shape = resolveKeyShape(definition, args);
  const keys = keyCount(shape, args.length);
  if (keys === 0) throw new QuoinError('WRONG_ARGUMENTS', `'${definition.name}' needs a key here`);
  for (let n = 0; n < keys; n++) checkKeySize(limits, args[keyIndex(shape, n)]!);
  for (const arg of args) checkValueSize(limits, arg);
  return { definition, args, key: args[keyIndex(shape, 0)]! };
}

/** Like `parseCollectionCall`, for a step of a transaction: the command must write the one key that follows its name. */
export function parseCollectionWrite(
  argv: readonly Buffer[],
  bucket: BucketDescription,
  limits: EntryLimits,
): CollectionCall {
  const call = parseCollectionCall(argv, { bucket, fencingToken: undefined, limits });
  const { name, isWrite, internal, lastKey, getKeyShape } = call.definition;
  if (isWrite && !internal && lastKey === 1 && getKeyShape === undefined) return call;
  throw new QuoinError('WRONG_ARGUMENTS', `'${name}' is not a write to a single collection`);
}

/** The request does not name the jobs that it starts, so the caller needs the rights to all jobs of the queue. */
function checkWorkerRights(access: AccessControl, caller: Caller, bucket: string, key: Buffer): void {
  for (const right of ['xreadgroup', 'xack', 'xdel']) checkRights(access, caller, { right, bucket, key });
  const prefix = toJobPrefix(key);
  for (const right of ['get', 'set', 'del']) checkRights(access, caller, { right, bucket, prefix });
}

/** The request does not name the rows that it reads, so the caller needs the right to all rows of the table. */
function checkIndexRights(
  access: AccessControl,
  caller: Caller,
  bucket: string,
  args: readonly Buffer[],
): void {
  const query = parseIndexQuery(args);
  if (query instanceof ErrorReply) throw toQuoinError(query);
  const { key, catalogKey, rowPrefix, range } = query;
  if (range !== undefined) checkRights(access, caller, { right: 'scan', bucket });
  checkRights(access, caller, { right: 'get', bucket, key, prefix: range === undefined ? undefined : key });
  checkRights(access, caller, { right: 'get', bucket, key: catalogKey, prefix: Buffer.from(rowPrefix) });
}

/** A count by the primary key reads no row outside its prefix. */
function checkCountRights(
  access: AccessControl,
  caller: Caller,
  bucket: string,
  args: readonly Buffer[],
): void {
  const query = parseCountQuery(args);
  if (query instanceof ErrorReply) throw toQuoinError(query);
  const { key, catalogKey, rowPrefix, check } = query;
  checkRights(access, caller, { right: 'scan', bucket });
  checkRights(access, caller, { right: 'get', bucket, key, prefix: key });
  if (check !== undefined)
    checkRights(access, caller, { right: 'get', bucket, key: catalogKey, prefix: Buffer.from(rowPrefix) });
}

function checkRowRights(
  access: AccessControl,
  caller: Caller,
  bucket: string,
  args: readonly Buffer[],
): void {
  const query = parsePrefixQuery(args);
  if (query instanceof ErrorReply) throw toQuoinError(query);
  checkRights(access, caller, { right: 'scan', bucket });
  for (const prefix of query.prefixes) checkRights(access, caller, { right: 'get', bucket, prefix });
}

/** Like `parseCollectionCall`, and also checks the caller's rights. */
export function authorizeCollectionCall(
  access: AccessControl,
  caller: Caller,
  argv: readonly Buffer[],
  target: CollectionTarget,
): CollectionCall {
  const call = parseCollectionCall(argv, target);
  if (call.definition === quoinVersion)
    checkRights(access, caller, { right: 'exists', bucket: target.bucket.name, key: call.key });
  else if (call.definition === quoinTakeJobs) checkWorkerRights(access, caller, target.bucket.name, call.key);
  else if (call.definition === quoinReadIndex)
    checkIndexRights(access, caller, target.bucket.name, call.args);
  else if (call.definition === quoinMergeIndex)
    checkIndexRights(access, caller, target.bucket.name, toCoveringArguments(call.args));
  else if (call.definition === quoinCountRows)
    checkCountRights(access, caller, target.bucket.name, call.args);
  else if (call.definition === quoinReadRows) checkRowRights(access, caller, target.bucket.name, call.args);
  else checkCommandRights(access, caller, target.bucket.name, call);
  return call;
}

/** Converts a reply to RESP2 shapes. Integers above 2^53 lose precision. Throws if the reply contains an error. */
export function toPlainReply(reply: Reply): PlainReply {
  if (reply === null || typeof reply === 'number' || Buffer.isBuffer(reply)) return reply;
  if (isArrayReply(reply)) return reply.map(toPlainReply);
  if (typeof reply === 'bigint' || typeof reply === 'boolean') return Number(reply);
  if (reply instanceof NullArray) return null;
  if (reply instanceof DoubleReply) return Buffer.from(formatScore(reply.value));
  if (reply instanceof SimpleString) return Buffer.from(reply.text);
  if (reply instanceof SetReply) return reply.members.map(toPlainReply);
  if (reply instanceof PairsReply) return reply.pairs.flat().map(toPlainReply);
  if (reply instanceof NestedMapReply) return reply.entries.map(toPlainReply);
  if (reply instanceof MapReply) return reply.entries.flat().map(toPlainReply);
  if (reply instanceof ErrorReply) throw toQuoinError(reply);
  throw new QuoinError('INTERNAL', 'a reply of an unexpected shape');
}
