/**
 * Bounds the time for which scripts block this node. A script checks its deadline itself. A watchdog interrupts a script that
 * fails to check because of a bug in the runtime. Such a script is then rejected for a while, so that a client's retries do not
 * stall the node again. A script that keeps reaching its time limit is restricted to quick runs, which other callers may still need.
 * Both hold for one bucket only: applications share the scripts of their packages, but not the data that makes them slow.
 */
import { LIMITS } from '../base/limits.js';
import type { Logger } from '../base/logger.js';
import type { Env, Watchdog, WatchdogOutcome } from '../env/env.js';
import { ErrorReply } from '../keyspace/reply.js';
import type { TimeLimit } from '../lua/meter.js';
import { scriptEnded } from '../store/scripts/trial/trial-state.js';

/**
 * A script that outgrows its tier is stopped, and run again in a higher one. A `quick` script has `QUICK_SCRIPT_MS`. A `slow` one has
 * the configured timeout. A `large` one has read or written many records, and has a multiple of that timeout. The higher two tiers
 * run alone.
 */
export type ScriptTier = 'quick' | 'slow' | 'large';

export const QUICK_SCRIPT_MS = 50;
/** The watchdog leaves this much time for the operation during which the deadline passes. */
const WATCHDOG_MARGIN_MS = 2000;
const BLOCKED_MS = 60_000;
/** A script is restricted when it reaches its time limit for the second time within this period. */
const TIMEOUT_REMEMBERED_MS = 5 * BLOCKED_MS;
const LOGGED_FROM_MS = 500;
/** A large value counts as one more record for each multiple of this size. */
const BYTES_PER_RECORD = 4096;

export const NO_DESCRIPTORS = ErrorReply.of(
  'OVERLOADED',
  'the script was not run, because the process has too many open files',
);
const BLOCKED = scriptEnded('it has stalled this node within the last minute');
const RESTRICTED = ErrorReply.of(
  'SCRIPT_LIMIT',
  `the script was ended because it runs too long; it has changed nothing. It has reached its time limit repeatedly, and gets only ${QUICK_SCRIPT_MS} ms for a minute`,
);

/** A set of scripts that forgets each after a fixed time. */
class RecentScripts {
  readonly #clock: Env['clock'];
  readonly #keptMs: number;
  /** When each script is forgotten, by its bucket and SHA-1, the oldest first. */
  readonly #untilMs = new Map<string, number>();

  constructor(clock: Env['clock'], keptMs: number) {
    this.#clock = clock;
    this.#keptMs = keptMs;
  }

  add(hash: string, bucketId: number): void {
    const key = `${bucketId} ${hash}`;
    this.#untilMs.delete(key);
    this.#untilMs.set(key, this.#clock.monotonicMs() + this.#keptMs);
  }

  has(hash: string, bucketId: number): boolean {
    for (const [oldest, untilMs] of this.#untilMs) {
      if (untilMs > this.#clock.monotonicMs()) break;
      this.#untilMs.delete(oldest);
    }
    return this.#untilMs.size > 0 && this.#untilMs.has(`${bucketId} ${hash}`);
  }
}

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

  get elapsedMs(): number {
    return this.#watchdog.nowMs() - this.#createdMs;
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
  readonly #blocked: RecentScripts;
  readonly #restricted: RecentScripts;
  readonly #timedOut: RecentScripts;

  constructor(env: Pick<Env, 'clock' | 'watchdog'>, logger: Logger, timeoutMs: number) {
    this.#env = env;
    this.#logger = logger;
    this.#blocked = new RecentScripts(env.clock, BLOCKED_MS);
    this.#restricted = new RecentScripts(env.clock, BLOCKED_MS);
    this.#timedOut = new RecentScripts(env.clock, TIMEOUT_REMEMBERED_MS);
    this.#limitsMs = {
      quick: Math.min(QUICK_SCRIPT_MS, timeoutMs),
      slow: timeoutMs,
      large: Math.min(LIMITS.largeScriptTimeoutFactor * timeoutMs, LIMITS.maxScriptTimeoutMs),
    };
  }

  createDeadline(tier: ScriptTier): Deadline {
    const maxRecords = tier === 'large' ? Number.POSITIVE_INFINITY : LIMITS.largeScriptRecords;
    return new Deadline(this.#env.watchdog, this.#limitsMs[tier], maxRecords);
  }

  /** If the outcome is `hung` or `paused`, the work was interrupted at any point, and its `finally` blocks have not run. */
  run({ limitMs }: Deadline, work: () => void): WatchdogOutcome {
    return this.#env.watchdog.run(limitMs + WATCHDOG_MARGIN_MS, work);
  }

  block(hash: string, bucketId: number): void {
    this.#logger.error(
      { script: hash },
      'a script did not stop at its time limit; it is rejected for a minute: do less work in each call',
    );
    this.#blocked.add(hash, bucketId);
  }

  /** Returns the error for a script that must not run in this tier now. */
  checkScript(hash: string, bucketId: number, tier: ScriptTier): ErrorReply | undefined {
    if (this.#blocked.has(hash, bucketId)) return BLOCKED;
    return tier !== 'quick' && this.#restricted.has(hash, bucketId) ? RESTRICTED : undefined;
  }

  /** Logs a run of a higher tier if it was slow, and counts it against the script if it reached the time limit. */
  noteRun(
    hash: string,
    bucketId: number,
    bucket: string | undefined,
    { elapsedMs, hasExpired, hasTooManyRecords }: Deadline,
  ): void {
    const fields = { script: hash, bucket, durationMs: Math.round(elapsedMs) };
    if (!hasExpired || hasTooManyRecords) {
      if (elapsedMs >= LOGGED_FROM_MS)
        this.#logger.warn(fields, 'a slow script has blocked this node: do less work in each call');
      return;
    }
    if (this.#timedOut.has(hash, bucketId)) {
      this.#restricted.add(hash, bucketId);
      this.#logger.warn(
        fields,
        'a script was ended at its time limit again; its slow runs are rejected for a minute: do less work in each call',
      );
    } else
      this.#logger.warn(
        fields,
        'a script was ended at its time limit, without effect: do less work in each call, or raise limits.scriptTimeout',
      );
    this.#timedOut.add(hash, bucketId);
  }
}
