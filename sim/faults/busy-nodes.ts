/**
 * Nodes that keep announcing work, whether they lead or not, as under a client that reads a long list from their replicas. The work
 * takes no time, so it excuses nothing, and it goes on after the other faults have healed.
 */
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';
import { patchMethod } from '../patch.js';

const ANNOUNCED_MS = 5000;
/** A node counts as busy for a second after its work, so its notices follow each other without a break. */
const BREAK_MS = [200, 700] as const;
const NOTICE_LEVEL = 2;

export class BusyNodes {
  tasks = 0;
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #rate: number;
  /** When each busy node announces its next task. */
  readonly #dueMs = new Map<string, number>();

  constructor(cluster: SimulatedCluster, random: SeededRandom, rate: number) {
    this.#cluster = cluster;
    this.#random = random;
    this.#rate = rate;
  }

  start(): void {
    for (const { id } of this.#cluster.nodes) if (this.#random.chance(this.#rate)) this.#dueMs.set(id, 0);
  }

  /** Installs the patch, and returns a function that removes it. */
  observe(): () => void {
    if (this.#rate === 0) return () => {};
    const announce = this.#announce.bind(this);
    return patchMethod(
      DataReplica.prototype,
      'tick',
      (original) =>
        function (this: DataReplica, nowMs) {
          original.call(this, nowMs);
          announce(this);
        },
    );
  }

  #announce(replica: DataReplica): void {
    const { self, busy, level } = replica.host;
    const { nowMs } = this.#cluster;
    if (nowMs < (this.#dueMs.get(self) ?? Number.POSITIVE_INFINITY) || level.inUse < NOTICE_LEVEL) return;
    this.#dueMs.set(self, nowMs + this.#random.between(...BREAK_MS));
    this.tasks++;
    busy.announce(replica, ANNOUNCED_MS);
    replica.markDirty();
  }
}
