/** Tells the checkers of copies which nodes may lack data through an injected fault. */
import type { SimulatedCluster } from '../../cluster.js';
import type { ReplicaMonitor } from '../../replica-monitor.js';

const READINESS_EVERY_MS = 10;

export class DiskLosses {
  readonly #cluster: SimulatedCluster;
  readonly #monitor: ReplicaMonitor;
  /** When each node whose disk was replaced was ready again, or infinity. */
  readonly #refilledAtMs = new Map<string, number>();
  #knownCount = 0;
  #polledAtMs = 0;

  constructor(cluster: SimulatedCluster, monitor: ReplicaMonitor) {
    this.#cluster = cluster;
    this.#monitor = monitor;
  }

  /** Called before the checkers run. */
  update(): void {
    const { damage, lostDisks, nodes, nowMs } = this.#cluster;
    damage.update();
    for (; this.#knownCount < lostDisks.length; this.#knownCount++) {
      const { node } = lostDisks[this.#knownCount]!;
      this.#monitor.forget(node);
      this.#refilledAtMs.set(node, Number.POSITIVE_INFINITY);
    }
    if (nowMs < this.#polledAtMs + READINESS_EVERY_MS) return;
    this.#polledAtMs = nowMs;
    for (const [node, atMs] of this.#refilledAtMs)
      if (atMs > nowMs && nodes.find(({ id }) => id === node)?.server?.status.ready() === true)
        this.#refilledAtMs.set(node, nowMs);
  }

  /** Damage counts until it is repaired, and a loss of unsynced writes until the node has caught up. */
  isDamaged(id: string): boolean {
    const { damage, nodes, power } = this.#cluster;
    return nodes.some(
      (node) =>
        node.id === id && (power.isWeak(node) || damage.has(node, 'log') || damage.hasStoreDamage(node)),
    );
  }

  /** Returns whether a blackout may have taken a write of this time from all nodes. Later entries then reuse its index. */
  isUndone(acknowledgedMs: number): boolean {
    return this.#cluster.mayHaveLost(acknowledgedMs);
  }

  /** Returns whether the node may have lost data that it stored at this time. */
  mayHaveLost(id: string, storedAtMs: number): boolean {
    const { damage, power } = this.#cluster;
    const wholeAtMs = Math.max(
      this.#refilledAtMs.get(id) ?? 0,
      damage.getRepairTime(id),
      power.getRecoveryTime(id),
    );
    return storedAtMs < wholeAtMs || this.isDamaged(id) || this.#isReplaced(id);
  }

  /** Returns whether the node's machine was emptied after it had left the cluster, and is not ready again. */
  #isReplaced(id: string): boolean {
    const { damage, nodes } = this.#cluster;
    return nodes.some((node) => node.id === id && !node.wiped && damage.has(node, 'disk'));
  }
}
