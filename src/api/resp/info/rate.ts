/** The rate per second of a counter that only grows, over the time since the last call but at least over a minimum. */

const MIN_WINDOW_MS = 100;

export class Rate {
  #count = 0;
  #atMs = performance.now();
  #perSecond = 0;

  perSecond(count: number): number {
    const nowMs = performance.now();
    const windowMs = nowMs - this.#atMs;
    if (windowMs >= MIN_WINDOW_MS) {
      this.#perSecond = Math.round(((count - this.#count) * 1000) / windowMs);
      this.#count = count;
      this.#atMs = nowMs;
    }
    return this.#perSecond;
  }

  reset(): void {
    this.#count = 0;
    this.#atMs = performance.now();
    this.#perSecond = 0;
  }
}
