/**
 * How HTTP, gRPC and Slack requests reach the node: each becomes one of the store's commands, and its reply a Promise. The Redis
 * protocol has its own, faster path (`resp/connection.ts`).
 */
import { ERRORS, type ErrorCode, QuoinError } from '../base/errors.js';
import type { Completion, QuorumChoice, ReadConsistency } from '../replication/request.js';
import type { NodeServer, NodeState } from '../server/types.js';
import { commandByName } from '../store/registry.js';
import { ErrorReply, type Reply } from '../store/reply.js';
import type { BucketDescription, SessionStamp } from '../store/types.js';
import type { AccessControl } from './access/access-control.js';
import { submitUnder } from './fenced-writes.js';

export interface Gateway {
  readonly node: NodeServer;
  readonly maxKeyBytes: number;
  readonly maxValueBytes: number;
  readonly access: AccessControl;
}

/** Converts an error reply to an exception and strips the Redis error prefix from its message. */
export function errorOfReply(reply: ErrorReply): QuoinError {
  const word = `${ERRORS[reply.code].resp} `;
  const text = reply.text.startsWith(word) ? reply.text.slice(word.length) : reply.text;
  return new QuoinError(reply.code, text);
}

export interface SubmitOptions {
  readonly consistency?: ReadConsistency;
  readonly session?: SessionStamp | undefined;
  readonly quorum?: QuorumChoice | undefined;
  /** Fencing token: the command runs only while the token holds its lock. */
  readonly token?: number | undefined;
}

class PromisedReply implements Completion {
  readonly promise: Promise<Reply>;
  #resolve: (reply: Reply) => void = () => undefined;
  #reject: (error: Error) => void = () => undefined;

  constructor() {
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  complete(reply: Reply): void {
    if (reply instanceof ErrorReply) this.#reject(errorOfReply(reply));
    else this.#resolve(reply);
  }
}

/** Carries out one of the store's internal commands. Error replies reject as `QuoinError`. */
export function submit(
  gateway: Pick<Gateway, 'node'>,
  command: string,
  bucket: BucketDescription,
  args: readonly Buffer[],
  options: SubmitOptions = {},
): Promise<Reply> {
  const definition = commandByName(command);
  if (definition === undefined) throw new QuoinError('INTERNAL', `no command ${command}`);
  const refusal = definition.validate?.(args);
  if (refusal !== undefined) throw errorOfReply(refusal);
  const completion = new PromisedReply();
  submitUnder(gateway.node, options.token, {
    definition,
    bucket,
    args,
    completion,
    consistency: options.consistency ?? 'linearizable',
    ordered: false,
    session: options.session,
    quorum: options.quorum,
  });
  return completion.promise;
}

/** The code that says why a node does not serve. */
export function codeOfPhase(phase: NodeState['phase']): ErrorCode {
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

export function bucketNamed(gateway: Pick<Gateway, 'node'>, name: string): BucketDescription {
  const bucket = gateway.node.data.bucketByName(name);
  if (bucket !== undefined) return bucket;
  const { phase, reason } = gateway.node.status.state();
  // Without a cluster map the node cannot tell whether the bucket exists.
  if (phase !== 'serving') throw new QuoinError(codeOfPhase(phase), reason || `the node is ${phase}`);
  throw new QuoinError('UNKNOWN_BUCKET', `no bucket '${name}'`);
}

export function checkKey(gateway: Pick<Gateway, 'maxKeyBytes'>, key: Buffer): Buffer {
  if (key.length > gateway.maxKeyBytes)
    throw new QuoinError(
      'KEY_TOO_LARGE',
      `the key has ${key.length} bytes, at most ${gateway.maxKeyBytes} are allowed`,
    );
  return key;
}

export function checkValue(gateway: Pick<Gateway, 'maxValueBytes'>, value: Buffer): Buffer {
  if (value.length > gateway.maxValueBytes)
    throw new QuoinError(
      'VALUE_TOO_LARGE',
      `the value has ${value.length} bytes, at most ${gateway.maxValueBytes} are allowed`,
    );
  return value;
}

export function unexpectedReply(command: string): QuoinError {
  return new QuoinError('INTERNAL', `${command} gave a reply of an unexpected shape`);
}

export interface StoredValue {
  readonly value: Buffer;
  readonly version: number | bigint;
  readonly expiresAtMs: number;
}

/** Reads the reply of `quoin.get`. */
export function storedValue(reply: unknown): StoredValue | undefined {
  if (reply === null) return undefined;
  if (Array.isArray(reply)) {
    const [value, version, expiresAtMs] = reply as readonly unknown[];
    if (Buffer.isBuffer(value) && isVersion(version) && typeof expiresAtMs === 'number')
      return { value, version, expiresAtMs };
  }
  throw unexpectedReply('quoin.get');
}

export function isVersion(value: unknown): value is number | bigint {
  return typeof value === 'number' || typeof value === 'bigint';
}
