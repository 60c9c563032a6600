/**
 * Keeps the marks of a running restore up to date, so that a resume leaves alone what was restored before: otherwise it would bring
 * back the keys that an application has deleted since.
 *
 * A *position* is a number of keys of one bucket, in the order in which every run takes them from the same backup. Expired keys count.
 *
 * Invariant: a mark has a position only after the cluster has acknowledged the writes of all keys before it.
 */
import { QuoinError } from '../../base/errors.js';
import { NO_SPACE } from './fence.js';
import type { RestoreCommands } from './record-writer.js';
import { type Target, type UnfinishedCollection, writeRestoreMarker } from './targets.js';

export class RestoreMarks {
  readonly #commands: RestoreCommands;
  readonly #positions = new Map<Target, number>();
  readonly #unfinished = new Map<Target, UnfinishedCollection | undefined>();
  /** Marks are written one after the other, so that none replaces a later one. */
  #writing: Promise<unknown> = Promise.resolve();

  constructor(commands: RestoreCommands) {
    this.#commands = commands;
  }

  /** Names the large collection that is being written, or none. */
  setUnfinished(target: Target, collection: UnfinishedCollection | undefined): Promise<void> {
    this.#unfinished.set(target, collection);
    return this.#write(target);
  }

  /** Records that all keys before this position are written. Without a run, a resume overwrites all keys anyway. */
  async advance(target: Target, position: number): Promise<void> {
    if (target.run === undefined || position <= (target.progress?.position ?? position)) return;
    this.#positions.set(target, position);
    await this.#write(target).catch((error: unknown) => {
      // The keys of the backup may just fit.
      if (!(error instanceof QuoinError && NO_SPACE.has(error.code))) throw error;
    });
  }

  #write(target: Target): Promise<void> {
    const written = this.#writing.then(() =>
      writeRestoreMarker(this.#commands, target, this.#unfinished.get(target), this.#positions.get(target)),
    );
    this.#writing = written.catch(() => undefined);
    return written;
  }
}
