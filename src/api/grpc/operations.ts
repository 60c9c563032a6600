/**
 * Translates an operation on one key from its message to the store's command and back. Single calls, batches and sessions share this, so an operation
 * has the same result in each.
 */
import { QuoinError } from '../../base/errors.js';
import type { QuorumChoice, ReadConsistency, Request } from '../../replication/request.js';
import type { CommandDefinition } from '../../store/command.js';
import { quoinDelete } from '../../store/commands/quoin-delete.js';
import { quoinGet } from '../../store/commands/quoin-get.js';
import { quoinPut } from '../../store/commands/quoin-put.js';
import { replicationOf } from '../../store/replication/index.js';
import { ErrorReply, type Reply } from '../../store/reply.js';
import type { BucketDescription } from '../../store/types.js';
import { submitUnder } from '../fenced-writes.js';
import {
  bucketNamed,
  checkKey,
  checkValue,
  errorOfReply,
  isVersion,
  storedValue,
  unexpectedReply,
} from '../gateway.js';
import { refusalOfReplicas } from '../quorum-choice.js';
import { errorMessageOf } from './failures.js';
import type { GrpcGateway } from './gateway.js';
import type { DeleteRequest, InsertRequest, Operation, Result } from './messages.js';

/** An operation as a command of the store. */
export interface StoreCall {
  readonly definition: CommandDefinition;
  readonly bucket: BucketDescription;
  readonly args: readonly Buffer[];
  readonly consistency: ReadConsistency;
  readonly quorum: QuorumChoice | undefined;
  /** The version that the key must have, or 0 if the key must be absent. The condition is also encoded in `args`. */
  readonly ifVersion: number | undefined;
  /** The version of the write in an eventual bucket, or 0 to let the coordinator choose one. */
  readonly newVersion: number;
  /** Fencing token: the write fails unless the token still holds its lock. */
  readonly token: number | undefined;
}

const EMPTY = Buffer.alloc(0);
const ANY = Buffer.from('any');
const ABSENT = Buffer.from('absent');
const OWN_TTL = Buffer.from('-1');
const CONSISTENCIES: readonly ReadConsistency[] = ['linearizable', 'follower', 'stale'];

/** Returns a bytes field as a Buffer. The codec decodes an omitted field as an empty array. */
export const bytesOf = (bytes: Uint8Array): Buffer => (Buffer.isBuffer(bytes) ? bytes : EMPTY);

export function wholeNumber(name: string, value: number): number {
  if (!Number.isSafeInteger(value)) throw new QuoinError('WRONG_ARGUMENTS', `${name} must be less than 2^53`);
  return value;
}

/** An empty name stands for the default bucket. */
export function bucketOf(gateway: GrpcGateway, name: string): BucketDescription {
  return bucketNamed(gateway, name === '' ? 'default' : name);
}

export function consistencyOf(value: number, bucket: BucketDescription): ReadConsistency {
  if (value === 0) return 'linearizable';
  const consistency = CONSISTENCIES[value];
  if (consistency === undefined) throw new QuoinError('WRONG_ARGUMENTS', `consistency has no value ${value}`);
  if (!replicationOf(bucket).linearizable)
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `consistency is for linearizable buckets; in '${bucket.name}' r says how many replicas answer`,
    );
  return consistency;
}

function quorumOf(name: 'r' | 'w', replicas: number | undefined, bucket: BucketDescription) {
  if (replicas === undefined) return undefined;
  const refusal = refusalOfReplicas(name, replicas, bucket);
  if (refusal !== undefined) throw new QuoinError('WRONG_ARGUMENTS', refusal);
  return { [name]: replicas };
}

function versionCondition(ifVersion: number | undefined): Buffer | undefined {
  if (ifVersion === undefined) return undefined;
  if (ifVersion === 0)
    throw new QuoinError('WRONG_ARGUMENTS', 'if_version must be the version of a key, which is above 0');
  return Buffer.from(String(wholeNumber('if_version', ifVersion)));
}

function insertArguments(gateway: GrpcGateway, request: InsertRequest): Buffer[] {
  const { key, value, ttlMs, ifAbsent, ifVersion } = request;
  const condition = versionCondition(ifVersion) ?? (ifAbsent === true ? ABSENT : ANY);
  return [
    checkKey(gateway, bytesOf(key)),
    checkValue(gateway, bytesOf(value)),
    ttlMs === undefined ? OWN_TTL : Buffer.from(String(wholeNumber('ttl_ms', ttlMs))),
    condition,
  ];
}

/** Parses a fencing token field, in which 0 means no token. */
export function tokenIn(token: number): number | undefined {
  return token === 0 ? undefined : wholeNumber('token', token);
}

function writeCall(
  definition: CommandDefinition,
  bucket: BucketDescription,
  { w, newVersion, token }: InsertRequest | DeleteRequest,
  args: readonly Buffer[],
  ifVersion: number | undefined,
): StoreCall {
  const refusal = definition.validate?.(args);
  if (refusal !== undefined) throw errorOfReply(refusal);
  return {
    definition,
    bucket,
    args,
    consistency: 'linearizable',
    quorum: quorumOf('w', w, bucket),
    ifVersion,
    newVersion: wholeNumber('new_version', newVersion),
    token: tokenIn(token),
  };
}

/**
 * Translates an operation to a store command. `defaultBucket` applies if the operation names no bucket. Throws `QuoinError` if
 * the operation is invalid or not permitted.
 */
export function storeCallOf(gateway: GrpcGateway, operation: Operation, defaultBucket = ''): StoreCall {
  const { get, insert, delete: removal } = operation;
  if (get !== undefined) {
    const bucket = bucketOf(gateway, get.bucket || defaultBucket);
    const key = checkKey(gateway, bytesOf(get.key));
    gateway.check({ right: 'get', bucket: bucket.name, key });
    return {
      definition: quoinGet,
      bucket,
      args: [key],
      consistency: consistencyOf(get.consistency, bucket),
      quorum: quorumOf('r', get.r, bucket),
      ifVersion: undefined,
      newVersion: 0,
      token: undefined,
    };
  }
  if (insert !== undefined) {
    const bucket = bucketOf(gateway, insert.bucket || defaultBucket);
    gateway.check({ right: 'set', bucket: bucket.name, key: bytesOf(insert.key) });
    const ifVersion = insert.ifAbsent === true ? 0 : insert.ifVersion;
    return writeCall(quoinPut, bucket, insert, insertArguments(gateway, insert), ifVersion);
  }
  if (removal !== undefined) {
    const bucket = bucketOf(gateway, removal.bucket || defaultBucket);
    gateway.check({ right: 'del', bucket: bucket.name, key: bytesOf(removal.key) });
    const args = [checkKey(gateway, bytesOf(removal.key)), versionCondition(removal.ifVersion) ?? ANY];
    return writeCall(quoinDelete, bucket, removal, args, removal.ifVersion);
  }
  throw new QuoinError('WRONG_ARGUMENTS', 'an operation must be get, insert or delete');
}

/** Hands a call to the node. */
export function submitCall(
  gateway: GrpcGateway,
  call: StoreCall,
  rest: Pick<Request, 'completion' | 'ordered' | 'session'>,
): void {
  const { definition, bucket, args, consistency, quorum, token } = call;
  submitUnder(gateway.node, token, { definition, bucket, args, consistency, quorum, ...rest });
}

const NO_SUCH_KEY = new QuoinError('NOT_FOUND', 'no such key');
const ABSENT_RESULT: Result = { error: errorMessageOf(NO_SUCH_KEY) };
const DELETED: Result = { delete: {} };

/** Converts the store's reply to a `Result` message. */
export function resultOf(definition: CommandDefinition, reply: Reply): Result {
  if (reply instanceof ErrorReply) return { error: errorMessageOf(reply) };
  if (definition === quoinGet) {
    const stored = storedValue(reply);
    if (stored === undefined) return ABSENT_RESULT;
    const { value, expiresAtMs } = stored;
    const version = Number(stored.version);
    // Fields with their default value need not be sent.
    return { get: expiresAtMs === 0 ? { value, version } : { value, version, expiresAtMs } };
  }
  if (definition === quoinDelete) return reply === 0 ? ABSENT_RESULT : DELETED;
  return isVersion(reply)
    ? { insert: { version: Number(reply) } }
    : { error: errorMessageOf(unexpectedReply(definition.name)) };
}
