/**
 * Divides a steady load of writes into cycles, from the end of one checkpoint to the end of the next. A whole cycle has all the
 * disk bytes of its writes. Shortly before the end of a cycle, the log that a restart must replay is at its longest.
 */
import { median } from '../support/statistics.js';

/** Cycles differ a little, so a share closer to 1 would often be overtaken by the end of the checkpoint. */
const LATE_SHARE = 0.85;

/** Running totals of a node under load. */
export interface WriteTotals {
  readonly checkpoints: number;
  readonly writes: number;
  readonly diskBytes: number;
}

export interface CheckpointCycle {
  readonly writes: number;
  readonly diskBytes: number;
}

export class CheckpointCycles {
  /** The whole cycles so far. */
  readonly all: CheckpointCycle[] = [];
  #latest: WriteTotals | undefined;
  /** Undefined until the first checkpoint ends, because the load has begun in the middle of that cycle. */
  #start: WriteTotals | undefined;

  observe(totals: WriteTotals): void {
    // Concurrent observers may report out of order.
    if (totals.checkpoints < (this.#latest?.checkpoints ?? 0)) return;
    const hasEnded = this.#latest !== undefined && totals.checkpoints > this.#latest.checkpoints;
    this.#latest = totals;
    if (!hasEnded) return;
    const start = this.#start;
    if (start !== undefined)
      this.all.push({ writes: totals.writes - start.writes, diskBytes: totals.diskBytes - start.diskBytes });
    this.#start = totals;
  }

  /** Whether the current cycle has had most of the writes of a usual one. */
  get isLate(): boolean {
    if (this.all.length === 0 || this.#latest === undefined || this.#start === undefined) return false;
    return (
      this.#latest.writes - this.#start.writes >= LATE_SHARE * median(this.all.map(({ writes }) => writes))
    );
  }
}
