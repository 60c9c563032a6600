/**
 * A side store that waits for disk space. The batches that it applies are already committed, and cannot be rolled back: a batch
 * that finds the disk full is applied again, from its beginning, until it is complete.
 */
import type { Clock } from '../../env/env.js';
import { isTransientDiskError } from '../../env/system-errors.js';
import type { DiskTable, EngineKind } from '../types.js';
import type { SideBatch, SideStore } from './side-store.js';

/** First and longest wait before a batch is applied again. */
const FIRST_WAIT_MS = 250;
const LONGEST_WAIT_MS = 8000;

export interface RetryingSideStoreOptions {
  readonly store: SideStore;
  readonly clock: Pick<Clock, 'setTimer'>;
}

export class RetryingSideStore implements SideStore {
  readonly kind: EngineKind;
  readonly opened: Promise<void>;
  readonly #store: SideStore;
  readonly #clock: RetryingSideStoreOptions['clock'];
  #isStopped = false;
  #endWait: (() => void) | undefined;
  blockingError: Error | undefined;

  constructor({ store, clock }: RetryingSideStoreOptions) {
    this.kind = store.kind;
    this.opened = store.opened;
    this.#store = store;
    this.#clock = clock;
  }

  get failure(): Error | undefined {
    return this.#store.failure;
  }

  get applied(): number {
    return this.#store.applied;
  }

  tables(): string[] {
    return this.#store.tables();
  }

  openTable(name: string): DiskTable {
    return this.#store.openTable(name);
  }

  async apply(batch: SideBatch): Promise<void> {
    for (let waitMs = FIRST_WAIT_MS; ; waitMs = Math.min(2 * waitMs, LONGEST_WAIT_MS)) {
      try {
        await this.#store.apply(batch);
        this.blockingError = undefined;
        return;
      } catch (error) {
        // Some errors leave a store unusable until it is reopened, so a retry would not help.
        if (!isTransientDiskError(error) || this.#isStopped || this.#store.failure !== undefined) throw error;
        this.blockingError = error;
      }
      await this.#wait(waitMs);
    }
  }

  #wait(waitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(waitMs, resolve);
      this.#endWait = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  /** Lets the waiting batch try once more, and then fail. */
  stopWaiting(): void {
    this.#isStopped = true;
    this.#endWait?.();
  }

  async close(): Promise<void> {
    this.stopWaiting();
    await this.#store.close();
  }
}
