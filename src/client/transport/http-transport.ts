/**
 * The HTTP transport: sends one request to one node with the client's credentials. If the address is a node's Redis port, its
 * HTTP server is looked up first. If it is a proxy, its redirects are followed.
 */

import { EXPECTED_CLUSTER_HEADER, NEEDS_HTTP_PORT_HEADER } from '../../base/network/shared-port.js';
import { isRedisAddress, type NodeAddress, NodeSelector } from '../discovery/node-selector.js';
import { ClusterChecks, type PinnedCluster } from './cluster-checks.js';
import {
  addSilenceListener,
  createAgent,
  exchange,
  type HttpRequest,
  type HttpResponse,
  NoResponseError,
} from './http-exchange.js';
import { HttpServers } from './http-servers.js';
import { type Login, loginHeaders } from './login.js';
import { Coordinators } from './proxy-redirects.js';
import { Semaphore } from './semaphore.js';

export interface HttpTransportOptions {
  /** HTTP addresses, or those of the Redis protocol. */
  readonly nodes: readonly NodeAddress[];
  readonly login: Login;
  /** Maximum requests in flight; further requests are queued. */
  readonly maxInflight: number;
  /** How long a node may take to report the address of its HTTP server. */
  readonly searchMs: number;
  /** If it is given, requests stay at one node until that fails, and reach only nodes of this cluster. */
  readonly pinned?: PinnedCluster | undefined;
}

export class HttpTransport {
  readonly nodes: NodeSelector;
  readonly checks: ClusterChecks;
  readonly #pinnedId: string | undefined;
  readonly #searchMs: number;
  readonly login: Login;
  readonly #loginHeaders: Readonly<Record<string, string>>;
  readonly #semaphore: Semaphore;
  readonly #servers: HttpServers;
  readonly #coordinators = new Coordinators();
  /** Created on the first request, because creating it loads the HTTP modules. */
  #agent: ReturnType<typeof createAgent> | undefined;

  constructor({ nodes, login, maxInflight, searchMs, pinned }: HttpTransportOptions) {
    this.nodes = new NodeSelector(nodes, pinned === undefined);
    this.checks = new ClusterChecks(pinned);
    this.#pinnedId = pinned?.clusterId;
    this.#searchMs = searchMs;
    this.login = login;
    this.#loginHeaders = loginHeaders(login);
    this.#semaphore = new Semaphore(maxInflight);
    this.#servers = new HttpServers(login, searchMs);
  }

  /**
   * Rejects with `NoResponseError` if there is no response, and with `QuoinError` if the address leads to no node. `idleTimeoutMs` is how
   * long to wait for the node to send anything.
   */
  async send(
    node: NodeAddress,
    request: HttpRequest,
    idleTimeoutMs: number,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    const work = (): Promise<HttpResponse> => this.#send(node, request, idleTimeoutMs, signal);
    try {
      const needsSlot = request.isInBackground !== true && request.waits !== true;
      return await (needsSlot ? this.#semaphore.run(signal, work) : work());
    } catch (error) {
      if (error !== signal.reason) throw error;
      throw new NoResponseError('the call has ended', false, error);
    }
  }

  get missingPort(): string | undefined {
    return this.#servers.missingPort;
  }

  close(): void {
    this.#servers.close();
    this.#agent?.destroy();
  }

  async #send(
    node: NodeAddress,
    request: HttpRequest,
    idleTimeoutMs: number,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    const server = isRedisAddress(node) ? await this.#servers.of(node, signal) : node;
    this.#agent ??= createAgent(this.login.tls);
    const refresh = (): void => this.#servers.refresh(node);
    const sendTo = (first: NodeAddress): Promise<HttpResponse> =>
      this.#coordinators.send(first, addSilenceListener(request, refresh), (to, routed) =>
        this.checks.send(to, routed, (one) => {
          const headers = { ...one.headers, ...this.#loginHeaders };
          const clusterId = this.#pinnedId ?? this.#servers.findExpectedCluster(to);
          if (clusterId !== undefined) headers[EXPECTED_CLUSTER_HEADER] = clusterId;
          // A probe does not get the long timeout of a write or a poll.
          const timeoutMs =
            one.path === request.path ? idleTimeoutMs : Math.min(idleTimeoutMs, this.#searchMs);
          return exchange(this.#agent, to, { ...one, headers }, timeoutMs, signal, this.login.locateSocket);
        }),
      );
    try {
      const response = await sendTo(server);
      if (response.headers[NEEDS_HTTP_PORT_HEADER] === undefined) return response;
      const separate = await this.#servers.findSeparatePort(server, signal);
      return separate === undefined ? response : await sendTo(separate);
    } catch (error) {
      // A hedged attempt is aborted when another has succeeded, which says nothing about its server.
      if (request.onSilence === undefined || !signal.aborted) this.#servers.forget(node);
      throw error;
    }
  }
}
