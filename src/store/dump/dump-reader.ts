/**
 * Reads the strings, lengths and compact lists of Redis's dumps (RDB), which all versions from 7.0 on write. Throws `DecodeError` for anything
 * else.
 */
import { ByteReader, DecodeError } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { integerText, toInteger } from '../arguments.js';

const LENGTH_OF_32_BITS = 0x80;
const LENGTH_OF_64_BITS = 0x81;
/** Strings in a form of their own: integers of 1, 2 and 4 bytes, and compressed ones. */
const COMPRESSED = 3;
/** The shortest match that LZF refers to. */
const LEAST_MATCH = 2;
const LONGEST_MATCH = LEAST_MATCH + 7 + 255;
export const LISTPACK_HEADER_BYTES = 6;
const UNKNOWN_COUNT = 0xffff;
const INTSET_HEADER_BYTES = 8;

/** Bytes of a little-endian integer with a sign. */
function signedAt(bytes: Buffer, at: number, size: number): Buffer {
  return size === 8
    ? integerText(toInteger(bytes.readBigInt64LE(at)))
    : integerText(bytes.readIntLE(at, size));
}

export class DumpReader {
  readonly #reader: ByteReader;

  constructor(bytes: Buffer) {
    this.#reader = new ByteReader(bytes);
  }

  /** A count or a length. A number below zero: the form of a string that has no length here. */
  #lengthOrForm(first: number): number {
    const reader = this.#reader;
    const rest = first & 0x3f;
    if (first < 0x40) return rest;
    if (first < 0x80) return rest * 256 + reader.u8();
    if (first === LENGTH_OF_32_BITS) return reader.raw(4).readUInt32BE();
    if (first === LENGTH_OF_64_BITS) return Number(reader.raw(8).readBigUInt64BE());
    if (first >= 0xc0) return -1 - rest;
    throw new DecodeError('a length of a dump has an unknown form');
  }

  /** `first`: its first byte, if that has been read. */
  length(first = this.#reader.u8()): number {
    const length = this.#lengthOrForm(first);
    if (length < 0) throw new DecodeError('a dump has a string where a length belongs');
    return length;
  }

  /** A number of up to 64 bits in the form of a length. */
  long(): bigint {
    const first = this.#reader.u8();
    return first === LENGTH_OF_64_BITS ? this.raw(8).readBigUInt64BE() : BigInt(this.length(first));
  }

  raw(sizeBytes: number): Buffer {
    return this.#reader.raw(sizeBytes);
  }

  string(): Buffer {
    const length = this.#lengthOrForm(this.#reader.u8());
    if (length >= 0) return this.#reader.raw(length);
    const form = -1 - length;
    if (form < COMPRESSED) return signedAt(this.#reader.raw(2 ** form), 0, 2 ** form);
    if (form > COMPRESSED) throw new DecodeError('a string of a dump has an unknown form');
    const [compressedBytes, sizeBytes] = [this.length(), this.length()];
    return decompressed(this.#reader.raw(compressedBytes), sizeBytes);
  }

  /** Skips a string, and returns its size and its first bytes. The rest is not decompressed. */
  skipString(): { readonly sizeBytes: number; readonly start: Buffer } {
    const length = this.#lengthOrForm(this.#reader.u8());
    const form = -1 - length;
    if (form < COMPRESSED) {
      const start = this.#reader.raw(length >= 0 ? length : 2 ** form);
      return { sizeBytes: start.length, start };
    }
    const [compressedBytes, sizeBytes] = [this.length(), this.length()];
    return {
      sizeBytes,
      start: decompressed(this.#reader.raw(compressedBytes), sizeBytes, INTSET_HEADER_BYTES),
    };
  }

  /** Returns the number of its strings, or an upper bound where the header cannot hold that number. */
  skipListpack(): number {
    const { sizeBytes, start } = this.skipString();
    const count = new ByteReader(start).raw(LISTPACK_HEADER_BYTES).readUInt16LE(4);
    return count === UNKNOWN_COUNT ? Math.floor(sizeBytes / 2) : count;
  }

  /** Returns the number of its integers. */
  skipIntset(): number {
    const { sizeBytes, start } = this.skipString();
    return Math.min(sizeBytes, new ByteReader(start).raw(INTSET_HEADER_BYTES).readUInt32LE(4));
  }

  get remainingBytes(): number {
    return this.#reader.remainingBytes;
  }

  double(): number {
    return this.#reader.raw(8).readDoubleLE();
  }

  /** This number of strings, one after the other. */
  strings(count: number): Buffer[] {
    if (count > this.#reader.remainingBytes) throw new DecodeError('a dump is shorter than it says');
    return Array.from({ length: count }, () => this.string());
  }

  end(): void {
    this.#reader.end();
  }
}

/** LZF, the compression of Redis. With `wantedBytes` only that much of the result is valid. */
function decompressed(bytes: Buffer, sizeBytes: number, wantedBytes = Number.POSITIVE_INFINITY): Buffer {
  if (sizeBytes > LIMITS.maxValueBytes) throw new DecodeError('a string of a dump is too long');
  const text = Buffer.alloc(Math.min(sizeBytes, wantedBytes + LONGEST_MATCH));
  const reader = new ByteReader(bytes);
  let at = 0;
  while (reader.remainingBytes > 0) {
    if (at >= wantedBytes) return text;
    const control = reader.u8();
    if (control < 32) {
      at += reader.raw(control + 1).copy(text, at);
      continue;
    }
    const short = control >> 5;
    const length = LEAST_MATCH + (short === 7 ? short + reader.u8() : short);
    const from = at - ((control & 31) * 256 + reader.u8()) - 1;
    if (from < 0 || at + length > sizeBytes) throw new DecodeError('a compressed string is damaged');
    // It may refer to what it has just written.
    for (let i = 0; i < length; i++) text[at++] = text[from + i]!;
  }
  if (at !== sizeBytes) throw new DecodeError('a compressed string has another length');
  return text;
}

/** Each entry of a listpack is followed by its length, in this many groups of 7 bits. Redis takes a third and each further group one length early. */
export function backLengthBytes(length: number): number {
  if (length < 2 ** 7) return 1;
  return 2 + [14, 21, 28].filter((bits) => length >= 2 ** bits - 1).length;
}

/** The strings of a listpack. */
export function listpackIn(bytes: Buffer): Buffer[] {
  const reader = new ByteReader(bytes);
  reader.skip(LISTPACK_HEADER_BYTES);
  const strings: Buffer[] = [];
  for (let first = reader.u8(); first !== 0xff; first = reader.u8()) {
    const start = reader.position - 1;
    strings.push(listpackEntry(reader, first));
    reader.skip(backLengthBytes(reader.position - start));
  }
  reader.end();
  return strings;
}

function listpackEntry(reader: ByteReader, first: number): Buffer {
  if (first < 0x80) return integerText(first);
  if (first < 0xc0) return reader.raw(first & 0x3f);
  if (first < 0xe0) {
    const value = (first & 0x1f) * 256 + reader.u8();
    return integerText(value < 4096 ? value : value - 8192);
  }
  if (first < 0xf0) return reader.raw((first & 0x0f) * 256 + reader.u8());
  if (first === 0xf0) return reader.raw(reader.u32());
  const sizeBytes = [2, 3, 4, 8][first - 0xf1];
  if (sizeBytes === undefined) throw new DecodeError('an entry of a listpack has an unknown form');
  return signedAt(reader.raw(sizeBytes), 0, sizeBytes);
}

/** The integers of an intset, as text. */
export function intsetIn(bytes: Buffer): Buffer[] {
  const reader = new ByteReader(bytes);
  const [sizeBytes, count] = [reader.u32(), reader.u32()];
  if (![2, 4, 8].includes(sizeBytes) || reader.remainingBytes !== sizeBytes * count)
    throw new DecodeError('a set of integers is damaged');
  return Array.from({ length: count }, () => signedAt(reader.raw(sizeBytes), 0, sizeBytes));
}
