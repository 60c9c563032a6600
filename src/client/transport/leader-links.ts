/**
 * Keeps links to all nodes and tracks the leader of each slot, so that a call goes straight to the node that serves it.
 *
 * The cluster view is refreshed on the first call, when a link breaks, and periodically while there are calls, because nodes come
 * and go and slots migrate. A stale view costs an extra hop but never a wrong result, since every node forwards calls for slots
 * that it does not lead. While no advertised address has a connection, calls go to the Redis addresses that the user has typed.
 */
import type { ClusterView, NodeView } from '../discovery/cluster-view.js';
import type { KnownNodes } from '../discovery/known-nodes.js';
import type { NodeAddress } from '../discovery/node-selector.js';
import type { Login } from './login.js';
import { NodeLink } from './node-link.js';
import type { RespClient } from './resp-client.js';

/** The refresh interval while all slots have leaders. */
const REFRESH_INTERVAL_MS = 10_000;
/** The refresh interval after a connection was lost. It doubles until all slots have leaders again. */
const FIRST_INTERVAL_MS = 100;

export interface LeaderLinksOptions {
  readonly nodes: KnownNodes;
  readonly login: Login;
  /** How long a request may go without an answer. */
  readonly idleTimeoutMs: number;
}

/** A call on one key. */
export interface RoutedCall {
  readonly bucket: string;
  /** The key's slot. It is ignored if the bucket keeps its keys together. */
  readonly slot: number;
  readonly isWrite: boolean;
}

interface LinkedNode {
  /** The cluster id, node id and addresses for which the link was created. */
  readonly key: string;
  readonly link: NodeLink;
  /** The address under which the application has named the node, if it has. */
  readonly address: NodeAddress | undefined;
}

export class LeaderLinks {
  readonly #options: LeaderLinksOptions;
  #nodes: readonly LinkedNode[] = [];
  /** These links connect only once a call needs them. */
  #typedLinks: readonly NodeLink[] = [];
  #leaders: Int16Array | undefined;
  #bucketSlots: ReadonlyMap<string, number> = new Map();
  #nextRefreshMs = 0;
  #intervalMs = FIRST_INTERVAL_MS;
  #isRefreshing = false;
  #isClosed = false;
  #roundRobinIndex = 0;

  constructor(options: LeaderLinksOptions) {
    this.#options = options;
  }

  /** Returns the connection for a call: to the leader of its key, or else to any node. Returns undefined if none is available. */
  choose(call: RoutedCall, nowMs: number): RespClient | undefined {
    const { isWrite } = call;
    return this.#findLeader(call, nowMs)?.link.connection(isWrite, nowMs) ?? this.#any(isWrite, nowMs);
  }

  /** Returns the address at which a call over HTTP need not be forwarded. */
  findLeaderAddress(call: RoutedCall, nowMs: number): NodeAddress | undefined {
    return this.#findLeader(call, nowMs)?.address;
  }

  #findLeader({ bucket, slot }: RoutedCall, nowMs: number): LinkedNode | undefined {
    if (nowMs >= this.#nextRefreshMs && !this.#isRefreshing) void this.#refresh();
    return this.#nodes[this.#leaders?.[this.#bucketSlots.get(bucket) ?? slot] ?? -1];
  }

  #any(isWrite: boolean, nowMs: number): RespClient | undefined {
    for (let step = 0; step < this.#nodes.length; step++) {
      this.#roundRobinIndex = (this.#roundRobinIndex + 1) % this.#nodes.length;
      const connection = this.#nodes[this.#roundRobinIndex]!.link.connection(isWrite, nowMs);
      if (connection !== undefined) return connection;
    }
    for (const link of this.#typedLinks) {
      const connection = link.connection(isWrite, nowMs);
      if (connection !== undefined) return connection;
    }
    return undefined;
  }

  /** Schedules an early refresh after a lost connection, since its node may no longer be a leader. */
  scheduleRefresh(): void {
    this.#intervalMs = FIRST_INTERVAL_MS;
    this.#nextRefreshMs = Math.min(this.#nextRefreshMs, performance.now() + FIRST_INTERVAL_MS);
  }

  close(): void {
    this.#isClosed = true;
    for (const { link } of this.#nodes) link.close();
    for (const link of this.#typedLinks) link.close();
    this.#nodes = [];
    this.#typedLinks = [];
  }

  async #refresh(): Promise<void> {
    this.#isRefreshing = true;
    const view = await this.#options.nodes.fetchView().catch(() => undefined);
    this.#isRefreshing = false;
    if (this.#isClosed) return;
    this.#intervalMs =
      view?.hasAllLeaders === true
        ? REFRESH_INTERVAL_MS
        : Math.min(REFRESH_INTERVAL_MS, this.#intervalMs * 2);
    this.#nextRefreshMs = performance.now() + this.#intervalMs;
    if (view !== undefined) this.#applyView(view);
  }

  #applyView(view: ClusterView): void {
    const known = new Map(this.#nodes.map((node) => [node.key, node]));
    this.#nodes = view.nodes.map((node) => {
      const key = JSON.stringify([view.clusterId, node.id, node.resp]);
      const existing = known.get(key);
      known.delete(key);
      const link = existing?.link ?? this.#linkTo(node, view.clusterId);
      return { key, link, address: this.#options.nodes.findAddress(node) };
    });
    this.#leaders = view.leaders;
    this.#bucketSlots = view.bucketSlots;
    for (const { link } of known.values()) link.end();
    if (this.#typedLinks.length === 0 || this.#nodes.some(({ link }) => link.isConnected))
      this.#resetTypedLinks(view);
  }

  #resetTypedLinks({ nodes: members, clusterId }: ClusterView): void {
    const { nodes, login, idleTimeoutMs } = this.#options;
    const advertised = new Set(members.map((member) => nodes.findAddress(member)));
    for (const link of this.#typedLinks) link.end();
    this.#typedLinks = nodes.typedRedisAddresses
      .filter((address) => !advertised.has(address))
      .map((address) => new NodeLink({ addresses: [address], clusterId, login, idleTimeoutMs }));
  }

  #linkTo({ resp }: NodeView, clusterId: string): NodeLink {
    const { login, idleTimeoutMs } = this.#options;
    const link = new NodeLink({ addresses: resp, clusterId, login, idleTimeoutMs });
    // Start connecting now, before the first call needs the link.
    link.connection(false, performance.now());
    return link;
  }
}
