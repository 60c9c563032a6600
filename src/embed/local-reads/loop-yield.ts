/** Local reads resolve without an iteration of the event loop, so a loop of them would starve timers and sockets. This ends such a run. */

/** The reads of one iteration resolve at once for this long, including the time that the application takes between them. */
const SLICE_MS = 1;
/** This ends a run where the clock stands still. */
const MAX_SLICE_READS = 4096;

export class LoopYield {
  readonly #defer: (callback: () => void) => void;
  #sliceReads = 0;
  #sliceEndMs = 0;
  /** These resolve the reads that have come too late for this iteration. */
  #waiting: (() => void)[] = [];

  constructor(defer: (callback: () => void) => void) {
    this.#defer = defer;
  }

  resolve<Result>(result: Result, nowMs: number): Promise<Result> {
    if (this.#sliceReads++ === 0) {
      this.#sliceEndMs = nowMs + SLICE_MS;
      this.#defer(this.#endSlice);
    }
    if (nowMs < this.#sliceEndMs && this.#sliceReads <= MAX_SLICE_READS) return Promise.resolve(result);
    return new Promise((resolve) => this.#waiting.push(() => resolve(result)));
  }

  readonly #endSlice = (): void => {
    const waiting = this.#waiting;
    this.#sliceReads = 0;
    if (waiting.length > 0) this.#waiting = [];
    for (const resolve of waiting) resolve();
  };
}
