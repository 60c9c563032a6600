/**
 * Consecutive records of an ordered engine, packed into one buffer. The garbage collector sees two objects for all of them.
 *
 *   record = key | has value u8 | value
 *
 * A block leaves out values that are large or expire. Readers get those from the engine.
 *
 * Invariant: a block never changes, because replies refer to its bytes.
 */
import { ByteSpan } from '../../base/encoding/byte-span.js';
import { ByteWriter } from '../../base/encoding/bytes.js';
import { sliceBytes } from '../../base/encoding/short-bytes.js';
import { copyUnpooled } from '../../base/memory/retained-bytes.js';

const OFFSET_BYTES = 8;
const ENCODED_OFFSET_BYTES = 4;

export class PackedRecords {
  readonly count: number;
  readonly #bytes: Buffer;
  /** Where each record begins and its key ends, and then where the last one ends. */
  readonly #offsets: readonly number[];

  constructor(bytes: Buffer, offsets: readonly number[]) {
    this.#bytes = bytes;
    this.#offsets = offsets;
    this.count = offsets.length >> 1;
  }

  get memoryBytes(): number {
    return this.#bytes.length + this.#offsets.length * OFFSET_BYTES;
  }

  get encodedBytes(): number {
    return this.#offsets.at(-1)! + this.#offsets.length * ENCODED_OFFSET_BYTES;
  }

  /** Returns the records followed by their offsets. The last offset says where the first one is. */
  encode(): Buffer {
    const encoded = Buffer.allocUnsafe(this.encodedBytes);
    let at = this.#bytes.copy(encoded, 0, 0, this.#offsets.at(-1));
    for (const offset of this.#offsets) at = encoded.writeInt32LE(offset, at);
    return encoded;
  }

  /** The block refers to the bytes. */
  static decode(encoded: Buffer): PackedRecords {
    const offsets: number[] = [];
    const recordBytes = encoded.readInt32LE(encoded.length - ENCODED_OFFSET_BYTES);
    for (let at = recordBytes; at < encoded.length; at += ENCODED_OFFSET_BYTES)
      offsets.push(encoded.readInt32LE(at));
    return new PackedRecords(encoded, offsets);
  }

  /** Returns the size of the records [first, end). */
  countBytes(first: number, end: number): number {
    return this.#offsets[2 * end]! - this.#offsets[2 * first]!;
  }

  /** Returns a key without its first `skippedBytes`. */
  keyAt(index: number, skippedBytes: number): ByteSpan {
    return new ByteSpan(this.#bytes, this.#offsets[2 * index]! + skippedBytes, this.#offsets[2 * index + 1]);
  }

  /** Returns undefined if the block has left the value out. */
  valueAt(index: number): ByteSpan | undefined {
    const at = this.#offsets[2 * index + 1]!;
    return this.#bytes[at] === 0
      ? undefined
      : new ByteSpan(this.#bytes, at + 1, this.#offsets[2 * index + 2]);
  }

  /** Returns the number of keys before `key`, which need not exist. */
  findRank(key: Buffer): number {
    let low = 0;
    for (let high = this.count; low < high;) {
      const middle = (low + high) >> 1;
      if (this.compareKeyAt(middle, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns a negative number if the record sorts before `key`, and 0 if it has that key. */
  compareKeyAt(index: number, key: Buffer): number {
    const bytes = this.#bytes;
    const start = this.#offsets[2 * index]!;
    const length = this.#offsets[2 * index + 1]! - start;
    const most = Math.min(length, key.length);
    for (let i = 0; i < most; i++) if (bytes[start + i] !== key[i]) return bytes[start + i]! - key[i]!;
    return length - key.length;
  }

  /** Appends the records [first, end) to the parts of another block. */
  copyTo(writer: ByteWriter, offsets: number[], first: number, end: number): void {
    const start = this.#offsets[2 * first]!;
    const shift = writer.lengthBytes - start;
    for (let i = 2 * first; i < 2 * end; i++) offsets.push(this.#offsets[i]! + shift);
    writer.raw(this.#bytes.subarray(start, this.#offsets[2 * end]));
  }
}

/** Builds one block at a time, from records in ascending order. */
export class BlockBuilder {
  readonly #writer = new ByteWriter();
  #offsets: number[] = [];

  get count(): number {
    return this.#offsets.length >> 1;
  }

  get sizeBytes(): number {
    return this.#writer.lengthBytes;
  }

  /** Also discards what an interrupted caller has added. */
  begin(): void {
    this.#writer.reset();
    this.#offsets = [];
  }

  add(key: Buffer, value: Buffer | undefined): void {
    const writer = this.#writer;
    this.#offsets.push(writer.lengthBytes, writer.lengthBytes + key.length);
    writer.raw(key);
    writer.u8(value === undefined ? 0 : 1);
    if (value !== undefined && value.length > 0) writer.raw(value);
  }

  /** Adds the records [first, end) of another block. */
  addFrom(block: PackedRecords, first: number, end: number): void {
    if (first < end) block.copyTo(this.#writer, this.#offsets, first, end);
  }

  /** Puts records in order that were added in descending order. */
  reverse(): void {
    const block = this.finish(false);
    this.begin();
    for (let end = block.count; end > 0; end--) this.addFrom(block, end - 1, end);
  }

  /** A block that will be kept gets memory of its own, which is slower to allocate than that of the pool. */
  finish(isKept: boolean): PackedRecords {
    this.#offsets.push(this.#writer.lengthBytes);
    const bytes = this.#writer.view();
    return new PackedRecords(isKept ? copyUnpooled(bytes) : sliceBytes(bytes), this.#offsets);
  }
}
