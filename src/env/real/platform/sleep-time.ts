/**
 * Measures how long the machine has slept since this thread started. On Linux the monotonic clock stands still during a sleep,
 * while the uptime goes on. On macOS and Windows that clock counts a sleep by itself.
 *
 * Invariants:
 * - the length comes from the uptime alone. A jump of the wall clock only prompts a look at it, because that reads a file;
 * - the result never decreases, and never exceeds the true length;
 * - a sleep shows within a millisecond of waking. A key that was written before it shows would lose the whole sleep from its TTL.
 */
import { uptime } from 'node:os';
import { performance as realPerformance } from 'node:perf_hooks';

const CHECK_INTERVAL_MS = 1;
/** No machine falls asleep and wakes again in less than this. */
const MIN_SLEEP_MS = 100;
/** Linux rounds the uptime down to this. */
const UPTIME_STEP_MS = 10;

export interface SystemClocks {
  /** This clock stands still during a sleep. */
  awakeMs(): number;
  wallMs(): number;
  uptimeMs(): number;
}

export class SleepTime {
  readonly #clocks: SystemClocks;
  /** An upper bound of the uptime's lead over the awake time at the start. */
  readonly #firstUptimeLeadMs: number;
  /** The wall clock's lead over the awake time at the latest look at the uptime. */
  #wallLeadMs: number;
  #nextCheckMs = 0;
  #sleptMs = 0;

  constructor(clocks: SystemClocks) {
    this.#clocks = clocks;
    const awakeMs = clocks.awakeMs();
    this.#wallLeadMs = clocks.wallMs() - awakeMs;
    this.#firstUptimeLeadMs = clocks.uptimeMs() + UPTIME_STEP_MS - awakeMs;
  }

  /** `awakeMs` is the current awake time, which the caller has read anyway. */
  measureMs(awakeMs: number): number {
    if (awakeMs < this.#nextCheckMs) return this.#sleptMs;
    this.#nextCheckMs = awakeMs + CHECK_INTERVAL_MS;
    const clocks = this.#clocks;
    const wallLeadMs = clocks.wallMs() - awakeMs;
    if (Math.abs(wallLeadMs - this.#wallLeadMs) < MIN_SLEEP_MS) return this.#sleptMs;
    this.#wallLeadMs = wallLeadMs;
    // The uptime is read first, so that a preemption between the two readings cannot pass for a sleep.
    const sleptMs = clocks.uptimeMs() - clocks.awakeMs() - this.#firstUptimeLeadMs;
    this.#sleptMs = Math.max(this.#sleptMs, sleptMs);
    return this.#sleptMs;
  }
}

const SLEEP_TIME =
  process.platform === 'linux'
    ? new SleepTime({
        awakeMs: () => realPerformance.now(),
        wallMs: () => Date.now(),
        uptimeMs: () => uptime() * 1000,
      })
    : undefined;

/** Returns the time asleep that `performance.now`, which shows `awakeMs`, has not counted. */
export function measureSleptMs(awakeMs: number): number {
  return SLEEP_TIME?.measureMs(awakeMs) ?? 0;
}
