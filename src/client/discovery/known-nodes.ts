/**
 * The nodes that a client knows: the configured ones, among which it chooses, and the last seen members of the cluster, as a
 * fallback when no configured node responds.
 */

import type { JsonObject } from '../../base/encoding/json-values.js';
import { formatAddress } from '../../base/network/address.js';
import { builtinModule } from '../platform.js';
import { parseJsonObject } from '../transport/http-errors.js';
import { type HttpRequest, NoResponseError } from '../transport/http-exchange.js';
import type { HttpTransport } from '../transport/http-transport.js';
import type { VersionClock } from '../transport/version-clock.js';
import { type ClusterView, type NodeView, parseClusterView } from './cluster-view.js';
import { findResponder, parseNodeIdentity } from './node-identity.js';
import type { NodeAddress } from './node-selector.js';
import { detectTunnel } from './tunnels.js';

/** How long a node may take to describe the cluster. */
const VIEW_TIMEOUT_MS = 2000;
const VIEW_REQUEST: HttpRequest = {
  method: 'GET',
  path: '/v1/cluster',
  headers: {},
  body: undefined,
  isInBackground: true,
};

export class KnownNodes {
  readonly #http: HttpTransport;
  readonly #versions: VersionClock;
  readonly #attemptTimeoutMs: number;
  readonly #ending = new AbortController();
  /** Addresses that are known to be tunnels. Each further probe could be a failed login at the other cluster. */
  readonly #tunnels = new Set<string>();
  #others: readonly NodeAddress[] = [];
  #clusterId: string | undefined;
  #learning: Promise<unknown> | undefined;
  #hasResponse = false;

  /** `versions` is updated with the cluster's time from each response. */
  constructor(http: HttpTransport, versions: VersionClock, attemptTimeoutMs: number) {
    this.#http = http;
    this.#versions = versions;
    this.#attemptTimeoutMs = attemptTimeoutMs;
  }

  /**
   * Fetches the cluster view from the first node that responds, trying each once. Returns undefined if none responds. Does not
   * keep the process alive.
   */
  fetchView(): Promise<ClusterView | undefined> {
    return this.#fetchFirstView(Math.min(this.#attemptTimeoutMs, VIEW_TIMEOUT_MS));
  }

  /** Fetches the cluster's time, unless a node has reported it or has shown that it cannot. */
  async learnTime(): Promise<void> {
    if (this.#hasResponse) return;
    this.#learning ??= this.#fetchFirstView(this.#attemptTimeoutMs).finally(() => {
      this.#learning = undefined;
    });
    await this.#learning;
  }

  /** Returns the configured address of a member. One that only the member reports may be unreachable from here. */
  findAddress({ resp, http }: NodeView): NodeAddress | undefined {
    return this.#http.nodes.all.find(({ host, port }) =>
      [http, ...resp].some((reported) => reported?.host === host && reported.port === port),
    );
  }

  async #fetchFirstView(timeoutMs: number): Promise<ClusterView | undefined> {
    const { nodes } = this.#http;
    const others = this.#others.filter(({ url }) => nodes.all.every((node) => node.url !== url));
    for (const node of [...nodes.all, ...others]) {
      if (this.#ending.signal.aborted) return undefined;
      const view = await this.#fetchViewFrom(node, timeoutMs);
      // An address that a node reports may lead to another cluster from here.
      if (view === undefined || (this.#clusterId !== undefined && view.clusterId !== this.#clusterId))
        continue;
      this.#clusterId = view.clusterId;
      this.#others = view.nodes.flatMap(({ http }) => http ?? []);
      // No configured node responded, so use this discovered node for calls too.
      if (others.includes(node)) {
        this.#http.checks.addLearned(node, view.clusterId);
        nodes.add(node);
      }
      return view;
    }
    return undefined;
  }

  close(): void {
    this.#ending.abort();
  }

  async #detectTunnel({ host, port }: NodeAddress, map: JsonObject): Promise<boolean> {
    const address = formatAddress(host, port);
    // A web page must not probe the machine of its visitor.
    if (builtinModule('node:net') === undefined || findResponder(map).resp === address) return false;
    if (this.#tunnels.has(address) || (await detectTunnel(parseNodeIdentity(map), this.#http.login, address)))
      this.#tunnels.add(address);
    return this.#tunnels.has(address);
  }

  async #fetchViewFrom(node: NodeAddress, timeoutMs: number): Promise<ClusterView | undefined> {
    const sentAtMs = performance.now();
    try {
      const response = await this.#http.send(node, VIEW_REQUEST, timeoutMs, this.#ending.signal);
      const receivedAtMs = performance.now();
      const map = response.status === 200 ? parseJsonObject(response.body) : undefined;
      const view = map && parseClusterView(map, node, await this.#detectTunnel(node, map));
      this.#hasResponse ||= response.status < 500;
      if (view === undefined) return undefined;
      // The clock of another cluster at a learned address must not set the versions of writes.
      const isTrusted = view.clusterId === this.#clusterId || this.#http.nodes.all.includes(node);
      if (isTrusted && view.timeMs !== undefined) this.#versions.learn(view.timeMs, sentAtMs, receivedAtMs);
      return view;
    } catch (error) {
      if (!(error instanceof NoResponseError)) throw error;
      const nowMs = performance.now();
      // A node that has missed only the shorter timeout may still be fast enough for calls.
      if (timeoutMs === this.#attemptTimeoutMs) this.#http.nodes.markFailed(node, nowMs, nowMs - sentAtMs);
      return undefined;
    }
  }
}
