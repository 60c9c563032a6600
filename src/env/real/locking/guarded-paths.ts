/** Keeps a disk from changing the directory that it has locked, once that is lost. */
import { resolve, sep } from 'node:path';
import type { QuoinError } from '../../../base/errors.js';
import type { DirectoryLock } from '../../env.js';
import { DirectoryGuard } from './directory-guard.js';
import type { HeldLockFile } from './held-lock.js';

export class GuardedPaths {
  #guard: DirectoryGuard | undefined;

  /** Only the first lock is guarded. A second one is that of a mirror, which the node can do without. */
  add(held: HeldLockFile, lock: DirectoryLock): DirectoryLock {
    if (this.#guard?.isReleased === false) return lock;
    const guard = new DirectoryGuard(held);
    this.#guard = guard;
    const release = (): void => {
      guard.release();
      lock.release();
    };
    return { ...lock, guard, release };
  }

  /** Call this before a file is opened, created, renamed or removed. */
  findLoss(path: string): QuoinError | undefined {
    const guard = this.#guard;
    if (guard === undefined) return undefined;
    // A mirror must not wait for a look-up on the other disk.
    const isInside = `${resolve(path)}${sep}`.startsWith(`${resolve(guard.directory)}${sep}`);
    return isInside ? guard.findLoss() : guard.pollLoss();
  }

  check(path: string): void {
    const loss = this.findLoss(path);
    if (loss !== undefined) throw loss;
  }

  /** Call this before an open file is changed, and after it is synced. */
  pollLoss(): QuoinError | undefined {
    return this.#guard?.pollLoss();
  }

  checkOpenFiles(): void {
    const loss = this.pollLoss();
    if (loss !== undefined) throw loss;
  }
}
