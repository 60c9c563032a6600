/**
 * The records of a small collection, packed into its metadata record, as Redis packs small collections into a listpack. They have the
 * names and values that they would have as records of their own, so the classes of the types work on both forms.
 *
 *   records = (key length varint | section u8 | name | value length varint | value) *
 *
 * The fields of a hash are in the order of their insertion. All other records are in the order of their keys.
 *
 * Invariant: bytes are never changed in place, because replies and the engine's callers may still refer to them.
 */
import { DecodeError, varintBytes, writeVarint } from '../../base/encoding/bytes.js';
import { copyBytes } from '../../base/encoding/short-bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { EngineRecord } from '../../engine/record.js';
import type { OrderVisitor } from '../../engine/types.js';
import type { InlineType } from './stored-value.js';

const NO_BYTES = Buffer.alloc(0);
const CONTINUES = 0x80;

/** Returns where the key or value begins whose length is at `at`. The limits keep a length within two bytes. */
function findStart(bytes: Buffer, at: number): number {
  return at + (bytes[at]! < CONTINUES ? 1 : 2);
}

/** Returns where the key or value ends whose length is at `at`. */
function findEnd(bytes: Buffer, at: number): number {
  const low = bytes[at]!;
  return low < CONTINUES ? at + 1 + low : at + 2 + (low - CONTINUES) + bytes[at + 1]! * CONTINUES;
}

function slicePrefixed(bytes: Buffer, at: number): Buffer {
  return bytes.subarray(findStart(bytes, at), findEnd(bytes, at));
}

/** Writes `source` with a length prefix, and returns the position after it. */
function writePrefixed(source: Buffer, target: Buffer, at: number): number {
  const start = writeVarint(target, at, source.length);
  copyBytes(source, 0, source.length, target, start);
  return start + source.length;
}

/** Compares the key of the record at `at` with another key, without creating a view of it. */
function compareKey(bytes: Buffer, at: number, key: Buffer): number {
  const start = findStart(bytes, at);
  const length = findEnd(bytes, at) - start;
  const most = Math.min(length, key.length);
  for (let i = 0; i < most; i++) if (bytes[start + i] !== key[i]) return bytes[start + i]! - key[i]!;
  return length - key.length;
}

/** A search in a hash is linear, which the limits keep below 200 records. */
export class InlineRecords {
  readonly #type: InlineType;
  #bytes: Buffer;
  /** The position of each record. */
  readonly #starts: number[] = [];

  constructor(type: InlineType, bytes: Buffer = NO_BYTES) {
    this.#type = type;
    this.#bytes = bytes;
    let at = 0;
    for (; at < bytes.length; at = findEnd(bytes, findEnd(bytes, at))) this.#starts.push(at);
    if (at !== bytes.length) throw new DecodeError('the last element of an inline collection is incomplete');
  }

  get bytes(): Buffer {
    return this.#bytes;
  }

  #findIndex(key: Buffer): number {
    const starts = this.#starts;
    if (this.#type !== 'hash') {
      const rank = this.findRank(key);
      return rank < starts.length && compareKey(this.#bytes, starts[rank]!, key) === 0 ? rank : -1;
    }
    for (let index = 0; index < starts.length; index++)
      if (compareKey(this.#bytes, starts[index]!, key) === 0) return index;
    return -1;
  }

  #readValue(at: number): Buffer {
    return slicePrefixed(this.#bytes, findEnd(this.#bytes, at));
  }

  /** The record has no version of its own, and never expires. */
  read(key: Buffer): EngineRecord | undefined {
    const index = this.#findIndex(key);
    return index < 0
      ? undefined
      : { value: this.#readValue(this.#starts[index]!), version: 0, expiresAtMs: 0 };
  }

  has(key: Buffer): boolean {
    return this.#findIndex(key) >= 0;
  }

  /** Returns false, and changes nothing, if the records would exceed their limit. */
  tryWrite(key: Buffer, value: Buffer): boolean {
    const starts = this.#starts;
    const found = this.#findIndex(key);
    let index = found;
    if (found < 0) index = this.#type === 'hash' ? starts.length : this.findRank(key);
    const start = starts[index] ?? this.#bytes.length;
    const end = found < 0 ? start : (starts[index + 1] ?? this.#bytes.length);
    const recordBytes = varintBytes(key.length) + key.length + varintBytes(value.length) + value.length;
    const maxBytes = this.#type === 'hash' ? LIMITS.maxInlineHashBytes : LIMITS.maxInlineBytes;
    if (this.#bytes.length - (end - start) + recordBytes > maxBytes) return false;
    if (found < 0) starts.splice(index, 0, start);
    this.#resize(index, end, recordBytes);
    writePrefixed(value, this.#bytes, writePrefixed(key, this.#bytes, start));
    return true;
  }

  /** Returns whether the record existed. */
  erase(key: Buffer): boolean {
    const index = this.#findIndex(key);
    if (index < 0) return false;
    this.#resize(index, this.#starts[index + 1] ?? this.#bytes.length, 0);
    this.#starts.splice(index, 1);
    return true;
  }

  /** Replaces the record at an index, which ends at `end`, with a gap that the caller fills. */
  #resize(index: number, end: number, gapBytes: number): void {
    const starts = this.#starts;
    const former = this.#bytes;
    const start = starts[index]!;
    const growth = gapBytes - (end - start);
    this.#bytes = Buffer.allocUnsafe(former.length + growth);
    copyBytes(former, 0, start, this.#bytes, 0);
    copyBytes(former, end, former.length, this.#bytes, end + growth);
    for (let later = index + 1; later < starts.length; later++) starts[later]! += growth;
  }

  /** Returns the number of smaller keys. */
  findRank(key: Buffer): number {
    const starts = this.#starts;
    if (this.#type === 'hash') return starts.filter((at) => compareKey(this.#bytes, at, key) < 0).length;
    let low = 0;
    for (let high = starts.length; low < high;) {
      const middle = (low + high) >> 1;
      if (compareKey(this.#bytes, starts[middle]!, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the number of records in a section. */
  countSection(section: number): number {
    return this.findRank(Buffer.of(section + 1)) - this.findRank(Buffer.of(section));
  }

  keyAt(_slot: number, rank: number): Buffer | undefined {
    const at = this.#starts[rank];
    return at === undefined ? undefined : slicePrefixed(this.#bytes, at);
  }

  /** Visits the keys of a range in the order in which they are stored. */
  walkKeys(_slot: number, from: Buffer, to: Buffer, isReverse: boolean, visitor: OrderVisitor): void {
    const bytes = this.#bytes;
    const starts = this.#starts;
    for (let n = 0; n < starts.length; n++) {
      const at = starts[isReverse ? starts.length - 1 - n : n]!;
      const isInRange = compareKey(bytes, at, from) >= 0 && compareKey(bytes, at, to) < 0;
      if (isInRange && !visitor(slicePrefixed(bytes, at))) return;
    }
  }

  /** Returns all records in the order in which they are stored. */
  list(): { readonly section: number; readonly name: Buffer; readonly value: Buffer }[] {
    return this.#starts.map((at) => {
      const key = slicePrefixed(this.#bytes, at);
      return { section: key[0]!, name: key.subarray(1), value: this.#readValue(at) };
    });
  }
}
