/**
 * Nodes that keep working, whether they lead or not, as under a client that reads a long list from their replicas. Each task is just long
 * enough for a notice. The work excuses no lack of availability, and it goes on after the other faults have healed.
 */
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';

const TASK_MS = 150;
const BREAK_MS = [150, 400] as const;

export class BusyNodes {
  tasks = 0;
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #rate: number;

  constructor(cluster: SimulatedCluster, random: SeededRandom, rate: number) {
    this.#cluster = cluster;
    this.#random = random;
    this.#rate = rate;
  }

  start(): void {
    for (const node of this.#cluster.nodes) if (this.#random.chance(this.#rate)) this.#work(node);
  }

  #work(node: ClusterNode): void {
    const { nowMs } = this.#cluster;
    this.tasks++;
    node.machine.process?.workUntil(nowMs + TASK_MS);
    this.#cluster.later(TASK_MS + this.#random.between(...BREAK_MS), () => this.#work(node));
  }
}
