/** Lets a slow cluster make a restore take longer, instead of failing it. */
import { type ErrorCode, QuoinError } from '../../base/errors.js';

/** Each attempt lasts a whole timeout, so a cluster that fails this many in a row is not merely slow. */
const MAX_ATTEMPTS = 4;
const SLOW_CODES: ReadonlySet<ErrorCode> = new Set([
  'OUTCOME_UNKNOWN',
  'TIMEOUT',
  'OVERLOADED',
  'NO_LEADER',
  'NOT_LEADER',
  'QUORUM_UNREACHABLE',
]);

const MAX_BATCH_COMMANDS = 4096;
const MIN_BATCH_COMMANDS = 8;
const FIRST_BATCH_COMMANDS = 128;
/** The largest batch has 8 MiB. */
const BYTES_PER_COMMAND = 2048;
const MAX_GROWTH = 4;
/** A batch aims at this share of the timeout, which leaves time for an election, or for records that cost more. */
const TIMEOUT_SHARE = 1 / 8;

export function isSlowClusterError(error: unknown): boolean {
  return error instanceof QuoinError && SLOW_CODES.has(error.code);
}

/** Repeats an idempotent call that the cluster has not answered in time. */
export async function retryWhileSlow<Result>(call: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; ; attempt++)
    try {
      return await call();
    } catch (error) {
      if (attempt === MAX_ATTEMPTS || !isSlowClusterError(error)) throw error;
    }
}

export interface BatchTiming {
  /** All commands of a batch share this timeout. */
  readonly timeoutMs: number;
  readonly monotonicMs: () => number;
}

/** Sizes each batch by the time that the last one has taken. */
export class BatchLimit {
  readonly #timing: BatchTiming;
  #commands: number;

  /** Without a clock, as in the simulator, batches have the greatest size until one fails. */
  constructor(timing: BatchTiming | undefined) {
    this.#timing = timing ?? { timeoutMs: 1, monotonicMs: () => 0 };
    this.#commands = timing === undefined ? MAX_BATCH_COMMANDS : FIRST_BATCH_COMMANDS;
  }

  /** Returns the share of a batch that these commands fill. */
  computeShare(commands: number, sizeBytes: number): number {
    return Math.max(commands, sizeBytes / BYTES_PER_COMMAND) / this.#commands;
  }

  /** Runs the write of a batch that fills `share` of the limit, and adjusts the limit. */
  async measure(share: number, write: () => Promise<unknown>): Promise<void> {
    const { timeoutMs, monotonicMs } = this.#timing;
    const startedMs = monotonicMs();
    try {
      await write();
    } catch (error) {
      this.#commands = MIN_BATCH_COMMANDS;
      throw error;
    }
    const speed = (timeoutMs * TIMEOUT_SHARE) / (monotonicMs() - startedMs);
    // The time of a small batch is mostly latency, so one that was in time never lowers the limit.
    const factor = speed < 1 ? speed : Math.max(1, share * Math.min(speed, MAX_GROWTH));
    this.#commands = Math.max(MIN_BATCH_COMMANDS, Math.min(MAX_BATCH_COMMANDS, this.#commands * factor));
  }
}
