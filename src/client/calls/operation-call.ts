/**
 * Redis commands on one key, with an idempotency key for writes. They are sent as `QUOIN.INCREMENT` and the like over the Redis
 * protocol, and as a list of one operation over HTTP.
 */
import type { JsonObject } from '../../base/json-values.js';
import type { Bytes } from '../bucket/bucket.js';
import type { KeyCallOptions } from '../bucket/bucket-transport.js';
import { jsonObjectOf } from '../transport/http-errors.js';
import type { HttpAnswer, HttpRequest } from '../transport/http-exchange.js';
import type { RespValue } from '../transport/resp-reader.js';
import { encodedWord, type RequestWriter } from '../transport/resp-writer.js';
import { STAMP_WORDS, type WriteStamp } from '../transport/write-sessions.js';
import { unexpectedAnswer } from './call.js';
import { jsonBytes, keyIn, queryOf } from './http-encoding.js';
import { type BucketWords, KeyCall, R, TOKEN, TTL } from './key-call.js';

/** Builds the request for a list of operations, which linearizable buckets apply atomically. */
export function operationsRequest(
  bucket: string,
  operations: readonly JsonObject[],
  choice: Pick<KeyCallOptions, 'r' | 'token'> = {},
): HttpRequest {
  const { r, token } = choice;
  return {
    method: 'POST',
    path: `/v1/kv/${bucket}${queryOf({ r, token })}`,
    headers: { 'content-type': 'application/json' },
    body: Buffer.from(JSON.stringify(operations)),
  };
}

/** The results of the operations, in their order. */
export function resultsIn({ body }: HttpAnswer): readonly JsonObject[] {
  const results = jsonObjectOf(body)?.results;
  if (!Array.isArray(results)) throw unexpectedAnswer('no list of results');
  return results as readonly JsonObject[];
}

/** Describes how one such command is encoded and decoded in both protocols. */
interface KeyOperation<Result> {
  /** The operation's name in traces. */
  readonly name: string;
  readonly command: Buffer;
  readonly isWrite: boolean;
  /** Returns the JSON fields of the operation, except for its key. `argument` is the command argument after the key. */
  fieldsOf(argument: number | undefined): JsonObject;
  resultOf(value: RespValue): Result;
  resultIn(result: JsonObject): Result;
}

export const HAS: KeyOperation<boolean> = {
  name: 'has',
  command: encodedWord('QUOIN.HAS'),
  isWrite: false,
  fieldsOf: () => ({ op: 'has' }),
  resultOf: (value) => value === 1,
  resultIn: ({ found }) => found === true,
};

export const INCREMENT: KeyOperation<number> = {
  name: 'increment',
  command: encodedWord('QUOIN.INCREMENT'),
  isWrite: true,
  fieldsOf: (by) => ({ op: 'increment', by }),
  resultOf: Number,
  resultIn: ({ value }) => Number(value),
};

export const TAKE: KeyOperation<Buffer | undefined> = {
  name: 'getAndDelete',
  command: encodedWord('QUOIN.TAKE'),
  isWrite: true,
  fieldsOf: () => ({ op: 'take' }),
  resultOf: (value) => (Buffer.isBuffer(value) ? value : undefined),
  resultIn: ({ found, value }) => (found === true ? keyIn(value) : undefined),
};

export const TOUCH: KeyOperation<boolean> = {
  name: 'touch',
  command: encodedWord('QUOIN.TOUCH'),
  isWrite: true,
  fieldsOf: (ttlMs) => ({ op: 'touch', ttl: `${ttlMs}ms` }),
  resultOf: (value) => value === 1,
  resultIn: ({ changed }) => changed === true,
};

export class OperationCall<Result> extends KeyCall<Result> {
  readonly #operation: KeyOperation<Result>;
  readonly #argument: number | undefined;
  readonly #ttlMs: number | undefined;
  readonly #r: number | undefined;
  readonly #token: number | undefined;

  /** `argument` follows the key in the command. `ttlMs` is the time to live of a counter that an increment creates. */
  constructor(
    words: BucketWords,
    operation: KeyOperation<Result>,
    key: Bytes,
    { ttlMs, r, token }: KeyCallOptions,
    argument?: number,
  ) {
    super(words, key);
    this.#operation = operation;
    this.#argument = argument;
    this.#ttlMs = ttlMs;
    this.#r = r;
    this.#token = token;
  }

  override get operation(): string {
    return this.#operation.name;
  }

  get isWrite(): boolean {
    return this.#operation.isWrite;
  }

  write(writer: RequestWriter, stamp: WriteStamp | undefined): void {
    const optionWords =
      (this.#ttlMs === undefined ? 0 : 2) +
      (this.#r === undefined ? 0 : 2) +
      (this.#token === undefined ? 0 : 2) +
      (stamp === undefined ? 0 : STAMP_WORDS);
    writer.begin(3 + (this.#argument === undefined ? 0 : 1) + optionWords);
    writer.encoded(this.#operation.command);
    writer.encoded(this.words.bucket);
    writer.bytes(this.key);
    if (this.#argument !== undefined) writer.word(String(this.#argument));
    if (this.#ttlMs !== undefined) {
      writer.encoded(TTL);
      writer.number(this.#ttlMs);
    }
    if (this.#r !== undefined) {
      writer.encoded(R);
      writer.number(this.#r);
    }
    if (this.#token !== undefined) {
      writer.encoded(TOKEN);
      writer.number(this.#token);
    }
    stamp?.write(writer);
  }

  resultOf(value: RespValue): Result {
    return this.#operation.resultOf(value);
  }

  request(): HttpRequest {
    const ttl = this.#ttlMs === undefined ? {} : { ttl: `${this.#ttlMs}ms` };
    const operation = { ...this.#operation.fieldsOf(this.#argument), ...ttl, key: jsonBytes(this.key) };
    return operationsRequest(this.words.name, [operation], { r: this.#r, token: this.#token });
  }

  resultOfAnswer(answer: HttpAnswer): Result {
    const [result] = resultsIn(answer);
    if (result === undefined) throw unexpectedAnswer('no result');
    return this.#operation.resultIn(result);
  }
}
