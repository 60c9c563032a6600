/**
 * The HTTP transport: sends one request to one node with the client's credentials. If the address is a node's Redis port, its
 * HTTP server is looked up first. If it is a proxy, its redirects are followed.
 */

import { isRedisAddress, type NodeAddress, NodeChoice } from '../discovery/node-choice.js';
import { createAgent, exchange, type HttpAnswer, type HttpRequest, NoAnswer } from './http-exchange.js';
import { HttpServers } from './http-servers.js';
import { type Login, loginHeaders } from './login.js';
import { Coordinators } from './proxy-redirects.js';
import { Gate } from './semaphore.js';

export interface HttpTransportOptions {
  /** HTTP addresses, or those of the Redis protocol. */
  readonly nodes: readonly NodeAddress[];
  readonly login: Login;
  /** Maximum requests in flight; further requests are queued. */
  readonly maxInflight: number;
  /** How long a node may take to report the address of its HTTP server. */
  readonly searchMs: number;
}

export class HttpTransport {
  readonly nodes: NodeChoice;
  readonly #login: Login;
  readonly #loginHeaders: Readonly<Record<string, string>>;
  readonly #gate: Gate;
  readonly #servers: HttpServers;
  readonly #coordinators = new Coordinators();
  /** Created on the first request, because creating it loads the HTTP modules. */
  #agent: ReturnType<typeof createAgent> | undefined;

  constructor({ nodes, login, maxInflight, searchMs }: HttpTransportOptions) {
    this.nodes = new NodeChoice(nodes);
    this.#login = login;
    this.#loginHeaders = loginHeaders(login);
    this.#gate = new Gate(maxInflight);
    this.#servers = new HttpServers(login, searchMs);
  }

  /**
   * Rejects with `NoAnswer` if there is no response, and with `QuoinError` if the address leads to no node. `silenceMs` is how
   * long to wait for the node to send anything.
   */
  async send(
    node: NodeAddress,
    request: HttpRequest,
    silenceMs: number,
    signal: AbortSignal,
  ): Promise<HttpAnswer> {
    const work = (): Promise<HttpAnswer> => this.#send(node, request, silenceMs, signal);
    try {
      const takesTurn = request.isInBackground !== true && request.waits !== true;
      return await (takesTurn ? this.#gate.run(signal, work) : work());
    } catch (error) {
      if (error !== signal.reason) throw error;
      throw new NoAnswer('the call has ended', false, error);
    }
  }

  close(): void {
    this.#servers.close();
    this.#agent?.destroy();
  }

  async #send(
    node: NodeAddress,
    request: HttpRequest,
    silenceMs: number,
    signal: AbortSignal,
  ): Promise<HttpAnswer> {
    const server = isRedisAddress(node) ? await this.#servers.of(node, signal) : node;
    this.#agent ??= createAgent(this.#login.tls);
    try {
      return await this.#coordinators.send(server, request, (to, one) => {
        const headers = { ...one.headers, ...this.#loginHeaders };
        return exchange(this.#agent, to, { ...one, headers }, silenceMs, signal);
      });
    } catch (error) {
      this.#servers.forget(node);
      throw error;
    }
  }
}
