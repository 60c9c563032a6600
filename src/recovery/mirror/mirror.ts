/** The mirror of a node's data directory (`storage.mirrorDir`), as the rest of the node uses it. */
import type { Logger } from '../../base/logger.js';
import type { DirectoryLock, Disk, Env } from '../../env/env.js';
import type { WriteAheadLog } from '../../wal/types.js';
import { MirrorCatchUp } from './catch-up.js';
import { MirroredDisk } from './mirrored-disk.js';
import { reconcile } from './reconcile.js';
import { StoreCopy } from './store-copy.js';

export interface MirrorOptions {
  readonly env: Env;
  readonly logger: Logger;
  readonly dataDir: string;
  readonly mirrorDir: string;
}

export class DirectoryMirror {
  readonly #options: MirrorOptions;
  readonly #disk: MirroredDisk;
  #catchUp: MirrorCatchUp | undefined;
  readonly #lock: DirectoryLock;
  #storeCopy: StoreCopy | undefined;
  /** Number of damaged regions of the log that were repaired from the other directory at startup. */
  readonly repairedLocations: number;

  /** Makes both directories equal. Throws when they belong to different nodes, or to different histories of one node. */
  constructor(options: MirrorOptions) {
    const { env, logger, dataDir, mirrorDir } = options;
    const { disk, clock } = env;
    this.#options = options;
    const directories = { primary: dataDir, mirror: mirrorDir };
    disk.makeDirectory(mirrorDir);
    this.#lock = disk.lock(mirrorDir);
    try {
      this.repairedLocations = reconcile({ disk, logger, directories });
    } catch (error) {
      this.#lock.release();
      throw error;
    }
    this.#disk = new MirroredDisk({
      disk,
      clock,
      directories,
      onChange: (side, error) => {
        const directory = directories[side];
        if (error === undefined) logger.info({ directory }, 'the log is written to both directories again');
        else
          logger.error(
            { directory, error: error.message },
            'the log is written to one directory only: the other one fails or hangs; mirroring resumes once you repair its disk',
          );
      },
    });
  }

  /** The disk that writes to both directories. */
  get disk(): Disk {
    return this.#disk;
  }

  /** Number of directories that the log is currently written to. */
  get copies(): number {
    return this.#disk.sides.length;
  }

  /** From now on, copies the log again to a directory that was lost. */
  keepLog(log: Pick<WriteAheadLog, 'hold'>): void {
    this.#catchUp = new MirrorCatchUp(this.#disk, log, async () => this.#storeCopy?.forget());
  }

  /** Keeps copies of the store from now on. `copyTo` writes a consistent copy. */
  keepStore(copyTo: (directory: string) => Promise<void>): void {
    const { env, logger, mirrorDir } = this.#options;
    this.#storeCopy = new StoreCopy({
      disk: env.disk,
      clock: env.clock,
      mirror: mirrorDir,
      copyTo,
      onOutcome: (error) => {
        if (error === undefined) logger.debug({ mirrorDir }, 'the mirror has a new copy of the store');
        else
          logger.warn(
            { mirrorDir, error: error.message },
            'the mirror has no copy of the store, so it may be unable to restore this node: check the disk of storage.mirrorDir',
          );
      },
    });
  }

  /** Returns up to which index the log may be dropped, after a checkpoint that reflects it up to `index`. */
  limit(log: number, index: number, compactTo: number): number {
    const limited = this.#storeCopy?.limit(log, index, compactTo) ?? compactTo;
    // A failed mirror gets no further copy, and forgets its last one when it returns. Keeping the log for it would fill the data disk.
    return this.#disk.lost === 'mirror' ? compactTo : limited;
  }

  /** Calls back when the mirror has the last checkpoint. A mirror that does not work holds nothing up. */
  requestCopy(onEnded: () => void): void {
    if (this.#storeCopy === undefined) onEnded();
    else this.#storeCopy.request(onEnded);
  }

  tick(nowMs: number): void {
    this.#catchUp?.tick(nowMs);
    if (this.#disk.lost === undefined) this.#storeCopy?.tick(nowMs);
    else this.#storeCopy?.release();
  }

  /** Resolves when all background work has ended. */
  async stop(): Promise<void> {
    this.#catchUp?.stop();
    await this.#storeCopy?.ended();
  }

  release(): void {
    this.#lock.release();
  }
}
