/**
 * The store that an attached process has opened. That process holds no lock, and would otherwise take a new store at the same path
 * for its own, or create one. A store is known by its folder `log`, which is replaced even when only the directory's content is.
 *
 * Invariant: a store that is put back is accepted again, unless the program has called `open` meanwhile.
 */
import { closeSync, openSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { QuoinError } from '../../../base/errors.js';
import { diskError } from '../disk-errors.js';
import { isMissingPath } from '../locking/lock-file.js';

export class PinnedStore {
  readonly #directory: string;
  /** The open folder keeps its inode from being reused. */
  readonly #descriptor: number;
  readonly #identity: string;
  #isLost = false;
  #isRetired = false;

  constructor(directory: string) {
    this.#directory = directory;
    try {
      this.#identity = this.#readIdentity();
      this.#descriptor = openSync(join(directory, 'log'), 'r');
    } catch (error) {
      throw diskError(error, 'attach to', directory);
    }
  }

  #readIdentity(): string {
    const { dev, ino } = statSync(join(this.#directory, 'log'), { bigint: true });
    return `${dev} ${ino}`;
  }

  #isAway(): boolean {
    try {
      return this.#readIdentity() !== this.#identity;
    } catch (error) {
      return isMissingPath(error);
    }
  }

  /** Makes a loss final. */
  retireIfFailed(): void {
    this.#isRetired ||= this.#isLost || this.#isAway();
  }

  /** Throws DIRECTORY_LOST if the path leads to another store, or to none. */
  check(): void {
    this.#isLost = this.#isRetired || this.#isAway();
    if (this.#isLost)
      throw new QuoinError('DIRECTORY_LOST', `${this.#directory} was removed or replaced while it was open`);
  }

  /** Call it once. */
  release(): void {
    closeSync(this.#descriptor);
  }
}
