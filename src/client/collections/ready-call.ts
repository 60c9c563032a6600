/** Waits until a blocking command would get something: `POST /v1/commands/{bucket}/ready`. */
import { HttpApiCall, unexpectedResponse } from '../calls/call.js';
import { parseJsonObject, parseProblemResponse } from '../transport/http-errors.js';
import type { HttpRequest, HttpResponse } from '../transport/http-exchange.js';
import type { EncodedCommand } from './command.js';
import { toCommandRequest } from './command-call.js';

/** If a node has not responded this long after the wait has ended, the call is retried on another node. */
const GRACE_MS = 1000;

export class ReadyCall extends HttpApiCall<boolean> {
  readonly #request: HttpRequest;
  readonly #waitMs: number;

  constructor(bucket: string, command: EncodedCommand, waitMs: number) {
    super();
    this.#request = {
      ...toCommandRequest(`/v1/commands/${bucket}/ready?wait=${waitMs}ms`, command),
      waits: true,
    };
    this.#waitMs = waitMs;
  }

  get isWrite(): boolean {
    return false;
  }

  get sizeBytes(): number {
    return this.#request.body?.length ?? 0;
  }

  override get idleTimeoutMs(): number {
    return this.#waitMs + GRACE_MS;
  }

  request(): HttpRequest {
    return this.#request;
  }

  decodeResponse(response: HttpResponse, url: string): boolean {
    if (response.status === 404) throw parseProblemResponse(response, url);
    const ready = parseJsonObject(response.body)?.ready;
    if (typeof ready !== 'boolean') throw unexpectedResponse('no result of the wait');
    return ready;
  }
}
