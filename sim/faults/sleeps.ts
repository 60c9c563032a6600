/**
 * All machines sleep at once, as a laptop does with its nodes and their clients. No process runs and no monotonic clock advances
 * meanwhile, so a sleep takes no virtual time: it is a step of all wall clocks, which must not shorten any time to live.
 */
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';

const LENGTHS_MS = [5000, 60_000, 8 * 3_600_000];
/**
 * A node that is killed as it wakes may write versions that are a whole sleep ahead, and the run must last until they are accepted.
 * These lie on both sides of the 10 s within which clocks count as agreeing.
 */
const EVENTUAL_LENGTHS_MS = [5000, 15_000];

/** `lengthMs` passes on all wall clocks. */
export function sleepCluster({ nodes, sleeps }: SimulatedCluster, lengthMs: number): void {
  for (const { machine } of nodes) machine.clock.sleptMs += lengthMs;
  sleeps.record(lengthMs);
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
    const cluster = this.#cluster;
    // For a node that is down, a sleep is downtime like any other.
    if (cluster.areAllUpSince(cluster.nowMs)) {
      this.count++;
      sleepCluster(cluster, this.#random.pick(cluster.hasEventualWrites ? EVENTUAL_LENGTHS_MS : LENGTHS_MS));
    }
    cluster.later(this.#random.exponential(this.#everyMs), () => this.start());
  }

  stop(): void {
    this.#isStopped = true;
  }
}
