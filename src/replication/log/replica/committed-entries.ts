/** Committed entries that wait to be applied. A long backlog stays in the log, so that it does not use memory. */

import { invariant } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { LogEntry, LogReader } from '../../../protocol/log-core.js';

const NONE: readonly LogEntry[] = [];

export class CommittedEntries {
  readonly #log: LogReader;
  #entries = NONE;
  #next = 0;
  /** Entries up to this index are committed, including those that are not in memory. */
  #upToIndex = 0;

  constructor(log: LogReader) {
    this.#log = log;
  }

  add(entries: readonly LogEntry[], appliedIndex: number): void {
    if (this.isWaiting(appliedIndex)) {
      this.#upToIndex = entries[entries.length - 1]!.index;
      return;
    }
    this.#entries = entries;
    this.#next = 0;
  }

  isWaiting(appliedIndex: number): boolean {
    return this.#next < this.#entries.length || this.#upToIndex > appliedIndex;
  }

  /** The next entry in memory. */
  get next(): LogEntry | undefined {
    return this.#entries[this.#next];
  }

  /** Marks the next entry as applied. */
  take(): void {
    invariant(this.#next < this.#entries.length, 'only an entry in memory is applied');
    this.#next++;
  }

  /** Reads the next entries from the log if none is left in memory. Returns whether it read any. */
  refill(appliedIndex: number): boolean {
    if (this.#next < this.#entries.length) return false;
    this.#entries = NONE;
    this.#next = 0;
    if (this.#upToIndex <= appliedIndex) return false;
    this.#entries = this.#log.entries(
      appliedIndex + 1,
      this.#upToIndex + 1,
      LIMITS.maxCommittedBytesPerIteration,
    );
    return true;
  }

  clear(): void {
    this.#entries = NONE;
    this.#next = 0;
    this.#upToIndex = 0;
  }
}
