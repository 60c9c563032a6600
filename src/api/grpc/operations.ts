/**
 * Parses the message of an operation on one key (`operations/translation.ts`), and converts its reply. Single calls, batches and
 * sessions share this, so an operation has the same result in each.
 */
import { QuoinError } from '../../base/errors.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { quoinDelete } from '../../commands/internal/quoin-delete.js';
import { quoinGet } from '../../commands/internal/quoin-get.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { QuorumChoice, ReadConsistency } from '../../replication/request.js';
import { checkConsistencySupport, chooseQuorum } from '../operations/consistency.js';
import {
  type PreparedCommand,
  requireBucket,
  unexpectedReply,
  validateCommand,
} from '../operations/gateway.js';
import { decodeStoredValue, isVersion } from '../operations/keys.js';
import { checkOperationRights, type StoreOperation, translateOperation } from '../operations/translation.js';
import { toErrorMessage } from './errors.js';
import type { GrpcGateway } from './gateway.js';
import type { DeleteRequest, InsertRequest, OperationMessage, Result } from './messages.js';

/** An operation as a command of the store. */
export interface GrpcStoreCall extends PreparedCommand {
  readonly bucket: BucketDescription;
  readonly consistency: ReadConsistency;
  readonly quorum: QuorumChoice | undefined;
  /** The version that the key must have, or 0 if the key must be absent. The condition is also encoded in `args`. */
  readonly ifVersion: number | undefined;
  /** The version of the write in an eventual bucket, or 0 to let the coordinator choose one. */
  readonly newVersion: number;
  /** Fencing token: the write fails unless the token still holds its lock. */
  readonly fencingToken: number | undefined;
}

const EMPTY = Buffer.alloc(0);
const CONSISTENCIES: readonly ReadConsistency[] = ['linearizable', 'follower', 'stale'];

/** Returns a bytes field as a Buffer. The codec decodes an omitted field as an empty array. */
export const fieldToBuffer = (bytes: Uint8Array): Buffer => (Buffer.isBuffer(bytes) ? bytes : EMPTY);

export function wholeNumber(name: string, value: number): number {
  if (!Number.isSafeInteger(value)) throw new QuoinError('WRONG_ARGUMENTS', `${name} must be less than 2^53`);
  return value;
}

/** An empty name stands for the default bucket. */
export function resolveBucket(gateway: GrpcGateway, name: string): BucketDescription {
  return requireBucket(gateway, name === '' ? 'default' : name);
}

export function parseGrpcConsistency(value: number, bucket: BucketDescription): ReadConsistency {
  if (value === 0) return 'linearizable';
  const consistency = CONSISTENCIES[value];
  if (consistency === undefined) throw new QuoinError('WRONG_ARGUMENTS', `consistency has no value ${value}`);
  checkConsistencySupport(bucket);
  return consistency;
}

function parseIfVersion(ifVersion: number | undefined): number | undefined {
  if (ifVersion === 0)
    throw new QuoinError('WRONG_ARGUMENTS', 'if_version must be the version of a key, which is above 0');
  return ifVersion === undefined ? undefined : wholeNumber('if_version', ifVersion);
}

/** Parses a fencing token field, in which 0 means no token. */
export function parseFencingTokenField(fencingToken: number): number | undefined {
  return fencingToken === 0 ? undefined : wholeNumber('token', fencingToken);
}

function writeCall(
  command: PreparedCommand,
  bucket: BucketDescription,
  { w, newVersion, token: fencingToken }: InsertRequest | DeleteRequest,
  ifVersion: number | undefined,
): GrpcStoreCall {
  validateCommand(command);
  return {
    definition: command.definition,
    bucket,
    args: command.args,
    consistency: 'linearizable',
    quorum: chooseQuorum(bucket, undefined, w),
    ifVersion,
    newVersion: wholeNumber('new_version', newVersion),
    fencingToken: parseFencingTokenField(fencingToken),
  };
}

/**
 * Translates an operation to a store command. `defaultBucket` applies if the operation names no bucket. Throws `QuoinError` if
 * the operation is invalid or not permitted.
 */
export function toStoreCall(
  gateway: GrpcGateway,
  operation: OperationMessage,
  defaultBucket = '',
): GrpcStoreCall {
  const { get, insert, delete: removal } = operation;
  if (get !== undefined) {
    const bucket = resolveBucket(gateway, get.bucket || defaultBucket);
    const key = fieldToBuffer(get.key);
    const { definition, args } = translateOperation({ op: 'get', key }, gateway, bucket)[0]!;
    checkOperationRights(gateway.viewer, bucket.name, 'get', key);
    return {
      definition,
      bucket,
      args,
      consistency: parseGrpcConsistency(get.consistency, bucket),
      quorum: chooseQuorum(bucket, get.r, undefined),
      ifVersion: undefined,
      newVersion: 0,
      fencingToken: undefined,
    };
  }
  if (insert !== undefined) {
    const bucket = resolveBucket(gateway, insert.bucket || defaultBucket);
    const key = fieldToBuffer(insert.key);
    checkOperationRights(gateway.viewer, bucket.name, 'put', key);
    const { ifAbsent, ifVersion, ttlMs } = insert;
    const put: StoreOperation<'put'> = {
      op: 'put',
      key,
      value: fieldToBuffer(insert.value),
      condition: parseIfVersion(ifVersion) ?? (ifAbsent === true ? 'absent' : 'any'),
      ttlMs: ttlMs === undefined ? undefined : wholeNumber('ttl_ms', ttlMs),
    };
    const command = translateOperation(put, gateway, bucket)[0]!;
    return writeCall(command, bucket, insert, ifAbsent === true ? 0 : ifVersion);
  }
  if (removal !== undefined) {
    const bucket = resolveBucket(gateway, removal.bucket || defaultBucket);
    const key = fieldToBuffer(removal.key);
    checkOperationRights(gateway.viewer, bucket.name, 'delete', key);
    const condition = parseIfVersion(removal.ifVersion);
    const command = translateOperation({ op: 'delete', key, condition }, gateway, bucket)[0]!;
    return writeCall(command, bucket, removal, condition);
  }
  throw new QuoinError('WRONG_ARGUMENTS', 'an operation must be get, insert or delete');
}

const NO_SUCH_KEY = new QuoinError('NOT_FOUND', 'no such key');
const ABSENT_RESULT: Result = { error: toErrorMessage(NO_SUCH_KEY) };
const DELETED: Result = { delete: {} };

/** Converts the store's reply to a `Result` message. */
export function toGrpcResult(definition: CommandDefinition, reply: Reply): Result {
  if (reply instanceof ErrorReply) return { error: toErrorMessage(reply) };
  if (definition === quoinGet) {
    const stored = decodeStoredValue(reply);
    if (stored === undefined) return ABSENT_RESULT;
    const { value, expiresAtMs } = stored;
    const version = Number(stored.version);
    // Fields with their default value need not be sent.
    return { get: expiresAtMs === 0 ? { value, version } : { value, version, expiresAtMs } };
  }
  if (definition === quoinDelete) return reply === 0 ? ABSENT_RESULT : DELETED;
  return isVersion(reply)
    ? { insert: { version: Number(reply) } }
    : { error: toErrorMessage(unexpectedReply(definition.name)) };
}
