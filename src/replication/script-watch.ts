/**
 * Bounds the time for which scripts block this node. A script checks its deadline itself. A watchdog interrupts a script that
 * fails to check because of a bug in the runtime. Such a script is then rejected for a while, so that a client's retries do not
 * stall the node again.
 */
import { LIMITS } from '../base/limits.js';
import type { Logger } from '../base/logger.js';
import type { Env, Watchdog, WatchdogOutcome } from '../env/env.js';
import type { TimeLimit } from '../lua/meter.js';

/**
 * A script that outgrows its tier is stopped, and run again in a higher one. A `quick` script has `QUICK_SCRIPT_MS`. A `slow` one has
 * the configured timeout. A `large` one has read or written many records, and has a multiple of that timeout. The higher two tiers are
 * announced to the peers (`busy-notices.ts`), and run alone.
 */
export type ScriptTier = 'quick' | 'slow' | 'large';

export const QUICK_SCRIPT_MS = 50;
/** The watchdog leaves this much time for the operation during which the deadline passes. */
const WATCHDOG_MARGIN_MS = 2000;
const BLOCKED_MS = 60_000;
/** A large value counts as one more record for each multiple of this size. */
const BYTES_PER_RECORD = 4096;

export class Deadline implements TimeLimit {
  /** Whether `isExpired` has returned true since the last `restart`. */
  hasExpired = false;
  /** Whether the running command has too many records for its tier. The deadline has then expired. */
  hasTooManyRecords = false;
  readonly limitMs: number;
  readonly #watchdog: Watchdog;
  readonly #createdMs: number;
  readonly #maxRecords: number;
  #endMs: number;
  #recordCount = 0;

  constructor(watchdog: Watchdog, limitMs: number, maxRecords: number) {
    this.#maxRecords = maxRecords;
    this.#watchdog = watchdog;
    this.limitMs = limitMs;
    this.#createdMs = watchdog.nowMs();
    this.#endMs = this.#createdMs + limitMs;
  }

  /** Gives the next command the whole limit. Returns the time that all earlier ones have taken. */
  restart(): number {
    const nowMs = this.#watchdog.nowMs();
    this.#endMs = nowMs + this.limitMs;
    this.hasExpired = false;
    this.hasTooManyRecords = false;
    this.#recordCount = 0;
    return nowMs - this.#createdMs;
  }

  countRecord(valueBytes: number): void {
    this.#recordCount += 1 + Math.floor(valueBytes / BYTES_PER_RECORD);
    if (this.#recordCount <= this.#maxRecords) return;
    this.hasTooManyRecords = true;
    this.hasExpired = true;
  }

  isExpired(): boolean {
    this.hasExpired ||= this.#watchdog.nowMs() > this.#endMs;
    return this.hasExpired;
  }
}

export class ScriptWatch {
  readonly #env: Pick<Env, 'clock' | 'watchdog'>;
  readonly #logger: Logger;
  readonly #limitsMs: Readonly<Record<ScriptTier, number>>;
  /** When the block of each script ends, by its SHA-1, the oldest first. */
  readonly #blockedUntilMs = new Map<string, number>();

  constructor(env: Pick<Env, 'clock' | 'watchdog'>, logger: Logger, timeoutMs: number) {
    this.#env = env;
    this.#logger = logger;
    this.#limitsMs = {
      quick: Math.min(QUICK_SCRIPT_MS, timeoutMs),
      slow: timeoutMs,
      large: Math.min(LIMITS.largeScriptTimeoutFactor * timeoutMs, LIMITS.maxScriptTimeoutMs),
    };
  }

  /** Returns the longest time for which a script can block the node. */
  longestRunMs(tier: ScriptTier): number {
    return this.#limitsMs[tier] + WATCHDOG_MARGIN_MS;
  }

  createDeadline(tier: ScriptTier): Deadline {
    const maxRecords = tier === 'large' ? Number.POSITIVE_INFINITY : LIMITS.largeScriptRecords;
    return new Deadline(this.#env.watchdog, this.#limitsMs[tier], maxRecords);
  }

  /** Unless the outcome is `done`, the work was interrupted at any point, and its `finally` blocks have not run. */
  run({ limitMs }: Deadline, work: () => void): WatchdogOutcome {
    return this.#env.watchdog.run(limitMs + WATCHDOG_MARGIN_MS, work);
  }

  block(hash: string): void {
    this.#logger.error(
      { script: hash },
      'a script did not stop at its time limit; it is rejected for a minute',
    );
    this.#blockedUntilMs.delete(hash);
    this.#blockedUntilMs.set(hash, this.#env.clock.monotonicMs() + BLOCKED_MS);
  }

  isBlocked(hash: string): boolean {
    for (const [oldest, untilMs] of this.#blockedUntilMs) {
      if (untilMs > this.#env.clock.monotonicMs()) break;
      this.#blockedUntilMs.delete(oldest);
    }
    return this.#blockedUntilMs.has(hash);
  }
}
