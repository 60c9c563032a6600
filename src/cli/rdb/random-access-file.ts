/** A file that is read at any position and written at its end: an RDB file, or a temporary copy of a snapshot or replication stream. */
import { randomUUID } from 'node:crypto';
import { closeSync, fstatSync, ftruncateSync, openSync, readSync, unlinkSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { asError, QuoinError } from '../../base/errors.js';
import type { RdbInput } from './cursor.js';

const REMEDY = 'Check the path, its permissions and the free space of the disk.';
const TEMPORARY_REMEDY = 'Set TMPDIR to a writable directory with enough free space.';

export class RandomAccessFile implements RdbInput {
  sizeBytes: number;
  readonly #path: string;
  readonly #remedy: string;
  readonly #descriptor: number;

  /** A new file is readable by its owner alone. */
  constructor(path: string, flags: 'r' | 'r+' | 'wx+', remedy = REMEDY) {
    this.#path = path;
    this.#remedy = remedy;
    this.#descriptor = this.#attempt(() => openSync(path, flags, 0o600));
    this.sizeBytes = fstatSync(this.#descriptor).size;
  }

  /** Creates a file without a name, which disappears with the process even if that is killed. */
  static createTemporary(): RandomAccessFile {
    const path = join(tmpdir(), `quoin-import-${randomUUID()}`);
    const file = new RandomAccessFile(path, 'wx+', TEMPORARY_REMEDY);
    unlinkSync(path);
    return file;
  }

  #attempt<Result>(operation: () => Result): Result {
    try {
      return operation();
    } catch (cause) {
      throw new QuoinError('DISK_FAILED', `${this.#path}: ${asError(cause).message}`, {
        cause,
        remedy: this.#remedy,
      });
    }
  }

  read(position: number, sizeBytes: number): Buffer {
    const bytes = Buffer.allocUnsafe(Math.max(0, Math.min(sizeBytes, this.sizeBytes - position)));
    let filled = 0;
    while (filled < bytes.length) {
      const count = this.#attempt(() =>
        readSync(this.#descriptor, bytes, filled, bytes.length - filled, position + filled),
      );
      if (count === 0) break;
      filled += count;
    }
    return bytes.subarray(0, filled);
  }

  write(bytes: Uint8Array, position = this.sizeBytes): void {
    for (let done = 0; done < bytes.length;)
      done += this.#attempt(() =>
        writeSync(this.#descriptor, bytes, done, bytes.length - done, position + done),
      );
    this.sizeBytes = Math.max(this.sizeBytes, position + bytes.length);
  }

  clear(): void {
    this.#attempt(() => ftruncateSync(this.#descriptor));
    this.sizeBytes = 0;
  }

  close(): void {
    closeSync(this.#descriptor);
  }
}
