/** How long requests took: a histogram with fixed bounds, cheap enough for every request. */

/** The first bound is this fraction of a millisecond, and each further one is twice the one before. */
const PARTS_OF_MS = 8;
const BOUNDS = 18;

/** Upper bounds of `Durations.counts`: 0.125 ms, 0.25 ms, ... 16.4 s. The last count has none. */
export const DURATION_BOUNDS_MS: readonly number[] = Array.from(
  { length: BOUNDS },
  (_, step) => 2 ** step / PARTS_OF_MS,
);

export class Durations {
  /** [n] counts the requests that took less than `DURATION_BOUNDS_MS[n]`, and not less than the bound before. */
  readonly counts: number[] = new Array<number>(BOUNDS + 1).fill(0);
  totalMs = 0;

  add(durationMs: number): void {
    const step = 32 - Math.clz32(durationMs * PARTS_OF_MS);
    this.counts[step < BOUNDS ? step : BOUNDS]!++;
    this.totalMs += durationMs;
  }

  get count(): number {
    return this.counts.reduce((sum, count) => sum + count, 0);
  }
}
