/** Writes an RDB file from dumps. The file gets its name only when it is complete. */
import { renameSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { ByteWriter } from '../../base/encoding/bytes.js';
import { syncDirectory } from '../../env/real/sync-directory.js';
import { writeInt64, writeLength, writeStrings } from '../../types/dump/dump-writer.js';
import { toFileError } from '../backup/writing.js';
import { computeChecksum, OPCODE } from './file-reader.js';
import { RandomAccessFile } from './random-access-file.js';
import { DUMP_FOOTER_BYTES, readDumpVersion } from './values.js';

/** The RDB version of Redis 5.0 to 6.2. */
const LOWEST_VERSION = 9;
const BUFFER_BYTES = 1024 * 1024;

export class RdbFileWriter {
  /** The lowest version that has the encodings of all keys, so that as many servers as possible can load the file. */
  version = LOWEST_VERSION;
  readonly #path: string;
  readonly #partialPath: string;
  readonly #file: RandomAccessFile;
  #buffer = new ByteWriter(BUFFER_BYTES);
  #database: number | undefined;

  constructor(path: string) {
    this.#path = path;
    this.#partialPath = `${path}.part`;
    this.#file = new RandomAccessFile(this.#partialPath, 'w+');
    this.#buffer.raw(this.#header);
  }

  get #header(): Buffer {
    return Buffer.from(`REDIS${String(this.version).padStart(4, '0')}`);
  }

  /** A key must not be added twice to one database: Redis refuses such a file. */
  add(database: number, key: Buffer, dump: Buffer, expiresAtMs: number): void {
    const buffer = this.#buffer;
    if (database !== this.#database) {
      buffer.u8(OPCODE.database);
      writeLength(buffer, database);
      this.#database = database;
    }
    if (expiresAtMs !== 0) {
      buffer.u8(OPCODE.expiryMs);
      writeInt64(buffer, BigInt(expiresAtMs));
    }
    buffer.u8(dump[0]!);
    writeStrings(buffer, [key]);
    buffer.raw(dump.subarray(1, -DUMP_FOOTER_BYTES));
    this.version = Math.max(this.version, readDumpVersion(dump));
    if (buffer.lengthBytes < BUFFER_BYTES) return;
    this.#file.write(buffer.view());
    this.#buffer = new ByteWriter(BUFFER_BYTES);
  }

  async finish(): Promise<void> {
    const file = this.#file;
    this.#buffer.u8(OPCODE.end);
    file.write(this.#buffer.view());
    file.write(this.#header, 0);
    file.write(await computeChecksum(file, file.sizeBytes));
    file.sync();
    try {
      renameSync(this.#partialPath, this.#path);
      await syncDirectory(dirname(this.#path));
    } catch (error) {
      throw toFileError(this.#path, error);
    }
  }

  /** Removes the file unless it was finished. */
  close(): void {
    this.#file.close();
    rmSync(this.#partialPath, { force: true });
  }
}
