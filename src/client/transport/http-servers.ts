/**
 * Finds the HTTP servers of nodes that the client knows by their Redis ports. A node is asked for its HTTP address once for all
 * waiting calls, and again after that server has failed to respond.
 */
import { QuoinError } from '../../base/errors.js';
import { type NodeAddress, parseNodeUrl } from '../discovery/node-selector.js';
import { findHttpServer, querySeed } from '../discovery/seeds.js';
import { abortableDelay, unlessAborted } from '../signals.js';
import { NoResponseError } from './http-exchange.js';
import type { Login } from './login.js';
import type { RespClient } from './resp-client.js';
import { httpScheme } from './tls.js';

const REFRESH_WAIT_MS = 100;

export class HttpServers {
  readonly #login: Login;
  readonly #searchMs: number;
  readonly #found = new Map<NodeAddress, Promise<NodeAddress>>();
  readonly #refreshing = new Set<NodeAddress>();
  readonly #connections = new Set<RespClient>();
  readonly #ending = new AbortController();

  /** `searchMs`: how long a node may take to answer. */
  constructor(login: Login, searchMs: number) {
    this.#login = login;
    this.#searchMs = searchMs;
  }

  /** Rejects with `NoResponseError` if the node is unreachable, with the `QuoinError` that it returned, or with the signal's reason. */
  of(node: NodeAddress, signal: AbortSignal): Promise<NodeAddress> {
    let found = this.#found.get(node);
    if (found === undefined) {
      found = this.#search(node);
      this.#found.set(node, found);
      found.catch(() => this.forget(node));
    }
    return unlessAborted(found, signal);
  }

  /** Asks again after a silence. A search would wait long for a node that is only slow, so calls soon use the known server. */
  refresh(node: NodeAddress): void {
    const known = this.#found.get(node);
    if (known === undefined || this.#refreshing.has(node)) return;
    this.#refreshing.add(node);
    const searching = this.#search(node);
    const fallback = abortableDelay(REFRESH_WAIT_MS, this.#ending.signal).then(() => known);
    const found = Promise.race([searching.catch(() => known), fallback]);
    this.#found.set(node, found);
    found.catch(() => this.forget(node));
    void searching
      .then(() => void this.#found.set(node, searching))
      .catch(() => undefined)
      .then(() => this.#refreshing.delete(node));
  }

  forget(node: NodeAddress): void {
    this.#found.delete(node);
  }

  close(): void {
    this.#ending.abort();
    for (const connection of this.#connections) connection.close();
  }

  async #search({ host, port }: NodeAddress): Promise<NodeAddress> {
    const login = this.#login;
    const searchMs = this.#searchMs;
    try {
      const response = await querySeed({ ...login, host, port }, searchMs, this.#connections, false);
      const { address } = await findHttpServer(response, searchMs, this.#ending.signal);
      return parseNodeUrl(`${httpScheme(login.tls)}://${address}`);
    } catch (error) {
      if (error instanceof QuoinError && error.retriable)
        throw new NoResponseError(error.message, false, error);
      throw error;
    }
  }
}
