/**
 * A disk store that waits for disk space: a commit that fails for lack of space or permissions is retried, as a whole, until it
 * is durable. Meanwhile its data stays in memory and in the log.
 *
 * The underlying store must be able to commit again after such an error (`isTransientDiskError`). Every other error is final, and is passed to
 * the caller.
 */
import { QuoinError } from '../../base/errors.js';
import type { Clock, Timer } from '../../env/env.js';
import { isTransientDiskError } from '../../env/system-errors.js';
import type { DiskBatch, DiskStore, DiskTable, EngineKind, InterruptedCommit } from '../types.js';

/** Initial and maximum backoff before a commit is retried. Each retry writes the whole batch. */
const FIRST_WAIT_MS = 250;
const LONGEST_WAIT_MS = 8000;

export interface RetryingStoreOptions {
  readonly store: DiskStore;
  readonly clock: Pick<Clock, 'setTimer'>;
  /** A cheap check whether another attempt can succeed. */
  readonly hasFreeSpace?: () => boolean;
}

export class RetryingStore implements DiskStore {
  readonly kind: EngineKind;
  readonly file: DiskStore['file'];
  readonly #store: DiskStore;
  readonly #clock: RetryingStoreOptions['clock'];
  readonly #hasFreeSpace: () => boolean;
  #blockingError: QuoinError | undefined;
  /** The commit that waits for space. */
  #waiting: { readonly timer: Timer; readonly giveUp: () => void } | undefined;
  #isStopped = false;

  constructor({ store, clock, hasFreeSpace = () => true }: RetryingStoreOptions) {
    this.kind = store.kind;
    this.file = store.file;
    this.#store = store;
    this.#clock = clock;
    this.#hasFreeSpace = hasFreeSpace;
  }

  get failure(): Error | undefined {
    return this.#store.failure;
  }

  get blockingError(): Error | undefined {
    return this.#blockingError ?? this.#store.blockingError;
  }

  async recover(defer?: (commit: InterruptedCommit) => void): Promise<void> {
    await this.#store.recover?.(defer);
  }

  tables(): string[] {
    return this.#store.tables();
  }

  openTable(name: string, kind?: EngineKind): DiskTable {
    return this.#store.openTable(name, kind);
  }

  dropTable(name: string): void {
    this.#store.dropTable(name);
  }

  note(name: string): Buffer | undefined {
    return this.#store.note(name);
  }

  async copyTo(directory: string): Promise<void> {
    if (this.#store.copyTo === undefined)
      throw new QuoinError('NOT_SUPPORTED', `the ${this.kind} store cannot be copied while it is open`);
    await this.#store.copyTo(directory);
  }

  commit(batch: DiskBatch, onDurable: (error: Error | undefined) => void): void {
    this.#commit(batch, FIRST_WAIT_MS, onDurable);
  }

  #commit(batch: DiskBatch, waitMs: number, onDurable: (error: Error | undefined) => void): void {
    this.#store.commit(batch, (error) => {
      const isRefused = isTransientDiskError(error);
      this.#blockingError = isRefused ? error : undefined;
      if (!isRefused || this.#isStopped) onDurable(error);
      else this.#wait(batch, waitMs, error, onDurable);
    });
  }

  #wait(
    batch: DiskBatch,
    waitMs: number,
    error: QuoinError,
    onDurable: (error: Error | undefined) => void,
  ): void {
    const timer = this.#clock.setTimer(waitMs, () => {
      this.#waiting = undefined;
      if (this.#hasFreeSpace()) this.#commit(batch, Math.min(2 * waitMs, LONGEST_WAIT_MS), onDurable);
      else this.#wait(batch, waitMs, error, onDurable);
    });
    this.#waiting = { timer, giveUp: () => onDurable(error) };
  }

  stopWaiting(): void {
    this.#isStopped = true;
    this.#store.stopWaiting?.();
    const waiting = this.#waiting;
    this.#waiting = undefined;
    waiting?.timer.cancel();
    waiting?.giveUp();
  }

  async close(): Promise<void> {
    this.stopWaiting();
    await this.#store.close();
  }
}
