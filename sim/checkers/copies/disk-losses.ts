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
    const { lostDisks, nodes, nowMs } = this.#cluster;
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

  /** Damage may be found at any later time. A loss of writes that were acknowledged before their sync counts too. */
  isDamaged(id: string): boolean {
    const { faults, lostDisks, lostPower, power } = this.#cluster;
    return (
      power.hasHadBlackout ||
      lostPower.some(({ node }) => node === id) ||
      faults.list(id, ['damage'], 0).length > lostDisks.filter(({ node }) => node === id).length
    );
  }

  /** Returns whether the node may have lost data that it stored at this time. */
  mayHaveLost(id: string, storedAtMs: number): boolean {
    return storedAtMs < (this.#refilledAtMs.get(id) ?? 0) || this.isDamaged(id);
  }
}
