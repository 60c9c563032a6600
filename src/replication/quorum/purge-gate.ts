/**
 * Delays this node's consent to a purge until its old records are written back. A tombstone that is only in the journal can be lost
 * to damage, and the value before it would then return to replicas that have purged the tombstone.
 *
 * Invariant: a callback runs only while every change of a record that is old enough for a purge is in a durable checkpoint.
 */
import { versionMs } from '../../protocol/time/hybrid-clock.js';
import type { QuorumStore } from '../../store/eventual/quorum-store.js';
import type { Checkpointer } from '../checkpointer.js';

const MAX_WAITING = 64;

export interface PurgeGateOptions {
  readonly store: Pick<QuorumStore, 'takeOldestChange'>;
  readonly checkpointer: Pick<Checkpointer, 'request'>;
  /** Returns a time after which no replica purges anything. */
  readonly getThroughMs: () => number;
}

export class PurgeGate {
  readonly #options: PurgeGateOptions;
  /** The lowest version that was merged since this gate last requested a checkpoint. */
  #oldestVersion = Number.POSITIVE_INFINITY;
  /** Defined while a checkpoint is awaited. */
  #waiting: (() => void)[] | undefined;

  constructor(options: PurgeGateOptions) {
    this.#options = options;
  }

  /** The callback is dropped if further old records arrive during the checkpoint. The next sweep asks again. */
  pass(callback: () => void): void {
    if (this.#waiting !== undefined) {
      // A disk that hangs need not collect them all.
      if (this.#waiting.length < MAX_WAITING) this.#waiting.push(callback);
      return;
    }
    if (this.#isOpen()) {
      callback();
      return;
    }
    const waiting = [callback];
    this.#waiting = waiting;
    this.#oldestVersion = Number.POSITIVE_INFINITY;
    const resume = (): void => {
      this.#waiting = undefined;
      if (this.#isOpen()) for (const next of waiting) next();
    };
    this.#options.checkpointer.request(resume, { includesJournal: true });
  }

  #isOpen(): boolean {
    const { store, getThroughMs } = this.#options;
    this.#oldestVersion = Math.min(this.#oldestVersion, store.takeOldestChange());
    return versionMs(this.#oldestVersion) > getThroughMs();
  }
}
