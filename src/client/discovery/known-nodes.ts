/**
 * The nodes that a client knows: the configured ones, among which it chooses, and the last seen members of the cluster, as a
 * fallback when no configured node responds.
 */

import type { JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import { formatAddress } from '../../base/network/address.js';
import { createReplacedClusterError } from '../../base/network/shared-port.js';
import { warn } from '../known-options.js';
import { builtinModule } from '../platform.js';
import { unlessAborted } from '../signals.js';
import { parseJsonObject, parseProblemResponse } from '../transport/http-errors.js';
import { type HttpRequest, NoResponseError, unreachable } from '../transport/http-exchange.js';
import type { HttpTransport } from '../transport/http-transport.js';
import type { VersionClock } from '../transport/version-clock.js';
import { type ClusterView, type NodeView, parseClusterView } from './cluster-view.js';
import { findResponder, parseNodeIdentity } from './node-identity.js';
import { isRedisAddress, type NodeAddress } from './node-selector.js';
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
  /** This is aborted once a node has reported the id and the time of the cluster. */
  readonly #identified = new AbortController();
  /** Says why the last configured node that failed gave no view. */
  #failure: QuoinError | undefined;

  /** `versions` is updated with the cluster's time from each response. */
  constructor(http: HttpTransport, versions: VersionClock, attemptTimeoutMs: number) {
    this.#http = http;
    this.#versions = versions;
    this.#attemptTimeoutMs = attemptTimeoutMs;
  }

  get typedRedisAddresses(): readonly NodeAddress[] {
    return this.#http.nodes.all.filter(isRedisAddress);
  }

  get closing(): AbortSignal {
    return this.#ending.signal;
  }

  /** Returns the error for a caller that needs a view and has got none. */
  createViewError(): QuoinError {
    const cause = this.#failure;
    const reason = cause?.message ?? this.#http.missingPort;
    const message = reason === undefined ? 'no node answers' : `no node answers: ${reason}`;
    return new QuoinError('UNREACHABLE', message, { cause, remedy: cause?.remedy });
  }

  /** Resolves once the id is known or `fetching` has ended. The view itself may wait for a probe of an advertised address. */
  async awaitClusterId(fetching: Promise<unknown>): Promise<string | undefined> {
    const { signal } = this.#identified;
    await unlessAborted(fetching, signal).catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
    return this.#clusterId;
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
    await this.awaitClusterId(this.#learning);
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
      if (view === undefined) continue;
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
    if (
      this.#tunnels.has(address) ||
      (await detectTunnel(parseNodeIdentity(map), this.#http.login, address, this.closing))
    )
      this.#tunnels.add(address);
    return this.#tunnels.has(address);
  }

  /** A node that is reached directly keeps serving the calls over HTTP, as after a developer has deleted its data. */
  #reportReplaced({ url }: NodeAddress): void {
    this.#failure = createReplacedClusterError(url);
    warn(`${this.#failure.message}. ${this.#failure.remedy}`);
  }

  async #fetchViewFrom(node: NodeAddress, timeoutMs: number): Promise<ClusterView | undefined> {
    const isConfigured = this.#http.nodes.all.includes(node);
    const sentAtMs = performance.now();
    try {
      const response = await this.#http.send(node, VIEW_REQUEST, timeoutMs, this.#ending.signal);
      const receivedAtMs = performance.now();
      const map = response.status === 200 ? parseJsonObject(response.body) : undefined;
      this.#hasResponse ||= response.status < 500;
      if (isConfigured && response.status !== 200) this.#failure = parseProblemResponse(response, node.url);
      if (typeof map?.id !== 'string') return undefined;
      this.#clusterId ??= map.id;
      const isSame = map.id === this.#clusterId;
      // The clock of another cluster at a learned address must not set the versions of writes.
      if ((isSame || isConfigured) && typeof map.timeMs === 'number')
        this.#versions.learn(map.timeMs, sentAtMs, receivedAtMs);
      this.#identified.abort();
      if (isSame) return parseClusterView(map, node, await this.#detectTunnel(node, map));
      if (isConfigured) this.#reportReplaced(node);
      return undefined;
    } catch (error) {
      if (!(error instanceof NoResponseError)) throw error;
      if (isConfigured) this.#failure = unreachable(node, error);
      const nowMs = performance.now();
      // A node that has missed only the shorter timeout may still be fast enough for calls.
      if (timeoutMs === this.#attemptTimeoutMs) this.#http.nodes.markFailed(node, nowMs, nowMs - sentAtMs);
      return undefined;
    }
  }
}
