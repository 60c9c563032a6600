/**
 * Commits a transaction as one list of operations. Resolves when all are applied, and rejects with CONDITION_FAILED when none is.
 * It is sent as `QUOIN.COMMIT`, or over HTTP if it is large, the node lacks that command, or there is no connection.
 */

import {
  type CommitOperation,
  encodeCommitOperations,
  estimateCommitBytes,
  isCheckOperation,
} from '../../base/encoding/commit-operations.js';
import type { JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { type TransactionStep, toCommitOperations } from '../transactions/step.js';
import type { HttpRequest, HttpResponse } from '../transport/http-exchange.js';
import type { RespValue } from '../transport/resp-reader.js';
import { encodeBulkString, type RequestWriter } from '../transport/resp-writer.js';
import { REQUEST_ID_ARG_COUNT, type WriteRequestId } from '../transport/write-sessions.js';
import { unexpectedResponse } from './call.js';
import { encodeJsonBytes } from './http-encoding.js';
import { type EncodedBucketArgs, KeyCall, TOKEN_OPTION, VALUE_TOO_LONG } from './key-call.js';
import { operationsRequest, parseResults } from './operation-call.js';

const COMMAND = encodeBulkString('QUOIN.COMMIT');

function toJsonCondition(version: number | undefined): JsonObject {
  return version === 0 ? { ifAbsent: true } : { ifVersion: version };
}

function toJsonOperation(operation: CommitOperation): JsonObject {
  const { op } = operation;
  const key = encodeJsonBytes(operation.key);
  switch (op) {
    case 'check':
    case 'delete':
      return { op, key, ...toJsonCondition(operation.version) };
    case 'put': {
      const { value, ttlMs, version } = operation;
      const expiry =
        ttlMs === 'keep' ? { keepTtl: true } : { ttl: ttlMs === undefined ? undefined : `${ttlMs}ms` };
      return { op, key, value: encodeJsonBytes(value), ...expiry, ...toJsonCondition(version) };
    }
    case 'touch':
      return { op, key, ttl: `${operation.ttlMs}ms` };
    case 'command':
      return { op, key, name: operation.name, args: operation.args.map(encodeJsonBytes) };
    case 'checkRange':
      return { op, from: key, to: encodeJsonBytes(operation.to), count: operation.count };
  }
}

export class CommitCall extends KeyCall<true> {
  readonly #operations: readonly CommitOperation[];
  readonly #fencingToken: number | undefined;
  readonly #isWrite: boolean;
  /** A large commit is encoded only for HTTP. */
  readonly #encoded: Buffer | undefined;
  #request: HttpRequest | undefined;

  constructor(
    bucketArgs: EncodedBucketArgs,
    steps: readonly TransactionStep[],
    fencingToken: number | undefined,
  ) {
    super(bucketArgs, steps[0]?.key ?? '');
    const operations = toCommitOperations(steps);
    this.#operations = operations;
    this.#fencingToken = fencingToken;
    this.#isWrite = !operations.every(isCheckOperation);
    if (estimateCommitBytes(operations) <= LIMITS.maxPipelinedValueBytes)
      this.#encoded = encodeCommitOperations(operations);
  }

  override get operation(): string {
    return 'transaction';
  }

  get isWrite(): boolean {
    return this.#isWrite;
  }

  override get sizeBytes(): number {
    return (this.#encoded ?? this.request().body)?.length ?? 0;
  }

  override get isPipelined(): boolean {
    return this.#encoded !== undefined && super.isPipelined;
  }

  write(writer: RequestWriter, requestId: WriteRequestId | undefined): void {
    writer.begin(
      3 + (this.#fencingToken === undefined ? 0 : 2) + (requestId === undefined ? 0 : REQUEST_ID_ARG_COUNT),
    );
    writer.encoded(COMMAND);
    writer.encoded(this.bucketArgs.bucket);
    writer.bytes(this.#encoded!);
    if (this.#fencingToken !== undefined) {
      writer.encoded(TOKEN_OPTION);
      writer.number(this.#fencingToken);
    }
    requestId?.write(writer);
  }

  decodeReply(value: RespValue): true | typeof VALUE_TOO_LONG {
    if (value === 1) return true;
    // The node leaves this commit to HTTP, as it does with a long value.
    if (value === null) return VALUE_TOO_LONG;
    if (value !== 0) throw unexpectedResponse('no outcome of the commit');
    throw new QuoinError('CONDITION_FAILED', 'a key of the transaction has changed');
  }

  request(): HttpRequest {
    this.#request ??= operationsRequest(this.bucket, this.#operations.map(toJsonOperation), {
      token: this.#fencingToken,
    });
    return this.#request;
  }

  decodeResponse(response: HttpResponse): true {
    parseResults(response);
    return true;
  }
}
