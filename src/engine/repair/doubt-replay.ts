/**
 * The state of a sole member while it repeats an entry from before its store lost notes. No other node has the results of these
 * commands, so they read keys in doubt as absent, and use the records of salvaged files.
 *
 * Invariant: what a command derives from salvaged files counts as damaged like these, until the operator accepts the loss.
 */
export class DoubtReplay {
  readonly #getVersion: () => number;
  /** The version of the last command that has read from salvaged files, and the key hashes that it has written since. */
  #readerVersion = -1;
  readonly #written = new Set<number>();

  /** `getVersion` returns the version of the running command. */
  constructor(getVersion: () => number) {
    this.#getVersion = getVersion;
  }

  get hasReadSalvaged(): boolean {
    return this.#readerVersion === this.#getVersion();
  }

  /** Returns false if the record already reflects the command, because the files include an interrupted checkpoint. */
  admitRead(keyHash: number, storedVersion: number): boolean {
    if (!this.hasReadSalvaged) this.#written.clear();
    this.#readerVersion = this.#getVersion();
    return storedVersion < this.#readerVersion || this.#written.has(keyHash);
  }

  /** Runs a read on which the command's result does not depend. */
  peek<Result>(read: () => Result): Result {
    const readerVersion = this.#readerVersion;
    const result = read();
    this.#readerVersion = readerVersion;
    return result;
  }

  noteWritten(keyHash: number): void {
    this.#written.add(keyHash);
  }
}
