/**
 * What all operations of a bucket share: the lookup of the bucket, the size limits, and the submission of a store command.
 *
 * This folder has each operation once. HTTP, gRPC, Slack and embedded nodes decode a request, call an operation, and encode its
 * result. The Redis protocol uses the same builders and checks, but submits through its connection, which keeps replies in order.
 */
import { ERRORS, type ErrorCode, QuoinError } from '../../base/errors.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { registeredCommand } from '../../commands/registry.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription, RequestId } from '../../keyspace/types.js';
import type { NodeServer, NodeState } from '../../node/types.js';
import type { Completion, QuorumChoice, ReadConsistency, RequestClient } from '../../replication/request.js';
import type { AccessControl } from '../auth/access-control.js';
import { submitFenced } from './fencing.js';

export interface EntryLimits {
  readonly maxKeyBytes: number;
  readonly maxValueBytes: number;
}

export interface Gateway extends EntryLimits {
  readonly node: NodeServer;
  readonly access: AccessControl;
}

/** A store command with the arguments after its name. */
export interface PreparedCommand {
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
}

/** Converts an error reply to an exception and strips the Redis error prefix from its message. */
export function toQuoinError(reply: ErrorReply): QuoinError {
  const prefix = `${ERRORS[reply.code].resp} `;
  const text = reply.text.startsWith(prefix) ? reply.text.slice(prefix.length) : reply.text;
  return new QuoinError(reply.code, text);
}

export interface SubmitOptions {
  readonly consistency?: ReadConsistency;
  readonly session?: RequestId | undefined;
  readonly quorum?: QuorumChoice | undefined;
  /** Fencing token: the command runs only while the token holds its lock. */
  readonly fencingToken?: number | undefined;
  readonly takesPackedReply?: boolean;
  /** For a command that may be a long read, which is not begun late for a client that has left. */
  readonly caller?: RequestClient | undefined;
}

/** Throws `QuoinError` if the arguments are invalid. */
export function validateCommand({ definition, args }: PreparedCommand): void {
  const error = definition.validate?.(args);
  if (error !== undefined) throw toQuoinError(error);
}

/** Submits a valid command without a promise. `completion` receives the reply, which may be an error. */
export function startCommand(
  node: NodeServer,
  bucket: BucketDescription,
  { definition, args }: PreparedCommand,
  { consistency = 'linearizable', session, quorum, fencingToken, takesPackedReply, caller }: SubmitOptions,
  completion: Completion,
): void {
  submitFenced(node, fencingToken, {
    definition,
    bucket,
    args,
    completion,
    consistency,
    ordered: false,
    session,
    quorum,
    takesPackedReply,
    caller,
  });
}

/** Validates and runs a command. An error reply rejects as `QuoinError`. */
export function executeCommand(
  { node }: Pick<Gateway, 'node'>,
  bucket: BucketDescription,
  command: PreparedCommand,
  options: SubmitOptions = {},
): Promise<Reply> {
  return new Promise((resolve, reject) => {
    validateCommand(command);
    startCommand(node, bucket, command, options, {
      complete: (reply) => (reply instanceof ErrorReply ? reject(toQuoinError(reply)) : resolve(reply)),
    });
  });
}

/** Like `executeCommand`, for a command given by its name. */
export function submit(
  gateway: Pick<Gateway, 'node'>,
  name: string,
  bucket: BucketDescription,
  args: readonly Buffer[],
  options?: SubmitOptions,
): Promise<Reply> {
  return executeCommand(gateway, bucket, { definition: registeredCommand(name), args }, options);
}

/** The code that says why a node does not serve. */
export function toPhaseErrorCode(phase: NodeState['phase']): ErrorCode {
  switch (phase) {
    case 'stopping':
      return 'SHUTTING_DOWN';
    case 'failed':
      return 'SYNC_FAILED';
    case 'starting':
      return 'STARTING';
    case 'serving':
      return 'NO_LEADER';
  }
}

export function requireBucket(gateway: Pick<Gateway, 'node'>, name: string): BucketDescription {
  const bucket = gateway.node.data.bucketByName(name);
  if (bucket !== undefined) return bucket;
  const { phase, reason } = gateway.node.status.state();
  // Without a cluster map the node cannot tell whether the bucket exists.
  if (phase !== 'serving') throw new QuoinError(toPhaseErrorCode(phase), reason || `the node is ${phase}`);
  throw new QuoinError('UNKNOWN_BUCKET', `no bucket '${name}'`);
}

export function checkKeySize({ maxKeyBytes }: EntryLimits, key: Buffer): Buffer {
  if (key.length > maxKeyBytes)
    throw new QuoinError(
      'KEY_TOO_LARGE',
      `the key has ${key.length} bytes, at most ${maxKeyBytes} are allowed`,
    );
  return key;
}

export function checkValueSize({ maxValueBytes }: EntryLimits, value: Buffer): Buffer {
  if (value.length > maxValueBytes)
    throw new QuoinError(
      'VALUE_TOO_LARGE',
      `the value has ${value.length} bytes, at most ${maxValueBytes} are allowed`,
    );
  return value;
}

export function unexpectedReply(command: string): QuoinError {
  return new QuoinError('INTERNAL', `${command} returned a reply of an unexpected shape`);
}
