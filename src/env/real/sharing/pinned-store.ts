/**
 * The store that an attached process has opened. That process holds no lock, and would otherwise take a new store at the same path
 * for its own, or create one. A store is known by its folder `log`, which is replaced even when only the directory's content is.
 *
 * Invariant: a loss is final.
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

  /** Throws DIRECTORY_LOST if the path leads to another store, or to none. */
  check(): void {
    try {
      this.#isLost ||= this.#readIdentity() !== this.#identity;
    } catch (error) {
      this.#isLost = isMissingPath(error);
    }
    if (this.#isLost)
      throw new QuoinError('DIRECTORY_LOST', `${this.#directory} was removed or replaced while it was open`);
  }

  /** Call it once. */
  release(): void {
    closeSync(this.#descriptor);
  }
}
