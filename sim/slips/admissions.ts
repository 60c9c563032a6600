/** An operator who knows that a wiped disk is gone for good, and accepts the loss where a group cannot do without that. */
import type { ClusterMap } from '../../src/cluster/map.js';
import type { ClusterNode } from '../cluster-node.js';

const POLL_MS = 500;

interface Cluster {
  readonly nodes: readonly ClusterNode[];
  later(delayMs: number, callback: () => void): unknown;
  within(id: string, callback: () => void): unknown;
}

function countRenewals(map: ClusterMap | undefined, { id }: ClusterNode): number {
  return map?.nodes.find((node) => node.id === id)?.renewals ?? 0;
}

export class Admissions {
  /** Returns whether damage has taken a slot from the node, and no other running node has a current copy of it. */
  awaitsAbsentCopy: (node: ClusterNode) => boolean = () => false;
  readonly #cluster: Cluster;
  readonly #isStatic: boolean;
  readonly #lastMaps = new Map<ClusterNode, ClusterMap | undefined>();

  constructor(cluster: Cluster, isStatic: boolean) {
    this.#cluster = cluster;
    this.#isStatic = isStatic;
  }

  /** Called before the process of a node ends. */
  noteEnd(node: ClusterNode): void {
    if (node.server !== undefined) this.#lastMaps.set(node, node.server.status.map());
  }

  /** A shard with `acks: 0` waits for each of its directories. */
  noteWiped(node: ClusterNode): void {
    this.#lastMaps.delete(node);
    if (this.#isStatic) this.#poll(node);
  }

  /** Other groups wait only for a directory that may have had the last current copy of a damaged slot. */
  noteHealed(): void {
    if (!this.#isStatic) for (const node of this.#cluster.nodes) if (node.wiped) this.#poll(node);
  }

  get #hasLostCurrentCopy(): boolean {
    const nodes = this.#cluster.nodes.filter(({ retired }) => !retired);
    return (
      nodes.every(({ state }) => state === 'running') && nodes.some((node) => this.awaitsAbsentCopy(node))
    );
  }

  /** An admission by such a map can lose against the earlier ones when the maps are merged (`docs/designs/shards.md`). */
  #missesAdmission(map: ClusterMap | undefined, node: ClusterNode): boolean {
    return this.#cluster.nodes.some(
      (other) =>
        !other.retired &&
        countRenewals(other.server?.status.map() ?? this.#lastMaps.get(other), node) >
          countRenewals(map, node),
    );
  }

  /** A command that fails is repeated at the next poll. */
  #poll(node: ClusterNode): void {
    const cluster = this.#cluster;
    cluster.later(POLL_MS, () => {
      if (node.retired || node.server?.status.map() !== undefined) return;
      const member = cluster.nodes.find(
        ({ state, server }) =>
          state === 'running' &&
          server?.status.renewals.getWaitReason(node.id) !== undefined &&
          !this.#missesAdmission(server.status.map(), node),
      )?.server;
      const hasOneCopy = member?.status.map()?.buckets.some(({ primary }) => primary?.acks === 0) === true;
      if (member !== undefined && ((this.#isStatic && hasOneCopy) || this.#hasLostCurrentCopy))
        cluster.within(member.id, () => void member.admin.nodes.admit(node.id, true).catch(() => {}));
      this.#poll(node);
    });
  }
}
