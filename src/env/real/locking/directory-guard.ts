/**
 * Tells the user of a locked directory when its path no longer leads to the lock. The kernel's lock is on an inode, but files are
 * created by path, and a holder that was suspended may have been replaced.
 *
 * Invariant: a loss is final, even if the directory comes back.
 */
import { performance as realPerformance } from 'node:perf_hooks';
import type { QuoinError } from '../../../base/errors.js';
import type { LockGuard } from '../../env.js';
import { findLockLoss, type HeldLockFile, renewLock } from './held-lock.js';

/** An idle node polls twice as often, and a newcomer waits four times as long before it takes over. */
const STALL_MS = 1000;
/** The time between two look-ups while the renewing thread confirms nothing. */
const UNCONFIRMED_MS = 100;

export class DirectoryGuard implements LockGuard {
  readonly #lock: HeldLockFile;
  #loss: QuoinError | undefined;
  #isReleased = false;
  #lookedAtMs = Number.NEGATIVE_INFINITY;
  #polledAtMs = Number.NEGATIVE_INFINITY;
  #polledAtWallMs = 0;

  constructor(lock: HeldLockFile) {
    this.#lock = lock;
  }

  get directory(): string {
    return this.#lock.directory;
  }

  /** Whether the lock was released while it was still intact. */
  get isReleased(): boolean {
    return this.#isReleased;
  }

  findLoss(): QuoinError | undefined {
    if (!this.#isReleased) this.#loss ??= findLockLoss(this.#lock);
    return this.#loss;
  }

  pollLoss(): QuoinError | undefined {
    if (this.#loss !== undefined || this.#isReleased) return this.#loss;
    const nowMs = realPerformance.now();
    const wallMs = Date.now();
    // The monotonic clock stops while the machine sleeps.
    const hasStalled = nowMs - this.#polledAtMs > STALL_MS || wallMs - this.#polledAtWallMs > STALL_MS;
    this.#polledAtMs = nowMs;
    this.#polledAtWallMs = wallMs;
    const isDue = Atomics.load(this.#lock.isConfirmed, 0) === 0 && nowMs - this.#lookedAtMs >= UNCONFIRMED_MS;
    if (!hasStalled && !isDue) return undefined;
    this.#lookedAtMs = nowMs;
    // The renewal turns away a newcomer that has waited through the stall.
    if (this.findLoss() === undefined) renewLock(this.#lock);
    return this.#loss;
  }

  /** Call this before the lock is released. */
  release(): void {
    this.#isReleased = this.findLoss() === undefined;
  }
}
