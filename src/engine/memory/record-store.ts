/**
 * Records off the JavaScript heap: the layout of key, value, version and expiry in memory. Small records are in cells
 * (`slab-allocator.ts`), large ones in buffers of their own. Small records for which there is no slab left get buffers too: they
 * take far more memory there, but a write that is in the log must always succeed, or every replica of its group fails on it.
 *
 * A record is named by a reference, an unsigned 32-bit number: below `LARGE` that of a cell, from there on the number of a large
 * record. 0 names nothing.
 *
 * Layout of a record: six 32-bit words, then the words that the owner asked for (see `access-order.ts`), then the key, then the
 * value.
 *
 *     word 0   version, low 32 bits
 *     word 1   version, high 21 bits | bit 52 of the expiry | bit 16 of the key's length | low 9 bits of the key hash
 *     word 2   expiry, low 32 bits
 *     word 3   bits 32 to 47 of the expiry | the key's length, low 16 bits
 *     word 4   the value's length, 28 bits, or `TOMBSTONE_LENGTH` or `NEW_EMPTY_LENGTH` | bits 48 to 51 of the expiry
 *     word 5   checksum of key and value
 *
 * A value of more than a mebibyte is not copied: its buffer becomes part of the record. The copy would block the event loop for
 * tens to hundreds of milliseconds, and take the memory twice while the log still keeps the entry with the value.
 *
 * Invariant: a large record is never changed in place, so values returned from it stay as they were.
 */

import { sliceBytes } from '../../base/encoding/short-bytes.js';
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import {
  CELL_REFERENCES,
  cellBytesFor,
  cellWordIndex,
  MAX_CELL_BYTES,
  OBJECT_BYTES,
  SlabAllocator,
} from './slab-allocator.js';

const RECORD_HEADER_BYTES = 24;
const HEADER_WORDS = RECORD_HEADER_BYTES / 4;
/** Index of the owner's words, after the store's own. */
export const OWN_WORDS_AT = HEADER_WORDS;
const LARGE = CELL_REFERENCES;
/** In the word for the value's length: greater than the length of any value. */
const TOMBSTONE_LENGTH = 2 ** 28 - 1;
/** The length of an empty value whose record is marked as new. No bit is free for marking other records. */
const NEW_EMPTY_LENGTH = TOMBSTONE_LENGTH - 1;
invariant(LIMITS.maxValueBytes < NEW_EMPTY_LENGTH, 'the length of a value exceeds its 28 bits');
invariant(LIMITS.maxKeyBytes <= 0x10000, 'the length of a key exceeds its 17 bits');
const EXPIRY_TOP_BIT = 21;
const KEY_LENGTH_BIT = 1 << 22;
const VERSION_HIGH_MASK = (1 << 21) - 1;
const KEY_HASH_SHIFT = 23;
const TWO_TO_32 = 2 ** 32;
const MAX_LARGE_RECORDS = TWO_TO_32 - LARGE;
const HIGH_WORD = 2 ** -32;

/** Up to this size a loop copies faster than a call. */
const COPY_LOOP_BYTES = 24;
/** Larger values are not copied, when they fill most of their buffers. */
const LARGEST_COPIED_BYTES = LIMITS.maxEntryBytes;

/** Returned for every empty key and value: it has nothing that could change. */
const EMPTY = Buffer.alloc(0);

export interface RecordStoreOptions {
  /** Number of 32-bit words for the owner in each record, an even number. */
  readonly ownWords: number;
  /** The memory is bounded: slabs grow in small steps. */
  readonly fine: boolean;
  /** Slabs below this number count as used, for tests. */
  readonly firstSlab?: number;
}

export class RecordStore {
  readonly #headerWords: number;
  readonly #headerBytes: number;
  readonly #cells: SlabAllocator;
  #large: (Buffer | undefined)[] = [];
  #largeWords: (Uint32Array | undefined)[] = [];
  /** Values of large records that were taken over without a copy. */
  #ownValues: (Buffer | undefined)[] = [];
  #freeLargeNumbers: number[] = [];
  #largeBytes = 0;
  /** Number of small records among the large ones. */
  #outsideSlabs = 0;

  constructor(options: RecordStoreOptions = { ownWords: 0, fine: false }) {
    invariant(options.ownWords % 2 === 0, 'a record has a fraction of a unit');
    this.#headerWords = HEADER_WORDS + options.ownWords;
    this.#headerBytes = this.#headerWords * 4;
    this.#cells = new SlabAllocator(options.fine, options.firstSlab);
  }

  /** Bytes of slabs and large records, in use or not. */
  get memoryBytes(): number {
    return this.#cells.memoryBytes + this.#largeBytes;
  }

  /** The part of `memoryBytes` that is free for new records. */
  get freeBytes(): number {
    return this.#cells.freeBytes;
  }

  /** Whether no more records should be added. Allocations still succeed. */
  get isFull(): boolean {
    return this.#cells.isNearlyFull || this.#outsideSlabs >= LIMITS.maxRecordsOutsideSlabs;
  }

  /** Memory for a record with this many bytes of key and value. */
  recordBytes(dataBytes: number): number {
    const sizeBytes = this.#headerBytes + dataBytes;
    if (sizeBytes > MAX_CELL_BYTES) return ((sizeBytes + 7) & ~7) + OBJECT_BYTES;
    return cellBytesFor(sizeBytes);
  }

  /** Stores a new record and returns its reference. The key is copied, and so is the value, except for a very large one. */
  allocate(
    keyHash: number,
    key: Uint8Array,
    value: Uint8Array,
    version: number,
    expiresAtMs: number,
    checksum: number,
    tombstone: boolean,
  ): number {
    const own = value.length > LARGEST_COPIED_BYTES && fillsItsBuffer(value) ? value : undefined;
    const copied = own === undefined ? value : EMPTY;
    const sizeBytes = this.#headerBytes + key.length + copied.length;
    let reference = own !== undefined || sizeBytes > MAX_CELL_BYTES ? 0 : this.#cells.allocate(sizeBytes);
    if (reference === 0) reference = this.#allocateLarge(sizeBytes, own);
    this.#fill(reference, keyHash, key, copied, version, expiresAtMs, checksum, tombstone);
    if (own !== undefined) this.getWords(reference)[4]! |= own.length;
    return reference;
  }

  /** Replaces a record of the same key hash and key, in place when it fits its cell exactly; returns its reference. */
  replace(
    reference: number,
    keyHash: number,
    key: Uint8Array,
    value: Uint8Array,
    version: number,
    expiresAtMs: number,
    checksum: number,
    tombstone: boolean,
  ): number {
    if (reference < LARGE) {
      const sizeBytes = this.#headerBytes + key.length + value.length;
      if (sizeBytes <= MAX_CELL_BYTES && this.#cells.fits(reference, sizeBytes)) {
        this.#fill(reference, keyHash, key, value, version, expiresAtMs, checksum, tombstone);
        return reference;
      }
    }
    const fresh = this.allocate(keyHash, key, value, version, expiresAtMs, checksum, tombstone);
    this.#copyOwnWords(reference, fresh);
    this.free(reference);
    return fresh;
  }

  #copyOwnWords(from: number, to: number): void {
    if (this.#headerWords === HEADER_WORDS) return;
    const source = this.getWords(from);
    const target = this.getWords(to);
    const sourceWord = wordIndex(from);
    const targetWord = wordIndex(to);
    for (let i = HEADER_WORDS; i < this.#headerWords; i++) target[targetWord + i] = source[sourceWord + i]!;
  }

  #fill(
    reference: number,
    keyHash: number,
    key: Uint8Array,
    value: Uint8Array,
    version: number,
    expiresAtMs: number,
    checksum: number,
    tombstone: boolean,
  ): void {
    const bytes = this.#getBytes(reference);
    const words = this.getWords(reference);
    const word = wordIndex(reference);
    const keyLength = key.length;
    const valueLength = value.length;
    const expiryHigh = Math.floor(expiresAtMs * HIGH_WORD);
    words[word] = version >>> 0;
    words[word + 1] =
      Math.floor(version * HIGH_WORD) |
      ((expiryHigh >>> 20) << EXPIRY_TOP_BIT) |
      (keyLength & 0x10000 ? KEY_LENGTH_BIT : 0) |
      ((keyHash >>> 0) << KEY_HASH_SHIFT);
    words[word + 2] = expiresAtMs >>> 0;
    words[word + 3] = (expiryHigh & 0xffff) | ((keyLength & 0xffff) << 16);
    words[word + 4] = (tombstone ? TOMBSTONE_LENGTH : valueLength) | ((expiryHigh >>> 16) << 28);
    words[word + 5] = checksum;
    const keyAt = (word + this.#headerWords) << 2;
    if (keyLength <= COPY_LOOP_BYTES) for (let i = 0; i < keyLength; i++) bytes[keyAt + i] = key[i]!;
    else bytes.set(key, keyAt);
    if (valueLength > 0) bytes.set(value, keyAt + keyLength);
  }

  /** `own`: a value that is not copied; it is not included in `sizeBytes`. */
  #allocateLarge(sizeBytes: number, own?: Uint8Array): number {
    const bytes = Buffer.allocUnsafeSlow((sizeBytes + 7) & ~7);
    const number = this.#freeLargeNumbers.pop() ?? this.#large.length;
    invariant(number < MAX_LARGE_RECORDS, 'a large record has no reference left');
    this.#large[number] = bytes;
    this.#largeWords[number] = new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length >>> 2);
    this.#ownValues[number] = own && Buffer.from(own.buffer, own.byteOffset, own.length);
    this.#accountLarge(number, 1);
    return LARGE + number;
  }

  /** `sign`: 1 for an added record, -1 for a removed one. */
  #accountLarge(number: number, sign: 1 | -1): void {
    const sizeBytes = this.#large[number]!.length + (this.#ownValues[number]?.length ?? 0);
    this.#largeBytes += sign * (sizeBytes + OBJECT_BYTES);
    if (sizeBytes <= MAX_CELL_BYTES) this.#outsideSlabs += sign;
  }

  free(reference: number): void {
    if (reference < LARGE) {
      this.#cells.free(reference);
      return;
    }
    const number = reference - LARGE;
    this.#accountLarge(number, -1);
    this.#large[number] = undefined;
    this.#largeWords[number] = undefined;
    this.#ownValues[number] = undefined;
    this.#freeLargeNumbers.push(number);
  }

  /**
   * Moves up to `maxRecords` records out of sparse slabs into others of their class, which frees the slabs; `moved` is called for
   * each while both copies exist. Returns the number of moved records: 0 when nothing can be gained.
   */
  compact(maxRecords: number, moved: (from: number, to: number) => void): number {
    return this.#cells.compact(maxRecords, moved);
  }

  /** Frees everything. */
  clear(): void {
    this.#cells.clear();
    this.#large = [];
    this.#largeWords = [];
    this.#ownValues = [];
    this.#freeLargeNumbers = [];
    this.#largeBytes = 0;
    this.#outsideSlabs = 0;
  }

  #getBytes(reference: number): Buffer {
    return reference < LARGE ? this.#cells.getBytes(reference) : this.#large[reference - LARGE]!;
  }

  /** The words of the slab or buffer with this record; its first word is at `wordIndex(reference)`. Valid until the record is freed. */
  getWords(reference: number): Uint32Array {
    return reference < LARGE ? this.#cells.getWords(reference) : this.#largeWords[reference - LARGE]!;
  }

  /** Reads a record's first word, so that the processor fetches it. The result means nothing. */
  touch(reference: number): number {
    return this.getWords(reference)[wordIndex(reference)]!;
  }

  /** The low nine bits of the key hash, as given when the record was stored. */
  keyHashBits(reference: number): number {
    return this.getWords(reference)[wordIndex(reference) + 1]! >>> KEY_HASH_SHIFT;
  }

  isTombstone(reference: number): boolean {
    return (this.getWords(reference)[wordIndex(reference) + 4]! & TOMBSTONE_LENGTH) === TOMBSTONE_LENGTH;
  }

  /** Marks a record until it is replaced, if its value is empty. */
  markNew(reference: number): void {
    if (this.valueBytes(reference) === 0)
      this.getWords(reference)[wordIndex(reference) + 4]! |= NEW_EMPTY_LENGTH;
  }

  isMarkedNew(reference: number): boolean {
    return (this.getWords(reference)[wordIndex(reference) + 4]! & TOMBSTONE_LENGTH) === NEW_EMPTY_LENGTH;
  }

  version(reference: number): number {
    const words = this.getWords(reference);
    const word = wordIndex(reference);
    return (words[word + 1]! & VERSION_HIGH_MASK) * TWO_TO_32 + words[word]!;
  }

  expiresAtMs(reference: number): number {
    const words = this.getWords(reference);
    const word = wordIndex(reference);
    const high =
      (words[word + 3]! & 0xffff) |
      ((words[word + 4]! >>> 28) << 16) |
      (((words[word + 1]! >>> EXPIRY_TOP_BIT) & 1) << 20);
    return high * TWO_TO_32 + words[word + 2]!;
  }

  checksum(reference: number): number {
    return this.getWords(reference)[wordIndex(reference) + 5]!;
  }

  keyBytes(reference: number): number {
    return keyLengthAt(this.getWords(reference), wordIndex(reference));
  }

  valueBytes(reference: number): number {
    return valueLengthAt(this.getWords(reference), wordIndex(reference));
  }

  /** A copy of the key. */
  key(reference: number): Buffer {
    const word = wordIndex(reference);
    const start = (word + this.#headerWords) << 2;
    return copyOut(this.#getBytes(reference), start, keyLengthAt(this.getWords(reference), word));
  }

  /** The value: a copy, or a view of a large record, which never changes. */
  value(reference: number): Buffer {
    const own = reference < LARGE ? undefined : this.#ownValues[reference - LARGE];
    if (own !== undefined) return own;
    const words = this.getWords(reference);
    const word = wordIndex(reference);
    const start = ((word + this.#headerWords) << 2) + keyLengthAt(words, word);
    const length = valueLengthAt(words, word);
    const bytes = this.#getBytes(reference);
    return reference < LARGE ? copyOut(bytes, start, length) : bytes.subarray(start, start + length);
  }

  /**
   * Compares a record with a key hash and key, where both key hashes have the same high bits: by the low bits of the key hash,
   * then by the key's bytes. The result is negative when the record comes first.
   */
  compare(reference: number, keyHash: number, key: Uint8Array): number {
    const words = this.getWords(reference);
    const word = wordIndex(reference);
    const keyHashOrder = (words[word + 1]! >>> KEY_HASH_SHIFT) - ((keyHash >>> 0) & 0x1ff);
    if (keyHashOrder !== 0) return keyHashOrder;
    const length = keyLengthAt(words, word);
    const bytes = this.#getBytes(reference);
    const start = (word + this.#headerWords) << 2;
    const common = Math.min(length, key.length);
    for (let i = 0; i < common; i++) {
      const order = bytes[start + i]! - key[i]!;
      if (order !== 0) return order;
    }
    return length - key.length;
  }
}

/** Index of a record's first word in its slab or buffer. */
export function wordIndex(reference: number): number {
  return reference < LARGE ? cellWordIndex(reference) : 0;
}

function keyLengthAt(words: Uint32Array, word: number): number {
  return (words[word + 3]! >>> 16) | ((words[word + 1]! & KEY_LENGTH_BIT) >>> 6);
}

function valueLengthAt(words: Uint32Array, word: number): number {
  const length = words[word + 4]! & TOMBSTONE_LENGTH;
  return length >= NEW_EMPTY_LENGTH ? 0 : length;
}

/** Returns whether the value fills most of its buffer, so that keeping the buffer wastes little memory. */
function fillsItsBuffer(value: Uint8Array): boolean {
  return value.buffer.byteLength <= value.length + (value.length >>> 3);
}

function copyOut(bytes: Buffer, start: number, length: number): Buffer {
  return length === 0 ? EMPTY : sliceBytes(bytes, start, start + length);
}
