/**
 * The nodes that a client knows: the configured ones, among which it chooses, and the last seen members of the cluster, as a
 * fallback when no configured node responds.
 */

import { parseJsonObject } from '../transport/http-errors.js';
import { type HttpRequest, NoResponseError } from '../transport/http-exchange.js';
import type { HttpTransport } from '../transport/http-transport.js';
import type { VersionClock } from '../transport/version-clock.js';
import { type ClusterView, type NodeView, parseClusterView } from './cluster-view.js';
import type { NodeAddress } from './node-selector.js';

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
      if (others.includes(node)) nodes.add(node);
      return view;
    }
    return undefined;
  }

  close(): void {
    this.#ending.abort();
  }

  async #fetchViewFrom(node: NodeAddress, timeoutMs: number): Promise<ClusterView | undefined> {
    const sentAtMs = performance.now();
    try {
      const response = await this.#http.send(node, VIEW_REQUEST, timeoutMs, this.#ending.signal);
      this.#hasResponse ||= response.status < 500;
      const view =
        response.status === 200 ? parseClusterView(parseJsonObject(response.body), node) : undefined;
      if (view?.timeMs !== undefined) this.#versions.learn(view.timeMs, sentAtMs, performance.now());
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
