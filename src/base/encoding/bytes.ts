/**
 * Binary encoding: an append-only writer over a growing buffer and a bounds-checked reader. All integers are
 * little-endian; `varint` is LEB128 for non-negative integers up to 2^53 - 1.
 *
 * Invariant: a reader never reads past its end; malformed input throws `DecodeError` and nothing else.
 */
import { FIRST_LEVEL } from '../levels.js';
import { BufferViews } from './buffer-views.js';
import { ByteSpan } from './byte-span.js';
import { copyBytes } from './short-bytes.js';

export class DecodeError extends Error {
  override readonly name = 'DecodeError';
}

/** Number of bytes that `varint` writes for `value`. */
export function varintBytes(value: number): number {
  let size = 1;
  while (value >= 0x80) {
    value = Math.floor(value / 128);
    size++;
  }
  return size;
}

/** Writes a varint into a buffer that has space for it. Returns the position after it. */
export function writeVarint(bytes: Buffer, at: number, value: number): number {
  for (; value >= 0x80; value = Math.floor(value / 128)) bytes[at++] = (value % 128) | 0x80;
  bytes[at] = value;
  return at + 1;
}

/** A full buffer doubles, but grows by at most this much at a time. */
const LARGEST_STEP_BYTES = 16 * 1024 * 1024;
const TAKEN = Buffer.alloc(0);

export class ByteWriter {
  /** The cluster level that the readers understand. Codecs omit fields of higher levels. */
  level = FIRST_LEVEL;
  #buffer: Buffer;
  #length = 0;
  /**
   * The size of the buffer to allocate after a `take`. Most writers are not used again, so allocation is deferred to the next
   * write.
   */
  #nextBytes = 0;

  /** `initial` is the first buffer, or its size in bytes. */
  constructor(initial: number | Buffer = 1024) {
    this.#buffer = typeof initial === 'number' ? Buffer.allocUnsafe(initial) : initial;
  }

  get lengthBytes(): number {
    return this.#length;
  }

  #reserve(more: number): void {
    const needed = this.#length + more;
    if (needed <= this.#buffer.length) return;
    if (this.#buffer === TAKEN) {
      this.#buffer = Buffer.allocUnsafe(this.#nextBytes);
      if (needed <= this.#nextBytes) return;
    }
    // A very large buffer grows in steps and keeps a little spare capacity, so that a short field after a large value does not copy
    // the value again.
    const usual = this.#buffer.length + Math.min(this.#buffer.length, LARGEST_STEP_BYTES);
    const grown = Buffer.allocUnsafe(Math.max(needed + (needed >>> 6), usual));
    this.#buffer.copy(grown, 0, 0, this.#length);
    this.#buffer = grown;
  }

  u8(value: number): void {
    this.#reserve(1);
    this.#buffer[this.#length++] = value;
  }

  u16(value: number): void {
    this.#reserve(2);
    this.#buffer[this.#length++] = value;
    this.#buffer[this.#length++] = value >>> 8;
  }

  u32(value: number): void {
    this.#reserve(4);
    this.#buffer.writeUInt32LE(value, this.#length);
    this.#length += 4;
  }

  f64(value: number): void {
    this.#reserve(8);
    this.#buffer.writeDoubleLE(value, this.#length);
    this.#length += 8;
  }

  varint(value: number): void {
    this.#reserve(8);
    this.#length = writeVarint(this.#buffer, this.#length, value);
  }

  raw(bytes: Uint8Array): void {
    const size = bytes.length;
    this.#reserve(size);
    this.#buffer.set(bytes, this.#length);
    this.#length += size;
  }

  /** A varint length, then the bytes. */
  bytes(bytes: Uint8Array): void {
    this.varint(bytes.length);
    this.raw(bytes);
  }

  /** Like `bytes`, for a span. */
  span({ bytes, start, end }: ByteSpan): void {
    this.varint(end - start);
    this.#reserve(end - start);
    copyBytes(bytes, start, end, this.#buffer, this.#length);
    this.#length += end - start;
  }

  /** UTF-8 with a varint byte length. */
  string(text: string): void {
    this.bytes(Buffer.from(text, 'utf8'));
  }

  /** Overwrites a byte written earlier. */
  patchU8(position: number, value: number): void {
    this.#buffer[position] = value;
  }

  /** Overwrites four bytes written earlier, such as a length or checksum that is known only now. */
  patchU32(position: number, value: number): void {
    this.#buffer.writeUInt32LE(value, position);
  }

  /** A view of what has been written; valid until the next write or `take`. */
  view(): Buffer {
    return this.#buffer.subarray(0, this.#length);
  }

  /** Returns what has been written and starts over with an empty buffer. The caller owns the returned bytes. */
  take(): Buffer {
    const taken = this.#buffer.subarray(0, this.#length);
    // A mostly full buffer is handed over as it is; a small part of a large one is copied, so that the rest can be freed.
    const spare = this.#buffer.length - this.#length;
    if (spare > this.#length + 1024) {
      const copy = Buffer.allocUnsafe(this.#length);
      taken.copy(copy);
      this.#length = 0;
      return copy;
    }
    this.#buffer = TAKEN;
    this.#nextBytes = Math.max(1024, Math.min(this.#length, 1 << 20));
    this.#length = 0;
    return taken;
  }

  reset(): void {
    this.#length = 0;
  }

  /** Drops everything written after the first `lengthBytes`. */
  truncate(lengthBytes: number): void {
    this.#length = lengthBytes;
  }
}

export class ByteReader {
  readonly #buffer: Buffer;
  #position: number;
  readonly #end: number;
  #views: BufferViews | undefined;

  constructor(buffer: Buffer, start = 0, end = buffer.length) {
    this.#buffer = buffer;
    this.#position = start;
    this.#end = end;
  }

  get position(): number {
    return this.#position;
  }

  get remainingBytes(): number {
    return this.#end - this.#position;
  }

  #advance(size: number): number {
    const at = this.#position;
    if (size < 0 || size > this.#end - at)
      throw new DecodeError(`need ${size} bytes at ${at}, have ${this.#end - at}`);
    this.#position = at + size;
    return at;
  }

  u8(): number {
    return this.#buffer[this.#advance(1)]!;
  }

  u16(): number {
    return this.#buffer.readUInt16LE(this.#advance(2));
  }

  u32(): number {
    return this.#buffer.readUInt32LE(this.#advance(4));
  }

  f64(): number {
    return this.#buffer.readDoubleLE(this.#advance(8));
  }

  varint(): number {
    const first = this.u8();
    return first < 0x80 ? first : this.#continueVarint(first);
  }

  #continueVarint(first: number): number {
    let result = first & 0x7f;
    let scale = 128;
    for (let i = 1; i < 8; i++) {
      const byte = this.u8();
      result += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (result > Number.MAX_SAFE_INTEGER) break;
        return result;
      }
      scale *= 128;
    }
    throw new DecodeError('varint too long');
  }

  /** A view of the next `size` bytes. */
  raw(size: number): Buffer {
    const at = this.#advance(size);
    this.#views ??= new BufferViews(this.#buffer);
    return this.#views.create(at, at + size);
  }

  /** Goes back to an earlier `position`. */
  rewind(position: number): void {
    this.#position = position;
  }

  /** Skips the next `size` bytes. */
  skip(size: number): void {
    this.#advance(size);
  }

  /** A varint length, then a view of that many bytes. */
  bytes(): Buffer {
    return this.raw(this.varint());
  }

  /** Like `bytes`, as a span. */
  span(): ByteSpan {
    const at = this.#advance(this.varint());
    return new ByteSpan(this.#buffer, at, this.#position);
  }

  string(): string {
    return this.bytes().toString('utf8');
  }

  /** Throws unless everything was read. */
  end(): void {
    if (this.#position !== this.#end) throw new DecodeError(`${this.#end - this.#position} bytes left over`);
  }
}
