/** How exact times to live and versions must be, given the faults that have occurred (`docs/develop/clocks.md`). */
import type { SimulatedCluster } from '../cluster.js';
import { observeTime } from '../observe.js';
import { clockDifferenceMs, type Swarm, timeToleranceMs } from '../swarm.js';
import { type ExpiryRules, STARTED_FOR_MS } from '../workloads/expiry.js';
import { requireWithinDrift } from './version-clocks.js';

export class TimeRules implements ExpiryRules {
  readonly #cluster: SimulatedCluster;
  readonly #swarm: Swarm;
  /** The last time at which two isolated nodes agreed on the later of their clocks, which may be the wrong one. */
  #acceptedLaterClockAtMs = Number.NEGATIVE_INFINITY;

  constructor(cluster: SimulatedCluster, swarm: Swarm) {
    this.#cluster = cluster;
    this.#swarm = swarm;
  }

  observe(): () => void {
    return observeTime(() => {
      this.#acceptedLaterClockAtMs = this.#cluster.nowMs;
    });
  }

  isTimeKept(key: string, sinceMs: number): boolean {
    return this.#cluster.isTimeKept(key, sinceMs) && this.#acceptedLaterClockAtMs < sinceMs;
  }

  toleranceMs(lastingMs: number): number {
    return timeToleranceMs(this.#swarm, lastingMs);
  }

  /** A node that has started and reaches no other node, or only ones that have just started, uses its wall clock. */
  eventualTtlToleranceMs(writtenMs: number): number {
    const { nowMs } = this.#cluster;
    const toleranceMs = this.toleranceMs(nowMs - writtenMs);
    const areAllUp = this.#cluster.areAllUpSince(writtenMs - STARTED_FOR_MS);
    return areAllUp ? toleranceMs : toleranceMs + clockDifferenceMs(this.#swarm, nowMs);
  }

  checkVersion(version: number, w: number): void {
    if (this.#swarm.clockJumpEveryMs > 0 || this.#acceptedLaterClockAtMs >= 0) return;
    const { wrongClockMs, quorum } = this.#swarm;
    const wallTimesMs = this.#cluster.wallTimesMs(wrongClockMs);
    requireWithinDrift(
      version,
      w,
      wallTimesMs,
      quorum.maxClockDriftMs,
      this.toleranceMs(this.#cluster.nowMs),
    );
  }
}
