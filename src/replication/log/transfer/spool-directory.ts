/**
 * The spools of a node (`spool.ts`). A file's name begins with the number of its log.
 *
 * Invariant: a spool outlives a restart only if the checkpoint note of its log names it.
 */
import type { Logger } from '../../../base/logger.js';
import type { EngineHost } from '../../../engine/engine-host.js';
import type { Env } from '../../../env/env.js';
import { type DiskSpaceStatus, LARGE_WRITE_BYTES } from '../../disk-space-status.js';
import { decodeGroupNote, groupNoteName } from '../../group-note.js';
import { Spool } from './spool.js';

const SPOOL_NAME = /^(\d+)-[\da-f]+$/;

export interface SpoolDirectoryOptions {
  readonly env: Pick<Env, 'disk' | 'random'>;
  readonly logger: Logger;
  readonly engines: Pick<EngineHost, 'note'>;
  readonly diskSpace: Pick<DiskSpaceStatus, 'hasSpaceFor'>;
  readonly directory: string;
}

export class SpoolDirectory {
  readonly #options: SpoolDirectoryOptions;
  readonly #open = new Set<Spool>();

  constructor(options: SpoolDirectoryOptions) {
    this.#options = options;
    const { env, engines, directory } = options;
    for (const name of env.disk.list(directory)) {
      const logNumber = Number(SPOOL_NAME.exec(name)?.[1]);
      if (Number.isNaN(logNumber)) continue;
      const note = engines.note(groupNoteName(logNumber));
      if (note === undefined || decodeGroupNote(logNumber, note).spool?.name !== name)
        env.disk.remove(`${directory}/${name}`);
    }
  }

  create(logNumber: number): Spool {
    return this.#openSpool(`${logNumber}-${this.#options.env.random.hex(8)}`, true);
  }

  open(name: string): Spool {
    return this.#openSpool(name, false);
  }

  /**
   * Returns whether a spool of this size may grow by `addedBytes`. A small one always may, so that a node with a full disk can
   * still learn of deletions.
   */
  hasSpace(sizeBytes: number, addedBytes: number): boolean {
    return sizeBytes + addedBytes < LARGE_WRITE_BYTES || this.#options.diskSpace.hasSpaceFor(addedBytes);
  }

  reportLackOfSpace(logNumber: number, neededBytes: number): void {
    const { logger, directory } = this.#options;
    logger.warn(
      { directory, log: logNumber, neededBytes },
      'a snapshot does not fit on the disk beside the data that it replaces: this replica stays behind until space is freed or the data shrinks',
    );
  }

  reportStalledRepair(logNumber: number): void {
    const { logger, directory } = this.#options;
    logger.warn(
      { directory, log: logNumber },
      'the copy of a slot does not fit on the disk: its repair waits until space is freed or the slot shrinks',
    );
  }

  close(): void {
    for (const spool of this.#open) spool.close();
  }

  #openSpool(name: string, isNew: boolean): Spool {
    const { env, logger, directory } = this.#options;
    const spool: Spool = new Spool({
      disk: env.disk,
      directory,
      name,
      isNew,
      onFailure: (error) =>
        logger.warn(
          { error: error.message },
          'the temporary file of a transfer has failed, and its data is fetched again; if this repeats, check the disk',
        ),
      onClose: () => this.#open.delete(spool),
    });
    this.#open.add(spool);
    return spool;
  }
}
