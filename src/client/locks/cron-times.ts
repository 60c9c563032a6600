/** The times of a cron expression. */
import { Cron } from 'croner';
import { asError, QuoinError } from '../../base/errors.js';

/** The initial span of the backward search for the latest time. It doubles until a time is found. */
const FIRST_SPAN_MS = 60_000;

export class CronTimes {
  readonly #cron: Cron;

  /** Throws WRONG_ARGUMENTS. */
  constructor(expression: string, timeZone: string) {
    try {
      this.#cron = new Cron(expression, { timezone: timeZone, paused: true });
      // An invalid time zone is detected only by this call.
      this.#cron.nextRun();
    } catch (error) {
      throw new QuoinError('WRONG_ARGUMENTS', `'${expression}' in ${timeZone}: ${asError(error).message}`, {
        cause: error,
      });
    }
  }

  /** Returns the next time in milliseconds since 1970, or undefined if there is none. */
  nextAfter(timeMs: number): number | undefined {
    return this.#cron.nextRun(new Date(timeMs))?.getTime();
  }

  /** Returns the latest time in (`afterMs`, `untilMs`], or undefined if there is none. */
  latestBetween(afterMs: number, untilMs: number): number | undefined {
    for (let spanMs = FIRST_SPAN_MS; ; spanMs *= 2) {
      const fromMs = Math.max(afterMs, untilMs - spanMs);
      let latest: number | undefined;
      let next = this.nextAfter(fromMs);
      while (next !== undefined && next <= untilMs) {
        latest = next;
        next = this.nextAfter(next);
      }
      if (latest !== undefined || fromMs === afterMs) return latest;
    }
  }
}
