/** A file that reserves disk space, and is removed when no other space is left. */
import type { Disk } from '../../env/env.js';

export class Reserve {
  readonly #disk: Disk;
  readonly #path: string;
  /** It is undefined while the file does not exist. */
  #sizeBytes: number | undefined;
  #isBeingMade = false;

  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
    this.#sizeBytes = disk.exists(path) ? measureFile(disk, path) : undefined;
  }

  get exists(): boolean {
    return this.#sizeBytes !== undefined;
  }

  get sizeBytes(): number {
    return this.#sizeBytes ?? 0;
  }

  /** Removes the file. Returns false when it did not exist. */
  release(): boolean {
    if (!this.exists) return false;
    try {
      this.#disk.remove(this.#path);
      this.#sizeBytes = undefined;
      return true;
    } catch {
      // The file cannot be removed, so the problem is not a lack of space.
      return false;
    }
  }

  /** Also replaces a smaller file, which would otherwise shrink with each use until it is gone. */
  make(sizeBytes: number, made: (error: Error | undefined) => void): void {
    if (this.sizeBytes >= sizeBytes || this.#isBeingMade) return;
    this.#isBeingMade = true;
    this.#disk.replaceInBackground(this.#path, incompressible(sizeBytes), (error) => {
      this.#isBeingMade = false;
      if (error === undefined) this.#sizeBytes = sizeBytes;
      made(error);
    });
  }

  makeOrThrow(sizeBytes: number): void {
    if (this.exists) return;
    this.#disk.replace(this.#path, incompressible(sizeBytes));
    this.#sizeBytes = sizeBytes;
  }

  /**
   * Recreates the file before other processes can take the space. It may be smaller than before, because the write for which it
   * was removed may have used some of the space.
   */
  makeNow(sizeBytes: number): void {
    for (let leftBytes = sizeBytes; !this.exists && leftBytes >= sizeBytes / 8; leftBytes *= 3 / 4) {
      try {
        this.#writeUnsynced(Math.floor(leftBytes));
      } catch {
        // A smaller file may fit. Otherwise the file is created when there is space again.
      }
    }
  }

  /** A write takes its space before any sync. */
  #writeUnsynced(sizeBytes: number): void {
    const file = this.#disk.open(this.#path, { create: true });
    try {
      file.writeAt(0, incompressible(sizeBytes));
      this.#sizeBytes = sizeBytes;
    } finally {
      file.close();
      if (!this.exists) this.#disk.remove(this.#path);
    }
  }
}

/** A file that cannot be opened counts as empty, and is replaced. */
function measureFile(disk: Disk, path: string): number {
  try {
    const file = disk.open(path, { create: false });
    try {
      return file.sizeBytes();
    } finally {
      file.close();
    }
  } catch {
    return 0;
  }
}

/** Returns bytes that a compressing file system cannot shrink. */
function incompressible(sizeBytes: number): Buffer {
  const words = new Uint32Array(Math.ceil(sizeBytes / 4));
  let word = 0x9e3779b9;
  for (let i = 0; i < words.length; i++) {
    word ^= word << 13;
    word ^= word >>> 17;
    word ^= word << 5;
    words[i] = word;
  }
  return Buffer.from(words.buffer, 0, sizeBytes);
}
