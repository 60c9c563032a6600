/**
 * Redis commands on one key, with an idempotency key for writes. They are sent as `QUOIN.INCREMENT` and the like over the Redis
 * protocol, and as a list of one operation over HTTP.
 */
import type { JsonObject } from '../../base/encoding/json-values.js';
import type { Bytes } from '../bucket/bucket.js';
import type { KeyCallOptions } from '../bucket/bucket-transport.js';
import { parseJsonObject } from '../transport/http-errors.js';
import type { HttpRequest, HttpResponse } from '../transport/http-exchange.js';
import type { RespValue } from '../transport/resp-reader.js';
import { encodeBulkString, type RequestWriter } from '../transport/resp-writer.js';
import { REQUEST_ID_ARG_COUNT, type WriteRequestId } from '../transport/write-sessions.js';
import { unexpectedResponse } from './call.js';
import { decodeJsonBytes, encodeJsonBytes, formatQuery } from './http-encoding.js';
import { type EncodedBucketArgs, KeyCall, R_OPTION, TOKEN_OPTION, TTL_OPTION } from './key-call.js';

/** Builds the request for a list of operations, which linearizable buckets apply atomically. */
export function operationsRequest(
  bucket: string,
  operations: readonly JsonObject[],
  choice: Pick<KeyCallOptions, 'r' | 'token'> = {},
): HttpRequest {
  const { r, token: fencingToken } = choice;
  return {
    method: 'POST',
    path: `/v1/kv/${bucket}${formatQuery({ r, token: fencingToken })}`,
    headers: { 'content-type': 'application/json' },
    body: Buffer.from(JSON.stringify(operations)),
  };
}

/** The results of the operations, in their order. */
export function parseResults({ body }: HttpResponse): readonly JsonObject[] {
  const results = parseJsonObject(body)?.results;
  if (!Array.isArray(results)) throw unexpectedResponse('no list of results');
  return results as readonly JsonObject[];
}

/** Describes how one such command is encoded and decoded in both protocols. */
interface KeyOperation<Result> {
  /** The operation's name in traces. */
  readonly name: string;
  readonly command: Buffer;
  readonly isWrite: boolean;
  /** Returns the JSON fields of the operation, except for its key. `argument` is the command argument after the key. */
  toJsonFields(argument: number | undefined): JsonObject;
  decodeReply(value: RespValue): Result;
  decodeJsonResult(result: JsonObject): Result;
}

export const HAS: KeyOperation<boolean> = {
  name: 'has',
  command: encodeBulkString('QUOIN.HAS'),
  isWrite: false,
  toJsonFields: () => ({ op: 'has' }),
  decodeReply: (value) => value === 1,
  decodeJsonResult: ({ found }) => found === true,
};

export const INCREMENT: KeyOperation<number> = {
  name: 'increment',
  command: encodeBulkString('QUOIN.INCREMENT'),
  isWrite: true,
  toJsonFields: (by) => ({ op: 'increment', by }),
  decodeReply: Number,
  decodeJsonResult: ({ value }) => Number(value),
};

export const TAKE: KeyOperation<Buffer | undefined> = {
  name: 'getAndDelete',
  command: encodeBulkString('QUOIN.TAKE'),
  isWrite: true,
  toJsonFields: () => ({ op: 'take' }),
  decodeReply: (value) => (Buffer.isBuffer(value) ? value : undefined),
  decodeJsonResult: ({ found, value }) => (found === true ? decodeJsonBytes(value) : undefined),
};

export const TOUCH: KeyOperation<boolean> = {
  name: 'touch',
  command: encodeBulkString('QUOIN.TOUCH'),
  isWrite: true,
  toJsonFields: (ttlMs) => ({ op: 'touch', ttl: `${ttlMs}ms` }),
  decodeReply: (value) => value === 1,
  decodeJsonResult: ({ changed }) => changed === true,
};

export class OperationCall<Result> extends KeyCall<Result> {
  readonly #operation: KeyOperation<Result>;
  readonly #argument: number | undefined;
  readonly #ttlMs: number | undefined;
  readonly #r: number | undefined;
  readonly #fencingToken: number | undefined;

  /** `argument` follows the key in the command. `ttlMs` is the time to live of a counter that an increment creates. */
  constructor(
    bucketArgs: EncodedBucketArgs,
    operation: KeyOperation<Result>,
    key: Bytes,
    { ttlMs, r, token: fencingToken }: KeyCallOptions,
    argument?: number,
  ) {
    super(bucketArgs, key);
    this.#operation = operation;
    this.#argument = argument;
    this.#ttlMs = ttlMs;
    this.#r = r;
    this.#fencingToken = fencingToken;
  }

  override get operation(): string {
    return this.#operation.name;
  }

  get isWrite(): boolean {
    return this.#operation.isWrite;
  }

  write(writer: RequestWriter, requestId: WriteRequestId | undefined): void {
    const optionArgCount =
      (this.#ttlMs === undefined ? 0 : 2) +
      (this.#r === undefined ? 0 : 2) +
      (this.#fencingToken === undefined ? 0 : 2) +
      (requestId === undefined ? 0 : REQUEST_ID_ARG_COUNT);
    writer.begin(3 + (this.#argument === undefined ? 0 : 1) + optionArgCount);
    writer.encoded(this.#operation.command);
    writer.encoded(this.bucketArgs.bucket);
    writer.bytes(this.key);
    if (this.#argument !== undefined) writer.arg(String(this.#argument));
    if (this.#ttlMs !== undefined) {
      writer.encoded(TTL_OPTION);
      writer.number(this.#ttlMs);
    }
    if (this.#r !== undefined) {
      writer.encoded(R_OPTION);
      writer.number(this.#r);
    }
    if (this.#fencingToken !== undefined) {
      writer.encoded(TOKEN_OPTION);
      writer.number(this.#fencingToken);
    }
    requestId?.write(writer);
  }

  decodeReply(value: RespValue): Result {
    return this.#operation.decodeReply(value);
  }

  request(): HttpRequest {
    const ttl = this.#ttlMs === undefined ? {} : { ttl: `${this.#ttlMs}ms` };
    const operation = {
      ...this.#operation.toJsonFields(this.#argument),
      ...ttl,
      key: encodeJsonBytes(this.key),
    };
    return operationsRequest(this.bucketArgs.name, [operation], { r: this.#r, token: this.#fencingToken });
  }

  decodeResponse(response: HttpResponse): Result {
    const [result] = parseResults(response);
    if (result === undefined) throw unexpectedResponse('no result');
    return this.#operation.decodeJsonResult(result);
  }
}
