/**
 * The recent latency of one peer: a moving average for choosing peers, and a quantile above which a response counts as late ("The
 * Tail at Scale", Dean and Barroso 2013).
 *
 * Responses are counted in buckets whose bounds grow by a quarter of a power of two, and all counts are halved regularly: the
 * quantile follows recent responses, is never too low, and at most a fifth too high.
 */

const SMALLEST_MS = 0.0625;
const BUCKETS_PER_DOUBLING = 4;
/** Up to 65 seconds: 20 doublings. */
const BUCKETS = 20 * BUCKETS_PER_DOUBLING;
/** Counts are halved after this number of responses, so that the latest few hundred dominate. */
const HALVED_AT = 512;
/** The weight of one response in the moving average. A peer that has recovered is trusted again after about ten responses. */
const WEIGHT = 0.15;

function toBucket(latencyMs: number): number {
  if (latencyMs <= SMALLEST_MS) return 0;
  return Math.min(BUCKETS - 1, Math.ceil(Math.log2(latencyMs / SMALLEST_MS) * BUCKETS_PER_DOUBLING));
}

export class Latency {
  #meanMs = 0;
  #samples = 0;
  #total = 0;
  readonly #counts = new Uint32Array(BUCKETS);

  /** The moving average of the latency, or 0 before the first response. */
  get meanMs(): number {
    return this.#meanMs;
  }

  record(latencyMs: number): void {
    const sampleMs = Math.max(0, latencyMs);
    this.#samples++;
    // The first responses have equal weight, so that the average does not start at zero.
    this.#meanMs += (sampleMs - this.#meanMs) * Math.max(WEIGHT, 1 / this.#samples);
    const bucket = toBucket(sampleMs);
    this.#counts[bucket] = this.#counts[bucket]! + 1;
    if (++this.#total >= HALVED_AT) this.#halve();
  }

  /** Returns the time within which this share of the recent responses arrived, or 0 before the first. */
  quantileMs(quantile: number): number {
    if (this.#total === 0) return 0;
    const wanted = quantile * this.#total;
    let seen = 0;
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      seen += this.#counts[bucket]!;
      if (seen >= wanted) return SMALLEST_MS * 2 ** (bucket / BUCKETS_PER_DOUBLING);
    }
    return SMALLEST_MS * 2 ** ((BUCKETS - 1) / BUCKETS_PER_DOUBLING);
  }

  #halve(): void {
    this.#total = 0;
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      const half = this.#counts[bucket]! >>> 1;
      this.#counts[bucket] = half;
      this.#total += half;
    }
  }
}
