/**
 * Replaces the small files of a data directory: the level, the starts and the newest map. That blocks the event loop only while
 * the node may block, as during its start.
 *
 * Invariant: while the level or a start is not durable, the log is held. The node then writes no entry, checkpoint or map, applies
 * no entry, and sends no new vote or acknowledgement. A disk that hangs meanwhile looks like any other that hangs.
 */
import { invariant } from '../../base/errors.js';
import type { Disk } from '../../env/env.js';
import { StateFile } from '../../env/state-file.js';
import { isTransientDiskError } from '../../env/system-errors.js';
import type { WriteAheadLog } from '../../wal/types.js';

interface RunningNode {
  readonly log: Pick<WriteAheadLog, 'hold'>;
  readonly mayBlock: () => boolean;
  readonly onFailure: (error: Error) => void;
}

export class DirectoryFiles {
  readonly #disk: Disk;
  readonly #files = new Map<string, StateFile>();
  #node: RunningNode | undefined;
  #writes = 0;
  #holds = 0;
  /** The latest write of each file that waits for the holds to end. */
  readonly #waiting = new Map<string, () => void>();
  #isClosed = false;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /** Until this call, every write blocks. */
  serve(node: RunningNode): void {
    this.#node = node;
  }

  /** Runs a blocking write. Returns false if it has to be done in the background, where it can also wait for free space. */
  tryBlocking(write: () => void): boolean {
    // A blocking write must not overtake one in the background.
    if (this.#writes > 0 || this.#node?.mayBlock() === false) return false;
    try {
      write();
      return true;
    } catch (error) {
      if (this.#node === undefined || !isTransientDiskError(error)) throw error;
      return false;
    }
  }

  /** Replaces a file that is durable before anything that the node stores later. */
  replace(path: string, bytes: Uint8Array): void {
    if (this.tryBlocking(() => this.#disk.replace(path, bytes))) return;
    invariant(this.#node !== undefined, 'only a running node holds its log');
    const release = this.#node.log.hold();
    this.#holds++;
    this.#write(path, bytes, (error) => {
      release(error);
      if (error !== undefined || --this.#holds > 0) return;
      for (const write of this.#waiting.values()) write();
      this.#waiting.clear();
    });
  }

  /** Replaces a file without holding the log. `onStored` may be skipped in favour of that of a later call for the same file. */
  replaceInBackground(path: string, bytes: Uint8Array, onStored: () => void): void {
    const write = (): void =>
      this.#write(path, bytes, (error) => {
        if (error === undefined) onStored();
      });
    if (this.#holds === 0) write();
    else this.#waiting.set(path, write);
  }

  /** Accepts no further write, and resolves when none is in flight. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const file of this.#files.values()) await file.settled();
  }

  #write(path: string, bytes: Uint8Array, callback: (error: Error | undefined) => void): void {
    const node = this.#node;
    invariant(node !== undefined, 'only a running node writes in the background');
    if (this.#isClosed) return;
    const file = this.#files.get(path) ?? new StateFile(this.#disk, path);
    this.#files.set(path, file);
    this.#writes++;
    file.store(bytes, (error) => {
      this.#writes--;
      if (error !== undefined) node.onFailure(error);
      callback(error);
    });
  }
}
