/** Runs the decoders of `types/dump` over input that need not fit into memory. */
import { DecodeError } from '../../base/encoding/bytes.js';
import { EMPTY } from '../../keyspace/arguments.js';
import { DumpReader, TruncatedDump } from '../../types/dump/dump-reader.js';

/** Bytes that can be read at any position. */
export interface RdbInput {
  readonly sizeBytes: number;
  /** Returns a buffer that stays valid. It is shorter than requested only at the end of the input. */
  read(position: number, sizeBytes: number): Buffer;
}

const WINDOW_BYTES = 1024 * 1024;
/** The largest string in Redis is 512 MiB. A damaged length must not allocate more. */
const MAX_READ_BYTES = 520 * 1024 * 1024;
const FIRST_SPECIAL_STRING = 0xc0;
const COMPRESSED_STRING = 0xc3;

/** The input ends inside a record. */
export class UnexpectedEnd extends DecodeError {}

export class RdbCursor {
  position = 0;
  readonly #input: RdbInput;
  #window: Buffer = EMPTY;
  #windowStart = 0;

  constructor(input: RdbInput) {
    this.#input = input;
  }

  get remainingBytes(): number {
    return this.#input.sizeBytes - this.position;
  }

  /** Returns up to `sizeBytes` of the next bytes without moving. */
  peek(sizeBytes: number): Buffer {
    const wanted = Math.min(sizeBytes, this.remainingBytes);
    let start = this.position - this.#windowStart;
    if (start < 0 || start + wanted > this.#window.length) {
      this.#window = this.#input.read(this.position, Math.max(wanted, WINDOW_BYTES));
      this.#windowStart = this.position;
      start = 0;
      if (this.#window.length < wanted) throw new UnexpectedEnd();
    }
    return this.#window.subarray(start, start + wanted);
  }

  /** Decodes `prefix` followed by the next bytes. Returns undefined, and does not move, if that takes more than `maxBytes`. */
  tryRead<Result>(
    decode: (reader: DumpReader) => Result,
    maxBytes: number,
    prefix: Buffer = EMPTY,
  ): Result | undefined {
    const bytes = this.peek(maxBytes);
    const reader = new DumpReader(prefix.length === 0 ? bytes : Buffer.concat([prefix, bytes]));
    try {
      const result = decode(reader);
      this.position += reader.position - prefix.length;
      return result;
    } catch (error) {
      if (!(error instanceof TruncatedDump)) throw error;
      if (error.neededBytes - prefix.length > this.remainingBytes) throw new UnexpectedEnd();
      return undefined;
    }
  }

  /** Like `tryRead`, but takes as many bytes as the decoder needs. */
  read<Result extends NonNullable<unknown>>(
    decode: (reader: DumpReader) => Result,
    prefix: Buffer = EMPTY,
  ): Result {
    for (let maxBytes = WINDOW_BYTES / 16; ; maxBytes = Math.min(4 * maxBytes, MAX_READ_BYTES)) {
      const result = this.tryRead(decode, maxBytes, prefix);
      if (result !== undefined) return result;
      if (maxBytes === MAX_READ_BYTES) throw new DecodeError('a string is longer than Redis allows');
    }
  }

  u8(): number {
    const byte = this.#window[this.position - this.#windowStart] ?? this.peek(1)[0];
    if (byte === undefined) throw new UnexpectedEnd();
    this.position++;
    return byte;
  }

  length(): number {
    return this.read((reader) => reader.length());
  }

  long(): bigint {
    return this.read((reader) => reader.long());
  }

  raw(sizeBytes: number): Buffer {
    return this.read((reader) => reader.raw(sizeBytes));
  }

  string(): Buffer {
    return this.read((reader) => reader.string());
  }

  /** Skips a string without reading it, and returns its size. */
  skipString(): number {
    const first = this.peek(1)[0] ?? 0;
    if (first >= FIRST_SPECIAL_STRING && first !== COMPRESSED_STRING) return this.string().length;
    if (first === COMPRESSED_STRING) this.position++;
    const storedBytes = this.length();
    const sizeBytes = first === COMPRESSED_STRING ? this.length() : storedBytes;
    if (storedBytes > this.remainingBytes) throw new UnexpectedEnd();
    this.position += storedBytes;
    return sizeBytes;
  }
}
