/**
 * Fetches the keys that a run is about to read, such as the rows behind an index, so that a loop takes few round trips.
 *
 * Invariant: such a key counts as read only once the run reads it. Until then it causes no conflict, and counts towards no limit.
 */
import { LIMITS } from '../../base/limits.js';
import type { Entry } from '../bucket/bucket.js';
import { defineProcessState } from '../timers.js';
import type { TransactionSource } from './source.js';

/** The count covers all transactions, so that their guesses cannot fill a client's queue of calls. */
const getFetches = defineProcessState(() => ({ inFlight: 0 }));

export class KeyReadAhead {
  readonly #source: TransactionSource;
  readonly #signal: AbortSignal | undefined;
  readonly #fetched = new Map<string, Promise<Entry | undefined>>();

  constructor(source: TransactionSource, signal: AbortSignal | undefined) {
    this.#source = source;
    this.#signal = signal;
  }

  start(key: Buffer, fetchEntry?: () => Promise<Entry | undefined>): void {
    const name = key.toString('latin1');
    const fetches = getFetches(this.#source.clock.runtime);
    if (fetches.inFlight >= LIMITS.maxReadsAhead || this.#fetched.has(name)) return;
    const fetching = fetchEntry?.() ?? this.#source.getEntry(key, { signal: this.#signal });
    this.#fetched.set(name, fetching);
    fetches.inFlight++;
    void fetching.catch(() => this.#fetched.delete(name)).then(() => fetches.inFlight--);
  }

  /** Removes the fetch of a key, and returns it if there was one. */
  take(key: Buffer): Promise<Entry | undefined> | undefined {
    const name = key.toString('latin1');
    const fetching = this.#fetched.get(name);
    this.#fetched.delete(name);
    return fetching;
  }
}
