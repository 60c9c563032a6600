/**
 * Reads the records of an RDB file of Redis or Valkey.
 *
 *   file = "REDIS" and 4 digits, or "VALKEY" and 3 | (opcode and its data, or type | key | value)* | 0xff | CRC-64 (from version 5 on)
 */

import { setImmediate as nextTick } from 'node:timers/promises';
import { DecodeError } from '../../base/encoding/bytes.js';
import { QuoinError } from '../../base/errors.js';
import { crc64 } from '../../types/dump/crc64.js';
import { isKnownVersion, VALKEY_VERSION } from '../../types/dump/value-codec.js';
import { RdbCursor, type RdbInput, UnexpectedEnd } from './cursor.js';
import {
  KEY_METADATA,
  listChunks,
  type RdbKey,
  readRdbValue,
  skipKeyMetadata,
  skipModule,
  UnknownType,
} from './values.js';

export const OPCODE = {
  slotInfo: 244,
  functions: 245,
  moduleData: 247,
  idleTime: 248,
  frequency: 249,
  auxiliary: 250,
  sizes: 251,
  expiryMs: 252,
  expirySeconds: 253,
  database: 254,
  end: 255,
} as const;

const HEADER_BYTES = 9;
const FIRST_VERSION_WITH_CHECKSUM = 5;
const CHECKSUM_BYTES = 8;
const CHECKSUM_STEP_BYTES = 1024 * 1024;
/** `redis-cli --rdb -` leaves the mark that ends a diskless transfer in its output. */
const TRANSFER_MARK = /^[0-9a-f]{40}$/;
const DAMAGE_REMEDY = 'Copy the file again from where it came, or make a new one with redis-cli --rdb FILE.';
/** An append-only file begins with a command or a timestamp, unless it has a snapshot as its preamble. */
const AOF_PEEK_BYTES = 512;
const AOF_START = /^(\*\d+\r\n|#TS:\d)/;
const AOF_MANIFEST = /^file .+ seq \d+ type [bhi]\b/m;
const PAGE_KEYS = 1000;

/** `kind` completes "the file is …". */
export function explainAppendOnlyFile(name: string, kind: string): QuoinError {
  return new QuoinError('NOT_SUPPORTED', `${name} is ${kind}`, {
    remedy:
      'Start redis-server with --appendonly yes on a copy of all its files, and import from that server.',
  });
}

/** One pass over a file. */
export class RdbFileReader {
  /** Describes what the file has besides keys, such as function libraries. */
  readonly extras = new Set<string>();
  /** The database of the key that was yielded last. */
  database = 0;
  /** The database that is selected at the start of the replication stream that follows this snapshot. */
  streamDatabase = 0;
  readonly #name: string;
  readonly #input: RdbInput;
  readonly #cursor: RdbCursor;
  readonly #version: number;
  #isAofBase = false;

  constructor(input: RdbInput, name: string) {
    this.#name = name;
    this.#input = input;
    this.#cursor = new RdbCursor(input);
    this.#version = this.#readHeader();
  }

  get doneShare(): number {
    return this.#cursor.position / this.#input.sizeBytes;
  }

  #readHeader(): number {
    const header = this.#cursor.peek(HEADER_BYTES).toString('latin1');
    const [, digits, valkeyDigits] = /^(?:REDIS(\d{4})|VALKEY(\d{3}))$/.exec(header) ?? [];
    if (digits === undefined && valkeyDigits === undefined) {
      if (header === '') throw this.#damaged('is empty');
      if (header.startsWith('QUOIN '))
        throw this.#damaged('is a backup of Quoin, not an RDB file', 'Read it with quoin restore.');
      this.#rejectAppendOnly(this.#cursor.peek(AOF_PEEK_BYTES).toString('latin1'));
      throw this.#damaged(
        'is not an RDB file',
        'Unpack a compressed file or an archive first, or pipe it: zcat FILE | quoin import -',
      );
    }
    this.#cursor.position = HEADER_BYTES;
    return Number(digits ?? valkeyDigits);
  }

  #rejectAppendOnly(text: string): void {
    if (AOF_START.test(text)) throw explainAppendOnlyFile(this.#name, 'an append-only file (AOF)');
    if (AOF_MANIFEST.test(text))
      throw explainAppendOnlyFile(this.#name, 'the manifest of an append-only file (AOF)');
  }

  #damaged(problem: string, remedy = DAMAGE_REMEDY): QuoinError {
    return new QuoinError('BACKUP_DAMAGED', `${this.#name} ${problem}`, { remedy });
  }

  /** Turns an error of `keys`, or of the chunks of one of its values, into an error for the user. */
  explain(error: unknown): unknown {
    if (!(error instanceof DecodeError)) return error;
    if (error instanceof UnexpectedEnd)
      return this.#damaged(
        `is cut off or damaged: it ends inside a record, after ${this.#input.sizeBytes} bytes`,
      );
    if (error instanceof UnknownType && !isKnownVersion(this.#version))
      return new QuoinError(
        'NOT_SUPPORTED',
        `${this.#name} has the newer RDB version ${this.#version}: ${error.message}`,
        {
          remedy: 'Import from the running server with --scan.',
        },
      );
    return this.#damaged(`is damaged near byte ${this.#cursor.position}: ${error.message}`);
  }

  /** Yields all keys, including those that have expired. */
  *keys(): Generator<RdbKey, void, undefined> {
    const cursor = this.#cursor;
    let expiresAtMs = 0;
    for (let type = cursor.u8(); type !== OPCODE.end; type = cursor.u8()) {
      if (type === OPCODE.expiryMs) expiresAtMs = Math.max(1, Number(cursor.raw(8).readBigInt64LE()));
      else if (type === OPCODE.expirySeconds) expiresAtMs = Math.max(1, cursor.raw(4).readInt32LE() * 1000);
      else if (!this.#readOpcode(type)) {
        const key = cursor.string();
        const value = readRdbValue(cursor, type, this.#version);
        yield { key, expiresAtMs, value };
        // Skips the chunks that the caller has not consumed, to reach the next record.
        if (value.type === 'chunked') for (const _ of listChunks(value));
        expiresAtMs = 0;
      }
    }
  }

  /** Yields the names of one database's keys, page by page, instead of `keys`. */
  async *listNames(
    database: number,
    includes: (key: Buffer) => boolean = () => true,
  ): AsyncGenerator<Buffer[], void, undefined> {
    const page: Buffer[] = [];
    let count = 0;
    for (const { key } of this.keys()) {
      // The key is copied, because a view would keep a large part of the file in memory.
      if (this.database === database && includes(key)) page.push(Buffer.from(key));
      if (++count % PAGE_KEYS !== 0) continue;
      yield page.splice(0);
      await nextTick();
    }
    yield page;
  }

  /** Returns false if the byte is the type of a value. */
  #readOpcode(opcode: number): boolean {
    const cursor = this.#cursor;
    switch (opcode) {
      case OPCODE.database:
        this.database = cursor.length();
        return true;
      case OPCODE.sizes:
      case OPCODE.slotInfo:
        for (let left = opcode === OPCODE.sizes ? 2 : 3; left > 0; left--) cursor.length();
        return true;
      case OPCODE.idleTime:
        cursor.length();
        return true;
      case OPCODE.frequency:
        cursor.u8();
        return true;
      case OPCODE.auxiliary: {
        const [name, value] = [cursor.string().toString(), cursor.string()];
        if (name === 'aof-base') this.#isAofBase = value.toString() === '1';
        if (name === 'repl-stream-db') this.streamDatabase = Math.max(0, Number(value.toString()) || 0);
        return true;
      }
      case OPCODE.functions: {
        const [, name = 'without a name'] =
          /\bname=(\w+)/.exec(cursor.string().toString('utf8', 0, 1024)) ?? [];
        this.extras.add(`the function library ${name}`);
        return true;
      }
      case OPCODE.moduleData:
        this.extras.add(`the data of the module ${skipModule(cursor)}`);
        return true;
      case KEY_METADATA:
        // Valkey uses this opcode for slots that are being imported, whose keys are incomplete.
        if (this.#version >= VALKEY_VERSION)
          throw new QuoinError('NOT_SUPPORTED', `${this.#name} was saved during a slot migration`, {
            remedy: 'Finish or cancel the migration, then import again.',
          });
        skipKeyMetadata(cursor);
        this.extras.add('the metadata that modules keep with keys');
        return true;
      default:
        return false;
    }
  }

  /** Checks what follows the last record. Call it when `keys` has ended. */
  async checkEnd(): Promise<void> {
    const cursor = this.#cursor;
    const end = cursor.position;
    const stored = this.#version >= FIRST_VERSION_WITH_CHECKSUM ? cursor.raw(CHECKSUM_BYTES) : undefined;
    // With `rdbchecksum no` Redis writes zeros.
    if (stored?.some((byte) => byte !== 0) && !stored.equals(await computeChecksum(this.#input, end)))
      throw this.#damaged('is damaged: its checksum is wrong');
    const rest = cursor.peek(64).toString('latin1');
    this.#rejectAppendOnly(rest);
    if (this.#isAofBase)
      throw explainAppendOnlyFile(
        this.#name,
        'only the base of an append-only file (AOF), and lacks the writes since its last rewrite',
      );
    if (rest !== '' && !TRANSFER_MARK.test(rest))
      throw this.#damaged(`has more data after its end, from byte ${cursor.position} on`);
  }
}

/** Returns the checksum of the first `end` bytes. */
export async function computeChecksum(input: RdbInput, end: number): Promise<Buffer> {
  let checksum: Buffer = Buffer.alloc(CHECKSUM_BYTES);
  for (let at = 0; at < end; at += CHECKSUM_STEP_BYTES) {
    checksum = crc64(input.read(at, Math.min(CHECKSUM_STEP_BYTES, end - at)), checksum);
    await nextTick();
  }
  return checksum;
}
