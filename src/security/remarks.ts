/** Limits repeated log lines, for example about a rejected client: each text is logged once per period. */
import type { LogFields, Logger } from '../base/logger.js';

const PAUSE_MS = 60_000;
/**
 * Maximum number of distinct lines logged in one period, so that a client cannot flood the log by being rejected in many
 * different ways.
 */
const MOST_REMEMBERED = 100;

export class Remarks {
  readonly #logger: Logger;
  readonly #saidAtMs = new Map<string, number>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  warn(fields: LogFields, message: string): void {
    const text = `${message} ${JSON.stringify(fields)}`;
    const nowMs = performance.now();
    if (nowMs - (this.#saidAtMs.get(text) ?? Number.NEGATIVE_INFINITY) < PAUSE_MS) return;
    for (const [old, saidAtMs] of this.#saidAtMs)
      if (nowMs - saidAtMs >= PAUSE_MS) this.#saidAtMs.delete(old);
    if (this.#saidAtMs.size >= MOST_REMEMBERED) return;
    this.#saidAtMs.set(text, nowMs);
    this.#logger.warn(fields, message);
  }
}
