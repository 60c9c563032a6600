/**
 * Calls on one key. Each can be encoded for both protocols: as a pipelined Redis-protocol request and as an HTTP request. A call
 * holds copies of the application's arguments, since it may be retried.
 */

import { QuoinError } from '../../base/errors.js';
import { toExpiryDate } from '../../base/expiry-date.js';
import { LIMITS } from '../../base/limits.js';
import { computeSlot } from '../../base/slots.js';
import { type Bytes, copyToBuffer, type Entry } from '../bucket/bucket.js';
import type { KeyCallOptions } from '../bucket/bucket-transport.js';
import type { HttpRequest, HttpResponse } from '../transport/http-exchange.js';
import type { RespValue } from '../transport/resp-reader.js';
import { encodeBulkString, type RequestWriter } from '../transport/resp-writer.js';
import { REQUEST_ID_ARG_COUNT, type WriteRequestId } from '../transport/write-sessions.js';
import { HttpApiCall } from './call.js';
import { formatQuery, parseExpiryHeader, parseVersionHeader, percentEncode } from './http-encoding.js';

/** The result when the node returns only the length of a long value. The value is then fetched over HTTP, on a separate connection. */
export const VALUE_TOO_LONG: unique symbol = Symbol('too long');

/** Command names followed by the bucket name, RESP-encoded once per bucket. */
export class EncodedBucketArgs {
  readonly name: string;
  /** The encoded bucket name without a command. */
  readonly bucket: Buffer;
  readonly read: Buffer;
  readonly entry: Buffer;
  readonly write: Buffer;
  readonly remove: Buffer;
  readonly call: Buffer;

  constructor(name: string) {
    this.name = name;
    this.bucket = encodeBulkString(name);
    const encode = (command: string): Buffer => Buffer.concat([encodeBulkString(command), this.bucket]);
    this.read = encode('QUOIN.READ');
    this.entry = encode('QUOIN.ENTRY');
    this.write = encode('QUOIN.WRITE');
    this.remove = encode('QUOIN.REMOVE');
    this.call = encode('QUOIN.CALL');
  }
}

export const R_OPTION = encodeBulkString('R');
const W_OPTION = encodeBulkString('W');
export const TTL_OPTION = encodeBulkString('TTL');
export const TOKEN_OPTION = encodeBulkString('TOKEN');
const IF_OPTION = encodeBulkString('IF');
const ABSENT = encodeBulkString('absent');

function unexpected(): QuoinError {
  return new QuoinError('PROTOCOL_ERROR', "the node's answer has an unexpected form");
}

export abstract class KeyCall<Result> extends HttpApiCall<Result> {
  readonly bucketArgs: EncodedBucketArgs;
  readonly key: Buffer;
  readonly slot: number;

  constructor(bucketArgs: EncodedBucketArgs, key: Bytes) {
    super();
    this.bucketArgs = bucketArgs;
    this.key = copyToBuffer(key);
    this.slot = computeSlot(this.key);
  }

  override get bucket(): string {
    return this.bucketArgs.name;
  }

  get sizeBytes(): number {
    return this.key.length;
  }

  /** Whether the call may use the pipelined RESP connection. Otherwise it goes only over HTTP. */
  get isPipelined(): boolean {
    return this.sizeBytes <= LIMITS.maxPipelinedValueBytes;
  }

  /** Writes the whole request of the Redis protocol. */
  abstract write(writer: RequestWriter, requestId: WriteRequestId | undefined): void;
  /** Decodes the RESP reply. Throws PROTOCOL_ERROR if it is malformed. */
  abstract decodeReply(value: RespValue): Result | typeof VALUE_TOO_LONG;

  protected httpRequest(
    method: HttpRequest['method'],
    query: Readonly<Record<string, string | number | undefined>>,
    headers: Readonly<Record<string, string>> = {},
    body?: Buffer,
  ): HttpRequest {
    const path = `/v1/kv/${this.bucketArgs.name}/${percentEncode(this.key)}${formatQuery(query)}`;
    return { method, path, headers, body };
  }
}

abstract class ReadingCall<Result> extends KeyCall<Result> {
  readonly #choice: KeyCallOptions;

  constructor(bucketArgs: EncodedBucketArgs, key: Bytes, choice: KeyCallOptions) {
    super(bucketArgs, key);
    this.#choice = choice;
  }

  override get operation(): string {
    return 'get';
  }

  get isWrite(): boolean {
    return false;
  }

  /** A stale read does not need the leader, so it goes to any node over HTTP. */
  override get isPipelined(): boolean {
    return this.#choice.maxStalenessMs === undefined;
  }

  protected abstract get command(): Buffer;

  write(writer: RequestWriter): void {
    const { r } = this.#choice;
    writer.begin(r === undefined ? 3 : 5);
    writer.encoded(this.command);
    writer.bytes(this.key);
    if (r === undefined) return;
    writer.encoded(R_OPTION);
    writer.number(r);
  }

  request(): HttpRequest {
    const { r, maxStalenessMs } = this.#choice;
    const staleness =
      maxStalenessMs === undefined ? {} : { consistency: 'stale', maxStaleness: `${maxStalenessMs}ms` };
    return this.httpRequest('GET', { r, ...staleness });
  }
}

function decodeEntry(response: HttpResponse): Entry | undefined {
  if (response.status === 404) return undefined;
  return {
    value: response.body,
    version: parseVersionHeader(response),
    expiresAt: parseExpiryHeader(response),
  };
}

export class ReadCall extends ReadingCall<Buffer | undefined> {
  protected get command(): Buffer {
    return this.bucketArgs.read;
  }

  decodeReply(value: RespValue): Buffer | undefined | typeof VALUE_TOO_LONG {
    if (value === null) return undefined;
    if (typeof value === 'number') return VALUE_TOO_LONG;
    if (!Buffer.isBuffer(value)) throw unexpected();
    return value;
  }

  decodeResponse(response: HttpResponse): Buffer | undefined {
    return decodeEntry(response)?.value;
  }
}

export class EntryCall extends ReadingCall<Entry | undefined> {
  protected get command(): Buffer {
    return this.bucketArgs.entry;
  }

  decodeReply(response: RespValue): Entry | undefined | typeof VALUE_TOO_LONG {
    if (response === null) return undefined;
    const [value, version, expiresAtMs] = Array.isArray(response) ? response : [];
    if (typeof value === 'number') return VALUE_TOO_LONG;
    if (!Buffer.isBuffer(value) || typeof version !== 'number' || typeof expiresAtMs !== 'number')
      throw unexpected();
    return { value, version, expiresAt: toExpiryDate(expiresAtMs) };
  }

  decodeResponse(response: HttpResponse): Entry | undefined {
    return decodeEntry(response);
  }
}

function toConditionHeaders({ expected }: KeyCallOptions): Readonly<Record<string, string>> {
  if (expected === undefined) return {};
  if (expected === 'absent') return { 'if-none-match': '*' };
  return { 'if-match': expected === 'present' ? '*' : `"${expected}"` };
}

/** Resolves to the new version. */
export class WriteCall extends KeyCall<number> {
  readonly #value: Buffer;
  readonly #choice: KeyCallOptions;

  constructor(bucketArgs: EncodedBucketArgs, key: Bytes, value: Bytes, choice: KeyCallOptions) {
    super(bucketArgs, key);
    this.#value = copyToBuffer(value);
    this.#choice = choice;
  }

  override get operation(): string {
    return 'set';
  }

  override get needsVersion(): boolean {
    return this.#choice.expected === undefined;
  }

  get isWrite(): boolean {
    return true;
  }

  override get sizeBytes(): number {
    return this.key.length + this.#value.length;
  }

  override get isPipelined(): boolean {
    return super.isPipelined && this.#choice.expected !== 'present';
  }

  write(writer: RequestWriter, requestId: WriteRequestId | undefined): void {
    const options = countWriteOptionArgs(this.#choice);
    writer.begin(4 + options + (requestId === undefined ? 0 : REQUEST_ID_ARG_COUNT));
    writer.encoded(this.bucketArgs.write);
    writer.bytes(this.key);
    writer.bytes(this.#value);
    if (options > 0) encodeWriteOptions(writer, this.#choice);
    requestId?.write(writer);
  }

  decodeReply(value: RespValue): number {
    if (typeof value !== 'number') throw unexpected();
    return value;
  }

  request(): HttpRequest {
    const { ttlMs, w, token: fencingToken } = this.#choice;
    const ttl = ttlMs === undefined ? undefined : `${ttlMs}ms`;
    return this.httpRequest(
      'PUT',
      { ttl, w, token: fencingToken },
      toConditionHeaders(this.#choice),
      this.#value,
    );
  }

  decodeResponse(response: HttpResponse): number {
    return parseVersionHeader(response);
  }
}

/** Resolves to whether there was something to remove. */
export class RemoveCall extends KeyCall<boolean> {
  readonly #choice: KeyCallOptions;

  constructor(bucketArgs: EncodedBucketArgs, key: Bytes, choice: KeyCallOptions) {
    super(bucketArgs, key);
    this.#choice = choice;
  }

  override get operation(): string {
    return 'delete';
  }

  override get needsVersion(): boolean {
    return this.#choice.expected === undefined;
  }

  get isWrite(): boolean {
    return true;
  }

  write(writer: RequestWriter, requestId: WriteRequestId | undefined): void {
    const optionArgCount = countWriteOptionArgs(this.#choice);
    writer.begin(3 + optionArgCount + (requestId === undefined ? 0 : REQUEST_ID_ARG_COUNT));
    writer.encoded(this.bucketArgs.remove);
    writer.bytes(this.key);
    encodeWriteOptions(writer, this.#choice);
    requestId?.write(writer);
  }

  decodeReply(value: RespValue): boolean {
    if (value !== 0 && value !== 1) throw unexpected();
    return value === 1;
  }

  request(): HttpRequest {
    const { w, token: fencingToken } = this.#choice;
    return this.httpRequest('DELETE', { w, token: fencingToken }, toConditionHeaders(this.#choice));
  }

  decodeResponse({ status }: HttpResponse): boolean {
    return status !== 404;
  }
}

function countWriteOptionArgs({ ttlMs, w, expected, token: fencingToken }: KeyCallOptions): number {
  return [ttlMs, w, expected, fencingToken].reduce<number>(
    (count, option) => (option === undefined ? count : count + 2),
    0,
  );
}

function encodeWriteOptions(
  writer: RequestWriter,
  { ttlMs, w, expected, token: fencingToken }: KeyCallOptions,
): void {
  if (ttlMs !== undefined) {
    writer.encoded(TTL_OPTION);
    writer.number(ttlMs);
  }
  if (w !== undefined) {
    writer.encoded(W_OPTION);
    writer.number(w);
  }
  if (fencingToken !== undefined) {
    writer.encoded(TOKEN_OPTION);
    writer.number(fencingToken);
  }
  if (expected === undefined) return;
  writer.encoded(IF_OPTION);
  if (typeof expected === 'number') writer.number(expected);
  else writer.encoded(ABSENT);
}
