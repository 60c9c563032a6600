/**
 * Files that a checkpoint has written. They are synced together, a number of them at a time: a process may open only a limited
 * number of files, and a node keeps few of them for its store.
 */

const MAX_OPEN_FILES = 64;

/** Makes the written data durable, and closes the file. */
interface Unsynced {
  finish(): Promise<void>;
}

export class UnsyncedFiles {
  #written: Unsynced[] = [];
  #files = 0;

  /** `files` is the maximum number of files that `written` keeps open. */
  async add(written: Unsynced, files: number): Promise<void> {
    this.#written.push(written);
    this.#files += files;
    if (this.#files >= MAX_OPEN_FILES) await this.sync();
  }

  async sync(): Promise<void> {
    const written = this.#written;
    this.#written = [];
    this.#files = 0;
    await Promise.all(written.map((one) => one.finish()));
  }
}
