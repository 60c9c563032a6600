/** Writes an RDB file from dumps. */
import { ByteWriter } from '../../base/encoding/bytes.js';
import { writeInt64, writeLength, writeStrings } from '../../types/dump/dump-writer.js';
import { computeChecksum, OPCODE } from './file-reader.js';
import type { RandomAccessFile } from './random-access-file.js';
import { DUMP_FOOTER_BYTES, readDumpVersion } from './values.js';

/** The RDB version of Redis 5.0 to 6.2. */
const LOWEST_VERSION = 9;
const BUFFER_BYTES = 1024 * 1024;

export class RdbFileWriter {
  /** The lowest version that has the encodings of all keys, so that as many servers as possible can load the file. */
  version = LOWEST_VERSION;
  readonly #file: RandomAccessFile;
  #buffer = new ByteWriter(BUFFER_BYTES);
  #database: number | undefined;

  constructor(file: RandomAccessFile) {
    this.#file = file;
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
  }
}
