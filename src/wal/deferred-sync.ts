/**
 * Syncs the log after commits have been acknowledged (`storage.sync` is `interval` or `never`).
 *
 * A commit is acknowledged once its batch is in the system's cache, where it survives a process crash. Data that must survive a
 * power failure demands a sync, and its commit waits for that.
 *
 * Invariants:
 * - commits are acknowledged in order: one that waits for a sync holds back the later ones, because an acknowledgement implies
 *   that all earlier commits are done;
 * - `synced` is called for a batch only after it is durable;
 * - with `interval` little data is ever acknowledged and not synced: when a sync takes longer than `LIMITS.logSyncLagMs`, commits
 *   wait for it.
 */
import { LIMITS } from '../base/limits.js';
import type { Clock, DiskFile, Timer } from '../env/env.js';
import type { SyncMode } from './types.js';

export interface DeferredSyncOptions {
  readonly clock: Clock;
  readonly mode: Exclude<SyncMode, 'always'>;
  /** The file that batches are written to. It changes only when nothing is left to sync (`whenSettled`). */
  readonly file: () => DiskFile;
  /** All batches up to this one have been synced; the sync took `tookMs`. */
  readonly synced: (sequence: number, tookMs: number) => void;
  readonly failed: (error: unknown) => void;
}

/** The callback that acknowledges or fails a commit. */
type CommitCallback = (error?: Error) => void;

interface WaitingCommit {
  /** The batch that must be synced before the acknowledgement; 0 if the commit only waits for earlier ones. */
  readonly needs: number;
  readonly callback: CommitCallback;
}

export class DeferredSync {
  readonly #options: DeferredSyncOptions;
  #waiting: WaitingCommit[] = [];
  #onSettled: (() => void) | undefined;
  /** The newest batch that was written, and the newest that was synced. */
  #written: number;
  #synced: number;
  /** When the sync in flight began; undefined if none is in flight. */
  #beganMs: number | undefined;
  #timer: Timer | undefined;
  #failed = false;

  constructor(options: DeferredSyncOptions, sequence: number) {
    this.#options = options;
    this.#written = sequence;
    this.#synced = sequence;
  }

  /** True when everything is synced and no sync is in flight. */
  get isSettled(): boolean {
    return this.#beganMs === undefined && (this.#failed || this.#synced >= this.#written);
  }

  /** Called when all batches up to this one are written. With `isDemanded`, the commit is acknowledged only once they are durable. */
  written(sequence: number, isDemanded: boolean, acknowledgeReady: CommitCallback): void {
    this.#written = sequence;
    this.#waiting.push({ needs: isDemanded || this.#lags() ? sequence : 0, callback: acknowledgeReady });
    this.#acknowledgeReady();
    this.#advance();
  }

  /** Syncs the rest at once and calls back, never from within the call. Nothing may be written meanwhile. */
  whenSettled(callback: () => void): void {
    this.#onSettled = callback;
    if (this.isSettled) this.#options.clock.defer(() => this.#advance());
    else this.#advance();
  }

  /** Removes and returns the unacknowledged commits, for when the log has failed or was closed. */
  takeWaiting(): CommitCallback[] {
    const waiting = this.#waiting;
    this.#waiting = [];
    return waiting.map(({ callback }) => callback);
  }

  /** Stops syncing after a failure. */
  fail(): void {
    this.#failed = true;
    this.#timer?.cancel();
    this.#advance();
  }

  #lags(): boolean {
    const { mode, clock } = this.#options;
    const beganMs = this.#beganMs;
    return (
      mode === 'interval' && beganMs !== undefined && clock.monotonicMs() - beganMs > LIMITS.logSyncLagMs
    );
  }

  #acknowledgeReady(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (next.needs > this.#synced) return;
      this.#waiting.shift();
      next.callback();
    }
  }

  /** Syncs now when a commit is waiting, otherwise when the interval has passed. */
  #advance(): void {
    if (this.isSettled) {
      const callback = this.#onSettled;
      this.#onSettled = undefined;
      callback?.();
      return;
    }
    if (this.#beganMs !== undefined) return;
    if (this.#waiting.length > 0 || this.#onSettled !== undefined) this.#sync();
    else if (this.#options.mode === 'interval')
      this.#timer ??= this.#options.clock.setTimer(LIMITS.logSyncIntervalMs, () => {
        this.#timer = undefined;
        if (!this.isSettled && this.#beganMs === undefined) this.#sync();
      });
  }

  #sync(): void {
    const { clock, file, failed } = this.#options;
    const sequence = this.#written;
    const startMs = clock.monotonicMs();
    this.#beganMs = startMs;
    file().sync((error) => {
      this.#beganMs = undefined;
      if (error === undefined) this.#reached(sequence, clock.monotonicMs() - startMs);
      else failed(error);
    });
  }

  #reached(sequence: number, tookMs: number): void {
    this.#synced = sequence;
    this.#options.synced(this.#synced, tookMs);
    this.#acknowledgeReady();
    this.#advance();
  }
}
