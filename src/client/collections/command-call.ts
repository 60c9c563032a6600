/** A command of a typed handle over the network: `QUOIN.CALL` over the Redis protocol, `POST /v1/commands/{bucket}` over HTTP. */

import { type PlainReply, replyToJson } from '../../base/encoding/plain-reply.js';
import { decodeJsonBytes, formatQuery } from '../calls/http-encoding.js';
import { type EncodedBucketArgs, KeyCall, TOKEN_OPTION } from '../calls/key-call.js';
import type { NodeAddress } from '../discovery/node-selector.js';
import type { Attempt } from '../transport/attempts.js';
import { parseJsonObject, parseProblemResponse } from '../transport/http-errors.js';
import type { HttpRequest, HttpResponse } from '../transport/http-exchange.js';
import type { HttpTransport } from '../transport/http-transport.js';
import { parseErrorReply } from '../transport/resp-errors.js';
import { RespError, type RespValue } from '../transport/resp-reader.js';
import type { RequestWriter } from '../transport/resp-writer.js';
import { REQUEST_ID_ARG_COUNT, type WriteRequestId } from '../transport/write-sessions.js';
import type { CollectionCommand, EncodedCommand } from './command.js';

/** The overhead counted per argument, so that a command with very many empty arguments also counts as large. */
const ARG_OVERHEAD_BYTES = 8;

export function decodeRespReply(value: RespValue): PlainReply {
  if (Array.isArray(value)) return value.map(decodeRespReply);
  if (value instanceof RespError) throw parseErrorReply(value);
  if (typeof value === 'string') return Buffer.from(value);
  return typeof value === 'bigint' ? Number(value) : value;
}

function decodeJsonReply(value: unknown): PlainReply {
  if (value === null || typeof value === 'number') return value;
  return Array.isArray(value) ? value.map(decodeJsonReply) : decodeJsonBytes(value);
}

export function toCommandRequest(path: string, { name, args }: EncodedCommand): HttpRequest {
  const body = Buffer.from(JSON.stringify([name, ...args.map(replyToJson)]));
  return { method: 'POST', path, headers: { 'content-type': 'application/json' }, body };
}

export class CollectionCommandCall extends KeyCall<PlainReply> {
  readonly #command: CollectionCommand;
  readonly #fencingToken: number | undefined;
  readonly #sizeBytes: number;

  constructor(bucketArgs: EncodedBucketArgs, command: CollectionCommand, fencingToken: number | undefined) {
    super(bucketArgs, command.key);
    this.#command = command;
    this.#fencingToken = fencingToken;
    this.#sizeBytes = command.args.reduce((sum, { length }) => sum + length + ARG_OVERHEAD_BYTES, 0);
  }

  override get operation(): string {
    return this.#command.name;
  }

  get isWrite(): boolean {
    return this.#command.isWrite;
  }

  override get sizeBytes(): number {
    return this.#sizeBytes;
  }

  override get isPipelined(): boolean {
    return super.isPipelined && this.#command.isBulky !== true && !this.isHedged;
  }

  override get isHedged(): boolean {
    return this.#command.hedgeAfterMs !== undefined;
  }

  override get isIdempotent(): boolean {
    return this.isHedged;
  }

  override get idleTimeoutMs(): number | undefined {
    return this.#command.hedgeAfterMs;
  }

  override get preferredNode(): NodeAddress | undefined {
    return this.#command.affinity?.node;
  }

  override async attempt(http: HttpTransport, attempt: Attempt): Promise<PlainReply> {
    const reply = await super.attempt(http, attempt);
    const { affinity } = this.#command;
    if (affinity !== undefined) affinity.node = attempt.node;
    return reply;
  }

  write(writer: RequestWriter, requestId: WriteRequestId | undefined): void {
    const { name, args } = this.#command;
    const optionArgCount =
      (this.#fencingToken === undefined ? 0 : 2) + (requestId === undefined ? 0 : REQUEST_ID_ARG_COUNT);
    writer.begin(3 + optionArgCount + args.length);
    writer.encoded(this.bucketArgs.call);
    if (this.#fencingToken !== undefined) {
      writer.encoded(TOKEN_OPTION);
      writer.number(this.#fencingToken);
    }
    requestId?.write(writer);
    writer.arg(name);
    for (const arg of args) writer.bytes(arg);
  }

  decodeReply(value: RespValue): PlainReply {
    return decodeRespReply(value);
  }

  request(): HttpRequest {
    const request = toCommandRequest(
      `/v1/commands/${this.bucketArgs.name}${formatQuery({ token: this.#fencingToken })}`,
      this.#command,
    );
    return { ...request, waits: this.isHedged };
  }

  decodeResponse(response: HttpResponse, url: string): PlainReply {
    // Here a 404 does not mean a missing key: the node is too old to have this route.
    if (response.status === 404) throw parseProblemResponse(response, url);
    return decodeJsonReply(parseJsonObject(response.body)?.reply);
  }
}
