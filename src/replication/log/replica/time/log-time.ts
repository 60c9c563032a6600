/**
 * The time of one group's log, which determines when its keys expire. It is the newest timestamp in the log, advanced by the
 * monotonic clock since this node received it. The leader timestamps entries with it. The other members advance it too, so that a
 * new leader starts from the previous one's time. It is never behind cluster time, and ahead of it only if the log already is.
 *
 * Invariant: it does not depend on a wall clock without the agreement of another node, except in a log without a timestamp.
 */
import type { ClusterTime } from '../../../../protocol/time/cluster-time.js';
import { RecentMaximum } from '../../../../protocol/time/recent-maximum.js';

/** How long a leader waits for its peers' time before it timestamps entries without it. */
const AGREED_WITHIN_MS = 1000;

export class LogTime {
  readonly #cluster: ClusterTime;
  readonly #startedAtMs: number;
  #timestampMs = 0;
  /** Log time minus monotonic time, less the transmission time of each timestamp. */
  readonly #offset = new RecentMaximum();

  constructor(cluster: ClusterTime, monotonicMs: number) {
    this.#cluster = cluster;
    this.#startedAtMs = monotonicMs;
  }

  /** Records the newest timestamp that was applied here. It is called often, so that a new one is noticed soon. */
  follow(timestampMs: number, monotonicMs: number): void {
    if (timestampMs <= this.#timestampMs) return;
    this.#timestampMs = timestampMs;
    this.#offset.note(timestampMs - monotonicMs, monotonicMs);
  }

  /**
   * Returns false for a moment after the start, when this node might timestamp entries with an earlier time than its peers. Keys
   * written then would expire too early once it has learned their time.
   */
  canTimestamp(monotonicMs: number): boolean {
    return this.#cluster.isAgreed || monotonicMs - this.#startedAtMs >= AGREED_WITHIN_MS;
  }

  /** Returns the timestamp for an entry that is proposed now. */
  nextTimestamp(monotonicMs: number): number {
    const offsetMs = this.#offsetMs(monotonicMs);
    this.#offset.note(offsetMs, monotonicMs);
    this.#timestampMs = Math.floor(monotonicMs + offsetMs);
    return this.#timestampMs;
  }

  /** Returns the difference between this time and cluster time. */
  aheadOfClusterMs(monotonicMs: number): number {
    return this.#offsetMs(monotonicMs) - this.#cluster.offsetMs;
  }

  at(monotonicMs: number): number {
    return Math.floor(monotonicMs + this.#offsetMs(monotonicMs));
  }

  #offsetMs(monotonicMs: number): number {
    const carriedOn = Math.max(this.#offset.value, this.#timestampMs - monotonicMs);
    const isUsable = this.#cluster.isAgreed || this.#timestampMs === 0;
    // A group can serve while most of the cluster is still down. Its keys and locks would lose the downtime when the others return.
    return Math.max(carriedOn, isUsable ? this.#cluster.offsetMs : this.#cluster.witnessedOffsetMs);
  }
}
