/**
 * All machines sleep at once, as a laptop does with its nodes and their clients. No process runs and no monotonic clock advances
 * meanwhile, so a sleep takes no virtual time: it is a step of all wall clocks, which must not shorten any time to live.
 */
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';

/** A node that has run for this long after a sleep has stored it. Until then the sleep counts as an error of its wall clock. */
export const STORED_WITHIN_MS = 2000;
const RECHECK_MS = 250;

/** `lengthMs` passes on all wall clocks. A pause only delays the storing of the sleep, and a clean stop stores it. */
export function sleepCluster(cluster: SimulatedCluster, lengthMs: number): void {
  const { nodes, faults, stops, nowMs: sleptAtMs } = cluster;
  for (const { machine } of nodes) machine.clock.sleptMs += lengthMs;
  const storing = new Set(
    nodes.flatMap(({ id, server, machine: { process, clock } }) =>
      process !== undefined && server?.status.state().phase === 'serving' ? [{ id, process, clock }] : [],
    ),
  );
  const check = (): void => {
    for (const node of storing) {
      const { id, process, clock } = node;
      if (process.alive && cluster.nowMs < faults.findCalmEnd(id, ['pause'], sleptAtMs, STORED_WITHIN_MS))
        continue;
      storing.delete(node);
      if ((process.alive || stops.hasStopped(process)) && !faults.has(id, ['disk'], sleptAtMs))
        clock.storedSleepMs += lengthMs;
    }
    if (storing.size > 0) cluster.later(RECHECK_MS, check);
  };
  cluster.later(STORED_WITHIN_MS, check);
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
