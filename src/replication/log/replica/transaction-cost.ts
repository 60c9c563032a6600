/**
 * Estimates how long a transaction takes, from the last ones on this node. All replicas carry out an entry without a pause, so the
 * proposer limits the expected run time of each entry: otherwise a leader would be silent for too long.
 */
import { quoinExec } from '../../../commands/internal/scripts/quoin-exec.js';
import type { PendingRequest } from './pending.js';

/** An entry is full when its transactions are expected to take this long. */
export const FULL_ENTRY_MS = 50;
/** The expected run time while no transaction has run here. */
const UNKNOWN_MS = FULL_ENTRY_MS / 2;
/** The next transaction may take longer again, so a slow one is forgotten gradually. */
const KEPT_SHARE = 0.5;

type Call = Pick<PendingRequest, 'definition'>;

export class TransactionCost {
  #costMs: number | undefined;

  /** Returns 0 for any other command. */
  expectedMs({ definition }: Call): number {
    return definition === quoinExec ? (this.#costMs ?? UNKNOWN_MS) : 0;
  }

  /** Records that an entry with these commands, of which at least one is a transaction, took `tookMs`. */
  note(calls: Iterable<Call | undefined>, tookMs: number): void {
    let count = 0;
    for (const call of calls) if (call?.definition === quoinExec) count++;
    this.#costMs = Math.max(tookMs / count, (this.#costMs ?? 0) * KEPT_SHARE);
  }
}
