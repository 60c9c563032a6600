/**
 * Keeps links to all nodes and tracks the leader of each slot, so that a call goes straight to the node that serves it.
 *
 * The cluster view is refreshed on the first call, when a link breaks, and periodically while there are calls, because nodes come
 * and go and slots migrate. A stale view costs an extra hop but never a wrong result, since every node forwards calls for slots
 * that it does not lead.
 */
import type { ClusterView, NodeView } from '../discovery/cluster-view.js';
import type { KnownNodes } from '../discovery/known-nodes.js';
import type { Login } from './login.js';
import { NodeLink } from './node-link.js';
import type { RespClient } from './resp-client.js';

/** The refresh interval while all slots have leaders. */
const LOOK_INTERVAL_MS = 10_000;
/** The refresh interval after a connection was lost. It doubles until all slots have leaders again. */
const FIRST_INTERVAL_MS = 100;

export interface LeaderLinksOptions {
  readonly nodes: KnownNodes;
  readonly login: Login;
  /** How long a request may go without an answer. */
  readonly silenceMs: number;
}

/** A call on one key. */
export interface PlacedCall {
  readonly bucket: string;
  /** The key's slot. It is ignored if the bucket keeps its keys together. */
  readonly slot: number;
  readonly isWrite: boolean;
}

interface LinkedNode {
  /** The cluster id, node id and addresses for which the link was created. */
  readonly key: string;
  readonly link: NodeLink;
}

export class LeaderLinks {
  readonly #options: LeaderLinksOptions;
  #nodes: readonly LinkedNode[] = [];
  #leaders: Int16Array | undefined;
  #bucketSlots: ReadonlyMap<string, number> = new Map();
  #nextLookMs = 0;
  #intervalMs = FIRST_INTERVAL_MS;
  #isLooking = false;
  #isClosed = false;
  #turn = 0;

  constructor(options: LeaderLinksOptions) {
    this.#options = options;
  }

  /** Returns the connection for a call: to the leader of its key, or else to any node. Returns undefined if none is available. */
  choose({ bucket, slot, isWrite }: PlacedCall, nowMs: number): RespClient | undefined {
    if (nowMs >= this.#nextLookMs && !this.#isLooking) void this.#look();
    const leader = this.#nodes[this.#leaders?.[this.#bucketSlots.get(bucket) ?? slot] ?? -1];
    return leader?.link.connection(isWrite, nowMs) ?? this.#any(isWrite, nowMs);
  }

  #any(isWrite: boolean, nowMs: number): RespClient | undefined {
    for (let step = 0; step < this.#nodes.length; step++) {
      this.#turn = (this.#turn + 1) % this.#nodes.length;
      const connection = this.#nodes[this.#turn]!.link.connection(isWrite, nowMs);
      if (connection !== undefined) return connection;
    }
    return undefined;
  }

  /** Schedules an early refresh after a lost connection, since its node may no longer be a leader. */
  noteTrouble(): void {
    this.#intervalMs = FIRST_INTERVAL_MS;
    this.#nextLookMs = Math.min(this.#nextLookMs, performance.now() + FIRST_INTERVAL_MS);
  }

  close(): void {
    this.#isClosed = true;
    for (const { link } of this.#nodes) link.close();
    this.#nodes = [];
  }

  async #look(): Promise<void> {
    this.#isLooking = true;
    const view = await this.#options.nodes.look().catch(() => undefined);
    this.#isLooking = false;
    if (this.#isClosed) return;
    this.#intervalMs =
      view?.isLed === true ? LOOK_INTERVAL_MS : Math.min(LOOK_INTERVAL_MS, this.#intervalMs * 2);
    this.#nextLookMs = performance.now() + this.#intervalMs;
    if (view !== undefined) this.#follow(view);
  }

  #follow(view: ClusterView): void {
    const known = new Map(this.#nodes.map((node) => [node.key, node]));
    this.#nodes = view.nodes.map((node) => {
      const key = JSON.stringify([view.clusterId, node.id, node.resp]);
      const present = known.get(key);
      known.delete(key);
      return present ?? { key, link: this.#linkTo(node, view.clusterId) };
    });
    this.#leaders = view.leaders;
    this.#bucketSlots = view.bucketSlots;
    for (const { link } of known.values()) link.end();
  }

  #linkTo({ resp }: NodeView, clusterId: string): NodeLink {
    const { login, silenceMs } = this.#options;
    const link = new NodeLink({ addresses: resp, clusterId, login, silenceMs });
    // Start connecting now, before the first call needs the link.
    link.connection(false, performance.now());
    return link;
  }
}
