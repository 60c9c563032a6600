/**
 * An operator who orders failovers of `primary` buckets at any node while clients work and faults occur: to a named member, or to
 * the one that is most up to date. Writes wait for one replica, so none that was acknowledged may be lost.
 */
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';

export class FailoverOperator {
  /** Number of orders after which another node was the primary. */
  failovers = 0;
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #everyMs: number;
  #isStopped = false;

  constructor(cluster: SimulatedCluster, random: SeededRandom, everyMs: number) {
    this.#cluster = cluster;
    this.#random = random;
    this.#everyMs = everyMs;
  }

  start(): void {
    if (this.#everyMs === 0) return;
    this.#cluster.later(this.#random.exponential(this.#everyMs), () => {
      if (!this.#isStopped) this.#order();
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  #order(): void {
    const random = this.#random;
    const { id, members } = random.pick(this.#cluster.layout.groups.filter((group) => group.id !== 0));
    const to = random.chance(0.8) ? random.pick(members) : undefined;
    this.#cluster.gateway.administer(
      random,
      async ({ admin: { failovers } }) => {
        const before = failovers.getPrimary(id);
        if ((await failovers.order(id, to)) !== before) this.failovers++;
      },
      () => this.start(),
    );
  }
}
