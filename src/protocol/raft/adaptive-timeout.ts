/**
 * The adaptive timeout after which a silent member counts as failed. A healthy member is heard at every heartbeat, apart from
 * delays by event loops, disks and networks. A member that has measured these delays need not wait much longer: so a hanging
 * leader is noticed soon in a quiet cluster, and under high load a busy one is not mistaken for dead.
 */
import { IDLE_FACTOR } from '../heartbeat-schedule.js';
import { RecentMaximum } from '../time/recent-maximum.js';

/** A burst of load is remembered for one to two of these periods. */
const MEMORY_MS = 30_000;
/** A leader may be late by this multiple of the greatest recent delay. */
const MARGIN = 2;

export interface AdaptiveTimeoutOptions {
  /** The limit when there are no delays. */
  readonly leastMs: number;
  readonly mostMs: number;
  readonly heartbeatIntervalMs: number;
}

export class AdaptiveTimeout {
  readonly #options: AdaptiveTimeoutOptions;
  readonly #lateness = new RecentMaximum(MEMORY_MS);
  #limitMs: number;

  constructor(options: AdaptiveTimeoutOptions) {
    this.#options = options;
    this.#limitMs = options.leastMs;
  }

  get limitMs(): number {
    return this.#limitMs;
  }

  /** Adapts the timeout to a silence that has ended, which shows that the member is healthy and was only late. */
  ended(silenceMs: number, nowMs: number): void {
    const { leastMs, mostMs, heartbeatIntervalMs } = this.#options;
    // The member was away, not just late.
    if (silenceMs > mostMs) return;
    this.#lateness.note(Math.max(0, silenceMs - IDLE_FACTOR * heartbeatIntervalMs), nowMs);
    this.#limitMs = Math.min(leastMs + MARGIN * this.#lateness.value, mostMs);
  }
}
