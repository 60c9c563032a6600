/** `KV`: calls on one key, batches, lists of keys (`lists.ts`), watches (`watch.ts`), and sessions (`session.ts`). */
import type { ServerDuplexStream, ServerUnaryCall, sendUnaryData } from '@grpc/grpc-js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { ANY_VERSION } from '../../commands/internal/condition.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import type { Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { EACH_OPERATION } from '../auth/requirements.js';
import { commitSteps } from '../operations/commit.js';
import { checkFencingSupport } from '../operations/fencing.js';
import { startCommand, toQuoinError } from '../operations/gateway.js';
import { createServiceError, toServiceError } from './errors.js';
import type { GrpcGateway } from './gateway.js';
import { streamRange, streamScan } from './lists.js';
import type {
  BatchReply,
  BatchRequest,
  DeleteRequest,
  GetRequest,
  InsertRequest,
  OperationMessage,
  Result,
  SessionReply,
  SessionRequest,
} from './messages.js';
import { type GrpcMethod, type GrpcMethods, stream, unary } from './method.js';
import {
  type GrpcStoreCall,
  parseFencingTokenField,
  resolveBucket,
  toGrpcResult,
  toStoreCall,
} from './operations.js';
import { checkReplyBytes, countValueBytes } from './replies.js';
import { SessionStream } from './session.js';
import { streamWatch } from './watch.js';

/**
 * Builds the store call for an operation outside a session. Rejects `new_version`, because without a session a retried write
 * cannot be recognized.
 */
function toSingleCall(
  gateway: GrpcGateway,
  operation: OperationMessage,
  defaultBucket?: string,
): GrpcStoreCall {
  const call = toStoreCall(gateway, operation, defaultBucket);
  if (call.newVersion === 0) return call;
  throw new QuoinError('WRONG_ARGUMENTS', 'new_version is for the writes of sessions');
}

function startCall(gateway: GrpcGateway, call: GrpcStoreCall, onResult: (result: Result) => void): void {
  const complete = (reply: Reply): void => onResult(toGrpcResult(call.definition, reply));
  startCommand(gateway.node, call.bucket, call, call, { complete });
}

/** Defines a method that runs one operation and responds with the part of its result that `pick` selects. */
function defineKeyMethod<Request, Response>(
  kind: 'reads' | 'writes',
  toOperation: (request: Request) => OperationMessage,
  pick: (result: Result) => Response | undefined,
): GrpcMethod {
  return {
    needs: EACH_OPERATION,
    kind,
    handle(gateway, { request }: ServerUnaryCall<Request, Response>, callback: sendUnaryData<Response>) {
      try {
        startCall(gateway, toSingleCall(gateway, toOperation(request)), (result) => {
          const error = 'get' in result ? checkReplyBytes(result.get.value.length) : undefined;
          if (error !== undefined) callback(toServiceError(error));
          else if ('error' in result) callback(createServiceError(result.error));
          else callback(null, pick(result));
        });
      } catch (error) {
        callback(toServiceError(error));
      }
    },
  };
}

/** Runs all calls atomically, as one command in the group's log. */
async function runAtomically(
  gateway: GrpcGateway,
  bucket: BucketDescription,
  calls: readonly GrpcStoreCall[],
  fencingToken: number | undefined,
): Promise<readonly Result[]> {
  const steps = calls.map(({ definition, args, ifVersion }) => ({
    key: args[0]!,
    version: ifVersion,
    // A write's last argument is its condition. In a batch it applies to all operations, so the step has it instead.
    commands: [{ definition, args: ifVersion === undefined ? args : [...args.slice(0, -1), ANY_VERSION] }],
  }));
  const replies = await commitSteps(gateway, bucket, steps, {
    fencingToken,
    describeCrossSlot: (index) => `the keys of operations 0 and ${index} lie in different slots`,
  });
  if (replies === undefined)
    throw new QuoinError('CONDITION_FAILED', 'a key is not at the version asked for; nothing was done');
  return calls.map(({ definition }, index) => toGrpcResult(definition, replies[index]![0]!));
}

async function batch(gateway: GrpcGateway, request: BatchRequest): Promise<BatchReply> {
  const { operations } = request;
  const bucket = resolveBucket(gateway, request.bucket);
  const fencingToken = parseFencingTokenField(request.token);
  const rejection = fencingToken === undefined ? undefined : checkFencingSupport(bucket);
  if (rejection !== undefined) throw toQuoinError(rejection);
  if (operations.length > LIMITS.maxPostedOperations)
    throw new QuoinError(
      'REQUEST_TOO_LARGE',
      `at most ${LIMITS.maxPostedOperations} operations in one batch`,
    );
  const calls = operations.map((operation, index) => {
    const call = toSingleCall(gateway, operation, bucket.name);
    if (call.bucket !== bucket)
      throw new QuoinError('WRONG_ARGUMENTS', `operation ${index} names a different bucket than its batch`);
    if (call.fencingToken !== undefined)
      throw new QuoinError('WRONG_ARGUMENTS', 'set the token on the batch, not on its operations');
    return call;
  });
  if (calls.length === 0) return { results: [] };
  const results = getReplication(bucket).linearizable
    ? await runAtomically(gateway, bucket, calls, fencingToken)
    : await Promise.all(
        calls.map((call) => new Promise<Result>((resolve) => startCall(gateway, call, resolve))),
      );
  const hasWritten = calls.some(({ definition }) => definition.isWrite);
  const error = checkReplyBytes(countValueBytes(results), hasWritten);
  if (error !== undefined) throw toQuoinError(error);
  return { results };
}

export const KV_METHODS: GrpcMethods = {
  Get: defineKeyMethod(
    'reads',
    (get: GetRequest) => ({ get }),
    (result) => ('get' in result ? result.get : undefined),
  ),
  Insert: defineKeyMethod(
    'writes',
    (insert: InsertRequest) => ({ insert }),
    (result) => ('insert' in result ? result.insert : undefined),
  ),
  Delete: defineKeyMethod(
    'writes',
    (request: DeleteRequest) => ({ delete: request }),
    () => ({}),
  ),
  Batch: { ...unary(EACH_OPERATION, batch), kind: 'writes' },
  Scan: stream('scan', streamScan),
  Range: stream('scan', streamRange),
  Watch: stream('scan', streamWatch),
  Session: {
    needs: EACH_OPERATION,
    handle(gateway, call: ServerDuplexStream<SessionRequest, SessionReply>) {
      new SessionStream(gateway, call);
    },
  },
};
