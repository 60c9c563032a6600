/**
 * Finds the HTTP servers of nodes that the client knows by their Redis ports. A node is asked for its HTTP address once for all
 * waiting calls, and again after that server has failed to respond.
 *
 * Invariant: a forwarded Redis port stays with the first cluster that it has led to. A tunnel may drop, and a local node take its port.
 */
import { QuoinError } from '../../base/errors.js';
import { formatAddress } from '../../base/network/address.js';
import { createReplacedClusterError } from '../../base/network/shared-port.js';
import { type NodeAddress, parseNodeUrl } from '../discovery/node-selector.js';
import { describeMissingHttpPort, findHttpPort, findHttpServer, querySeed } from '../discovery/seeds.js';
import { abortableDelay, unlessAborted } from '../signals.js';
import { NoResponseError } from './http-exchange.js';
import type { Login } from './login.js';
import type { RespClient } from './resp-client.js';
import { httpScheme } from './tls.js';

const REFRESH_WAIT_MS = 100;

export class HttpServers {
  /** Says which port a search is waiting for, in case a call times out first. */
  missingPort: string | undefined;
  readonly #clusterIdByAddress = new Map<string, string>();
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

  /** Returns the id of the cluster that must serve the requests to this server, if it is a forwarded Redis port. */
  findExpectedCluster({ host, port }: NodeAddress): string | undefined {
    return this.#clusterIdByAddress.get(formatAddress(host, port));
  }

  /** Returns the separate HTTP port of the node behind a Redis port, or undefined if it cannot be reached. */
  async findSeparatePort({ host, port }: NodeAddress, signal: AbortSignal): Promise<NodeAddress | undefined> {
    const login = this.#login;
    try {
      const asking = querySeed({ ...login, host, port }, this.#searchMs, this.#connections, false);
      // The call must have time left to report why it has failed.
      const { address } = await findHttpPort(
        await unlessAborted(asking, signal),
        Math.ceil(this.#searchMs / 2),
        signal,
      );
      return parseNodeUrl(`${httpScheme(login.tls)}://${address}`);
    } catch {
      return undefined;
    }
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
      const { clusterId, sharedPort } = response;
      const typed = formatAddress(host, port);
      const expectedId = this.#clusterIdByAddress.get(typed) ?? clusterId;
      if (clusterId !== expectedId)
        throw clusterId === undefined
          ? new QuoinError('UNREACHABLE', `${typed} does not show the id of the cluster`)
          : createReplacedClusterError(typed);
      if (sharedPort === 'forwarded' && clusterId !== undefined)
        this.#clusterIdByAddress.set(typed, clusterId);
      if (sharedPort === undefined) this.missingPort = describeMissingHttpPort(response);
      const { address } = await findHttpServer(response, searchMs, this.#ending.signal);
      this.missingPort = undefined;
      return parseNodeUrl(`${httpScheme(login.tls)}://${address}`);
    } catch (error) {
      if (error instanceof QuoinError && error.retriable)
        throw new NoResponseError(error.message, false, error);
      throw error;
    }
  }
}
