/**
 * All machines sleep at once, as a laptop does with its nodes and their clients. No process runs and no monotonic clock advances
 * meanwhile, so a sleep takes no virtual time: it is a step of all wall clocks, which must not shorten any time to live.
 */
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';

/** Nodes that run undisturbed for this long after a sleep have stored it. Until then it counts as an error of the wall clocks. */
export const STORED_WITHIN_MS = 2000;

/** `lengthMs` passes on all wall clocks. */
export function sleepCluster(cluster: SimulatedCluster, lengthMs: number): void {
  const { nodes, faults, nowMs } = cluster;
  for (const { machine } of nodes) machine.clock.sleptMs += lengthMs;
  cluster.later(STORED_WITHIN_MS, () => {
    if (nodes.some(({ id }) => faults.has(id, ['crash', 'down', 'pause', 'disk'], nowMs))) return;
    for (const { machine } of nodes) machine.clock.storedSleepMs += lengthMs;
  });
}

export class Sleeps {
  count = 0;
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #everyMs: number;
  #isStopped = false;

  constructor(cluster: SimulatedCluster, random: SeededRandom, everyMs: number) {
    this.#cluster = cluster;
    this.#random = random;
    this.#everyMs = everyMs;
  }

  /** The first sleep comes at once, so that most other faults follow one. */
  start(): void {
    if (this.#everyMs === 0 || this.#isStopped) return;
    // For a node that is down, a sleep is downtime like any other.
    if (this.#cluster.areAllUpSince(this.#cluster.nowMs)) {
      this.count++;
      sleepCluster(this.#cluster, this.#random.pick([5000, 60_000, 8 * 3_600_000]));
    }
    this.#cluster.later(this.#random.exponential(this.#everyMs), () => this.start());
  }

  stop(): void {
    this.#isStopped = true;
  }
}
