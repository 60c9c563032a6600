/**
 * The health of this node itself. Source: Lifeguard, "self-awareness" and "local health multiplier".
 *
 * Two rules keep a slow node from accusing others:
 * - time counts only while the process runs. Between two calls at most `maxTickGapMs` count: when the event loop was blocked for
 *   longer, the responses of others are still unread, and their absence proves nothing;
 * - a node with signs of its own slowness (its loop was late, its probes failed and the members that it asked for help were
 *   silent too, others suspect it) probes more slowly and waits longer for responses, by a factor of up to nine.
 */

/** With a higher score a node that was slow for long would take too long to notice its recovery. */
const MAX_SCORE = 8;

export class LocalHealth {
  #score = 0;

  /** The health score, where 0 is healthy. */
  get score(): number {
    return this.#score;
  }

  /** Multiplier for all time-outs of probes. */
  get factor(): number {
    return this.#score + 1;
  }

  worse(by: number): void {
    this.#score = Math.min(MAX_SCORE, this.#score + by);
  }

  better(): void {
    this.#score = Math.max(0, this.#score - 1);
  }
}

/** Counts the time in which this process was running. */
export class AwakeClock {
  readonly #maxGapMs: number;
  #nowMs: number;
  #awakeMs = 0;
  #begun = false;
  /** When the next call comes, unless the process is blocked. */
  nextCallMs = 0;

  constructor(nowMs: number, maxGapMs: number) {
    this.#nowMs = nowMs;
    this.#maxGapMs = maxGapMs;
  }

  /** Time according to the caller. */
  get nowMs(): number {
    return this.#nowMs;
  }

  get awakeMs(): number {
    return this.#awakeMs;
  }

  /** Advances the clock. Returns whether the process was blocked for a while. */
  advance(nowMs: number): boolean {
    const gapMs = nowMs - this.#nowMs;
    // The gap before the first call is not counted (`isFirst`), because the node recovers its data from disk during that time.
    const longestMs = Math.max(this.#maxGapMs, this.nextCallMs - this.#nowMs);
    const isFirst = !this.#begun;
    this.#begun = true;
    if (gapMs <= 0) return false;
    this.#nowMs = nowMs;
    if (isFirst) return false;
    this.#awakeMs += Math.min(gapMs, longestMs);
    return gapMs > longestMs;
  }
}
