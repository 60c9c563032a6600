/** Reads the lengths and strings of Redis's serialization format (RDB). Malformed bytes throw `DecodeError`. */
import { ByteReader, DecodeError } from '../../base/encoding/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { readIntegerText } from './compact-lists.js';

const LENGTH_OF_32_BITS = 0x80;
const LENGTH_OF_64_BITS = 0x81;
/** Encodings 0 to 2 of a string are integers of 1, 2 and 4 bytes, and this one is LZF. */
const COMPRESSED = 3;
/** The shortest and the longest match that LZF refers to. */
const MIN_MATCH = 2;
const MAX_MATCH = MIN_MATCH + 7 + 255;
/** The longest match takes three bytes. */
const MAX_EXPANSION = MAX_MATCH / 3;
/** Every compact list has its element count within this many bytes. */
const HEADER_BYTES = 10;

/** The bytes end inside a value. A caller that reads a file can retry with more of them. */
export class TruncatedDump extends DecodeError {
  /** The input must have at least this length for the read to get further. */
  readonly neededBytes: number;

  constructor(neededBytes: number) {
    super('the data ends inside a value');
    this.neededBytes = neededBytes;
  }
}

export class DumpReader {
  /** False at level 1, which accepts some malformed values and lacks the newer encodings. Its replicas must keep doing so. */
  readonly isStrict: boolean;
  readonly #bytes: Buffer;
  #position = 0;

  constructor(bytes: Buffer, isStrict = true) {
    this.#bytes = bytes;
    this.isStrict = isStrict;
  }

  /** The number of bytes that have been read. */
  get position(): number {
    return this.#position;
  }

  get remainingBytes(): number {
    return this.#bytes.length - this.#position;
  }

  #require(sizeBytes: number): void {
    if (sizeBytes > this.remainingBytes) throw new TruncatedDump(this.#position + sizeBytes);
  }

  u8(): number {
    this.#require(1);
    return this.#bytes[this.#position++]!;
  }

  /** Returns a view of the next bytes. */
  raw(sizeBytes: number): Buffer {
    this.#require(sizeBytes);
    this.#position += sizeBytes;
    return this.#bytes.subarray(this.#position - sizeBytes, this.#position);
  }

  /** Returns a length, or `-1 - encoding` for a string with a special encoding. */
  #lengthOrEncoding(first: number): number {
    const rest = first & 0x3f;
    if (first < 0x40) return rest;
    if (first < 0x80) return rest * 256 + this.u8();
    if (first === LENGTH_OF_32_BITS) return this.raw(4).readUInt32BE();
    if (first === LENGTH_OF_64_BITS) return Number(this.raw(8).readBigUInt64BE());
    if (first >= 0xc0) return -1 - rest;
    throw new DecodeError('a length has an unknown encoding');
  }

  /** Pass `first` if the first byte has been read. */
  length(first = this.u8()): number {
    const length = this.#lengthOrEncoding(first);
    if (length < 0) throw new DecodeError('a string is found where a length belongs');
    return length;
  }

  /** Reads a number of up to 64 bits that is encoded as a length. */
  long(): bigint {
    const first = this.u8();
    return first === LENGTH_OF_64_BITS ? this.raw(8).readBigUInt64BE() : BigInt(this.length(first));
  }

  int64(): bigint {
    return this.raw(8).readBigInt64LE();
  }

  double(): number {
    return this.raw(8).readDoubleLE();
  }

  string(): Buffer {
    const length = this.#lengthOrEncoding(this.u8());
    if (length >= 0) return this.raw(length);
    const encoding = -1 - length;
    if (encoding < COMPRESSED) return readIntegerText(this.raw(2 ** encoding));
    if (encoding > COMPRESSED) throw new DecodeError('a string has an unknown encoding');
    const [compressedBytes, sizeBytes] = [this.length(), this.length()];
    return this.#decompress(this.raw(compressedBytes), sizeBytes);
  }

  /** Skips a string, and returns its size and its first bytes. The rest is not decompressed. */
  skipString(): { readonly sizeBytes: number; readonly start: Buffer } {
    const length = this.#lengthOrEncoding(this.u8());
    const encoding = -1 - length;
    if (encoding < COMPRESSED) {
      const start = this.raw(length >= 0 ? length : 2 ** encoding);
      return { sizeBytes: start.length, start };
    }
    const [compressedBytes, sizeBytes] = [this.length(), this.length()];
    return { sizeBytes, start: this.#decompress(this.raw(compressedBytes), sizeBytes, HEADER_BYTES) };
  }

  /** Reads a count and that many items, each of which takes at least one byte. */
  list<Item>(readItem: () => Item): Item[] {
    const count = this.length();
    this.#require(count);
    const items: Item[] = [];
    while (items.length < count) items.push(readItem());
    return items;
  }

  /** Decompresses LZF. Only the first `wantedBytes` of the result are valid. */
  #decompress(bytes: Buffer, sizeBytes: number, wantedBytes = Number.POSITIVE_INFINITY): Buffer {
    if (sizeBytes > LIMITS.maxValueBytes)
      throw new DecodeError(`a compressed string has more than ${LIMITS.maxValueBytes} bytes`);
    if (sizeBytes > bytes.length * MAX_EXPANSION) throw new DecodeError('a compressed string is damaged');
    const text = Buffer.alloc(Math.min(sizeBytes, wantedBytes + MAX_MATCH));
    const reader = new ByteReader(bytes);
    let at = 0;
    while (reader.remainingBytes > 0) {
      if (at >= wantedBytes) return text;
      const control = reader.u8();
      if (control < 32) {
        if (this.isStrict && at + control >= sizeBytes)
          throw new DecodeError('a compressed string is damaged');
        at += reader.raw(control + 1).copy(text, at);
        continue;
      }
      const short = control >> 5;
      const length = MIN_MATCH + (short === 7 ? short + reader.u8() : short);
      const from = at - ((control & 31) * 256 + reader.u8()) - 1;
      if (from < 0 || at + length > sizeBytes) throw new DecodeError('a compressed string is damaged');
      // A match may overlap the bytes that it produces.
      for (let i = 0; i < length; i++) text[at++] = text[from + i]!;
    }
    if (at !== sizeBytes) throw new DecodeError('a compressed string has the wrong length');
    return text;
  }
}
