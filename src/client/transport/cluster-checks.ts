/**
 * Asks HTTP servers for the id of their cluster before they get a request. A server is asked again after a failure or a pause,
 * because its port may have a new owner. So a request that cannot be retried is also kept from a node that has hung for a while.
 */
import type { NodeAddress } from '../discovery/node-selector.js';
import { parseJsonObject, parseProblemResponse } from './http-errors.js';
import { type HttpRequest, type HttpResponse, NoResponseError } from './http-exchange.js';
import { PROBE_REQUEST, parseRedirect, parseRedirectCluster } from './proxy-redirects.js';

const MAX_PAUSE_MS = 3000;

type Send = (request: HttpRequest) => Promise<HttpResponse>;

export interface PinnedCluster {
  readonly clusterId: string;
  /** The server that has just reported this id. */
  readonly responder: NodeAddress;
}

export class ClusterChecks {
  readonly #pinnedId: string | undefined;
  readonly #expectedIdByUrl = new Map<string, string>();
  readonly #respondedAtMsByUrl = new Map<string, number>();

  /** With `pinned` all servers are checked, and otherwise only learned ones. */
  constructor(pinned: PinnedCluster | undefined) {
    this.#pinnedId = pinned?.clusterId;
    if (pinned !== undefined) this.#respondedAtMsByUrl.set(pinned.responder.url, performance.now());
  }

  addLearned({ url }: NodeAddress, clusterId: string): void {
    if (this.#expectedIdByUrl.get(url) !== clusterId) this.#respondedAtMsByUrl.delete(url);
    this.#expectedIdByUrl.set(url, clusterId);
  }

  /** Rejects with `NoResponseError`, also if the server belongs to another cluster. */
  async send(server: NodeAddress, request: HttpRequest, send: Send): Promise<HttpResponse> {
    const { url } = server;
    const clusterId = this.#pinnedId ?? this.#expectedIdByUrl.get(url);
    try {
      if (clusterId !== undefined && this.#isDue(url))
        await checkServer(
          server,
          clusterId,
          send({
            ...PROBE_REQUEST,
            isInBackground: request.isInBackground === true,
            onSilence: request.onSilence,
          }),
        );
      const response = await send(request);
      if (clusterId !== undefined) this.#respondedAtMsByUrl.set(url, performance.now());
      const coordinator = parseRedirect(server, response);
      const proxiedId = coordinator && parseRedirectCluster(response);
      if (coordinator !== undefined && proxiedId !== undefined) this.addLearned(coordinator, proxiedId);
      return response;
    } catch (error) {
      this.#respondedAtMsByUrl.delete(url);
      throw error;
    }
  }

  #isDue(url: string): boolean {
    const respondedAtMs = this.#respondedAtMsByUrl.get(url);
    return respondedAtMs === undefined || performance.now() - respondedAtMs > MAX_PAUSE_MS;
  }
}

async function checkServer(
  server: NodeAddress,
  clusterId: string,
  probe: Promise<HttpResponse>,
): Promise<void> {
  const response = await probe.catch((error: unknown) => {
    // Only the probe may have arrived, so the request can still go to another node.
    throw error instanceof NoResponseError ? new NoResponseError(error.message, false, error.cause) : error;
  });
  if (parseRedirect(server, response) !== undefined) {
    if (parseRedirectCluster(response) === clusterId) return;
  } else if (response.status !== 200) {
    const problem = parseProblemResponse(response, server.url);
    throw new NoResponseError(problem.message, false, problem);
  } else if (parseJsonObject(response.body)?.id === clusterId) return;
  throw new NoResponseError('belongs to another cluster, or to none yet', false, undefined);
}
