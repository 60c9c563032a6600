/**
 * Estimates a peer's monotonic time minus this node's. The measurements in the two directions bound it, and lie one round trip apart.
 * Their midpoint is right if both delays are equal, which they are not when reports have waited for a stalled node.
 */

/** A round trip that exceeds the usual one by more than this has probably waited in one direction. */
const MAX_EXTRA_DELAY_MS = 500;
/** The usual round trip follows a link that has become slower, by this share of the time between two reports. */
const ADAPTATION_RATE = 0.05;
/** A longer time between two reports is a stall or a partition, and says nothing about the link. */
const REPORT_INTERVAL_MS = 1000;

export class ClockOffset {
  #estimateMs = 0;
  #usualRoundTripMs = Number.POSITIVE_INFINITY;
  #estimatedAtMs = Number.NEGATIVE_INFINITY;

  /** Returns the midpoint of the bounds. Unusually wide ones only correct the last estimate. */
  estimate(leastMs: number, mostMs: number, nowMs: number): number {
    const roundTripMs = mostMs - leastMs;
    const growthMs = ADAPTATION_RATE * Math.min(nowMs - this.#estimatedAtMs, REPORT_INTERVAL_MS);
    this.#estimatedAtMs = nowMs;
    // The bounds cross while one of them is from before a suspension.
    if (roundTripMs > -MAX_EXTRA_DELAY_MS)
      this.#usualRoundTripMs = Math.min(Math.max(roundTripMs, 0), this.#usualRoundTripMs + growthMs);
    const isUsual = roundTripMs <= this.#usualRoundTripMs + MAX_EXTRA_DELAY_MS;
    this.#estimateMs = isUsual
      ? (leastMs + mostMs) / 2
      : Math.min(Math.max(this.#estimateMs, leastMs), mostMs);
    return this.#estimateMs;
  }
}
