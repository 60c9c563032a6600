/** A request about the cluster or its buckets, in JSON. */
import type { JsonObject } from '../../base/encoding/json-values.js';
import type { HttpRequest, HttpResponse } from '../transport/http-exchange.js';
import { parseJsonResponse } from '../transport/single-request.js';
import { HttpApiCall } from './call.js';

/** Resolves to the JSON of the response, or to an empty object if it has none. */
export class JsonCall extends HttpApiCall<JsonObject> {
  readonly #request: HttpRequest;

  constructor(method: HttpRequest['method'], path: string, body?: JsonObject) {
    super();
    this.#request = {
      method,
      path,
      headers: body === undefined ? {} : { 'content-type': 'application/json' },
      body: body && Buffer.from(JSON.stringify(body)),
    };
  }

  get isWrite(): boolean {
    return this.#request.method !== 'GET';
  }

  /** Cluster changes may take long and cannot be retried once they may have been applied, so they get the full timeout. */
  override get usesFullTimeout(): boolean {
    return this.isWrite;
  }

  get sizeBytes(): number {
    return this.#request.path.length + (this.#request.body?.length ?? 0);
  }

  request(): HttpRequest {
    return this.#request;
  }

  decodeResponse(response: HttpResponse, url: string): JsonObject {
    return parseJsonResponse(response, url);
  }
}
