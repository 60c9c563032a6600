/** Limits repeated log lines, for example about a rejected client: each text is logged once per period. */
import type { LogFields, Logger } from '../base/logger.js';

const PAUSE_MS = 60_000;
/**
 * Maximum number of distinct lines logged in one period, so that a client cannot flood the log by being rejected in many
 * different ways.
 */
const MAX_DISTINCT_LINES = 100;

export class ThrottledLogger {
  readonly #logger: Logger;
  readonly #loggedAtMs = new Map<string, number>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  warn(fields: LogFields, message: string): void {
    const text = `${message} ${JSON.stringify(fields)}`;
    const nowMs = performance.now();
    if (nowMs - (this.#loggedAtMs.get(text) ?? Number.NEGATIVE_INFINITY) < PAUSE_MS) return;
    for (const [old, loggedAtMs] of this.#loggedAtMs)
      if (nowMs - loggedAtMs >= PAUSE_MS) this.#loggedAtMs.delete(old);
    if (this.#loggedAtMs.size >= MAX_DISTINCT_LINES) return;
    this.#loggedAtMs.set(text, nowMs);
    this.#logger.warn(fields, message);
  }
}
