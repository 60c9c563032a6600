/** Entries that take long to apply on one replica, whatever their commands, as on a newly started node or under a CPU quota. */
import { WritePath } from '../../src/replication/log/replica/writes/write-path.js';
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';
import { patchMethod } from '../patch.js';

const WORK_MS = [100, 1500] as const;
/** After a slow entry the cluster gets this multiple of its time, so that the workloads still advance. */
const BREAK_FACTOR = 4;

export class SlowEntries {
  count = 0;
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #rate: number;
  #nextMs = Number.POSITIVE_INFINITY;

  constructor(cluster: SimulatedCluster, random: SeededRandom, rate: number) {
    this.#cluster = cluster;
    this.#random = random;
    this.#rate = rate;
  }

  start(): void {
    this.#nextMs = 0;
  }

  stop(): void {
    this.#nextMs = Number.POSITIVE_INFINITY;
  }

  /** Installs the patch, and returns a function that removes it. */
  observe(): () => void {
    if (this.#rate === 0) return () => {};
    const work = this.#work.bind(this);
    return patchMethod(
      WritePath.prototype,
      'apply',
      (original) =>
        function (this: WritePath, entry) {
          work();
          original.call(this, entry);
        },
    );
  }

  #work(): void {
    const { nowMs, currentProcess } = this.#cluster;
    if (currentProcess === undefined || nowMs < this.#nextMs || !this.#random.chance(this.#rate)) return;
    const workMs = this.#random.between(...WORK_MS);
    this.#nextMs = nowMs + (1 + BREAK_FACTOR) * workMs;
    this.count++;
    currentProcess.workFor(workMs);
  }
}
