/** A call that `CallDispatcher` sends to the cluster. */

import { QuoinError } from '../../base/errors.js';
import type { NodeAddress } from '../discovery/node-selector.js';
import type { Attempt } from '../transport/attempts.js';
import { parseProblemResponse } from '../transport/http-errors.js';
import { type HttpRequest, type HttpResponse, NoResponseError } from '../transport/http-exchange.js';
import type { HttpTransport } from '../transport/http-transport.js';

export abstract class ClientCall<Result> {
  abstract get isWrite(): boolean;
  /** The memory that the call holds. */
  abstract get sizeBytes(): number;

  /**
   * The bucket whose keys the call accesses. Undefined for calls that manage the cluster or its buckets, where nodes do not
   * recognize a retried write.
   */
  get bucket(): string | undefined {
    return undefined;
  }

  /** The call's name in traces, or undefined if it has none. */
  get operation(): string | undefined {
    return undefined;
  }

  /** Whether the write is idempotent. */
  get isIdempotent(): boolean {
    return false;
  }

  /** Whether an eventual bucket would take the write, and recognize a retry by its version. */
  get needsVersion(): boolean {
    return false;
  }

  /** Whether a single attempt may use the call's whole timeout. */
  get usesFullTimeout(): boolean {
    return false;
  }

  /** How long to wait for one node to send anything, or undefined for the default attempt timeout. */
  get idleTimeoutMs(): number | undefined {
    return undefined;
  }

  /** Whether an attempt stays open after its idle timeout, so that its response still counts while other nodes are tried. */
  get isHedged(): boolean {
    return false;
  }

  /** The node to try first over HTTP. */
  get preferredNode(): NodeAddress | undefined {
    return undefined;
  }

  /** Rejects with a `QuoinError` if the node returns an error, and with `NoResponseError` if it does not respond. */
  abstract attempt(http: HttpTransport, attempt: Attempt): Promise<Result>;
}

/** A call to the HTTP API (`docs/reference/http.md`). */
export abstract class HttpApiCall<Result> extends ClientCall<Result> {
  abstract request(): HttpRequest;
  /** Decodes the response, which is either a success or the 404 for a missing key. `url` is the node's address. */
  abstract decodeResponse(response: HttpResponse, url: string): Result;

  async attempt(
    http: HttpTransport,
    { node, idleTimeoutMs, signal, requestId, onSilence }: Attempt,
  ): Promise<Result> {
    const request = this.request();
    const headers = { ...request.headers, ...requestId?.headers() };
    const response = await http.send(node, { ...request, headers, onSilence }, idleTimeoutMs, signal);
    if (response.status >= 300) {
      const problem = parseProblemResponse(response, node.url);
      // A load balancer sends such a response when its node has failed, which may be after the write.
      if (problem.code === 'PROTOCOL_ERROR' && response.status >= 500)
        throw new NoResponseError(`status ${response.status} without a reason`, true, problem);
      if (problem.code !== 'NOT_FOUND') throw problem;
    }
    return this.decodeResponse(response, node.url);
  }
}

export function unexpectedResponse(what: string): QuoinError {
  return new QuoinError('PROTOCOL_ERROR', `the node's answer has ${what}`);
}
