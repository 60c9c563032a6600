/** One kind of records of a collection, whether they are inline or records of their own. */

import { ByteSpan } from '../../base/encoding/byte-span.js';
import { compareBytes, concatBytes, countSharedBytes } from '../../base/encoding/short-bytes.js';
import { invariant } from '../../base/errors.js';
import { endOfPrefix } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import type { EngineRecord } from '../../engine/record.js';
import type { BlockSlice } from '../../engine/types.js';
import { type CollectionId, sectionPrefix, toElementKey } from '../../keyspace/element-keys.js';
import type { Elements } from '../../keyspace/elements.js';
import { NAME_TOO_LONG } from './command-rejection.js';
import type { InlineRecords } from './inline-records.js';

/** The maximum length of the sort prefix, such as a score, that a type may put in front of a member. */
const ORDER_BYTES = 16;
/** `iterateNames` holds this many names at a time. */
const PAGE_NAMES = 1024;
/** Fewer records are read one by one, as a queue does at its ends. */
const MIN_RANGE_RECORDS = 4;
const ZERO_BYTE = Buffer.of(0);
const NOTHING = Buffer.alloc(0);
const NO_VALUE = new ByteSpan(NOTHING);
/** The key prefix of an inline record is only its section number. */
const INLINE_PREFIXES = Array.from({ length: 255 }, (_, section) => Buffer.of(section));

function isTooLong(name: Buffer): boolean {
  return name.length > LIMITS.maxKeyBytes + ORDER_BYTES;
}

/** The collection of a section. It has either an id or inline records, and may change both during a command. */
interface SectionOwner {
  readonly elements: Elements;
  readonly slot: number;
  readonly id: CollectionId | undefined;
  readonly inline: InlineRecords | undefined;
  spill(): CollectionId;
  requireComplete(section: number): void;
}

/** Gets a record of a range, and must not change the collection. There is no value if the order names a record that is lost. */
export type RecordVisitor = (name: ByteSpan, value: ByteSpan | undefined, expiresAtMs: number) => void;

/** Names are in the order of their bytes, except in an inline hash, where they are in the order of their insertion. */
export class Section {
  readonly #owner: SectionOwner;
  readonly #number: number;
  readonly #beginning: Buffer;
  #cachedPrefix: Buffer | undefined;
  /** The id for which the prefix was built. */
  #cachedId: CollectionId | undefined;

  constructor(owner: SectionOwner, number: number, beginning: Buffer = NOTHING) {
    this.#owner = owner;
    this.#number = number;
    this.#beginning = beginning;
  }

  get isInline(): boolean {
    return this.#owner.inline !== undefined;
  }

  get #records(): Elements | InlineRecords {
    return this.#owner.inline ?? this.#owner.elements;
  }

  get #prefix(): Buffer {
    const { slot, id } = this.#owner;
    if (this.#cachedPrefix === undefined || id !== this.#cachedId) {
      const prefix =
        id === undefined ? INLINE_PREFIXES[this.#number]! : sectionPrefix(slot, id, this.#number);
      this.#cachedPrefix = this.#beginning.length === 0 ? prefix : concatBytes(prefix, this.#beginning);
      this.#cachedId = id;
    }
    return this.#cachedPrefix;
  }

  /** The first key after the section. Every prefix has one, because no section has the number 255. */
  get #end(): Buffer {
    return endOfPrefix(this.#prefix)!;
  }

  #toKey(name: Buffer): Buffer {
    if (name.length === 0) return this.#prefix;
    const { slot, id } = this.#owner;
    if (id === undefined || this.#beginning.length > 0) return concatBytes(this.#prefix, name);
    return toElementKey(slot, id, this.#number, name);
  }

  /** Returns the key before which a range ends. Without a name it ends with the section. */
  #toEndKey(name: Buffer | undefined): Buffer {
    return name === undefined ? this.#end : this.#toKey(name);
  }

  /** Returns a view of the records whose names begin with `beginning`. Its names omit that prefix. */
  part(beginning: Buffer): Section {
    const whole = this.#beginning.length === 0 ? beginning : concatBytes(this.#beginning, beginning);
    return new Section(this.#owner, this.#number, whole);
  }

  /** Returns the record even if it has expired. */
  get(name: Buffer): EngineRecord | undefined {
    return isTooLong(name) ? undefined : this.#records.read(this.#toKey(name));
  }

  has(name: Buffer): boolean {
    return !isTooLong(name) && this.#records.has(this.#toKey(name));
  }

  /** Throws if the name is too long, so the command's `validate` must check that first (`checkNameLengths`). */
  put(name: Buffer, value: Buffer = NOTHING, expiresAtMs = 0): void {
    if (isTooLong(name)) throw NAME_TOO_LONG;
    const owner = this.#owner;
    if (owner.inline !== undefined) {
      if (expiresAtMs === 0 && owner.inline.tryWrite(this.#toKey(name), value)) return;
      owner.spill();
    }
    owner.elements.write(this.#toKey(name), value, expiresAtMs);
  }

  /** Returns whether the record existed. */
  remove(name: Buffer): boolean {
    return !isTooLong(name) && this.#records.erase(this.#toKey(name));
  }

  /**
   * Removes the records from `from` up to, but excluding, `to` (by default all), in a time that does not grow with their number.
   * These names must not be used again.
   */
  discard(from: Buffer = NOTHING, to?: Buffer): void {
    invariant(!this.isInline, 'only streams discard ranges, and they are never inline');
    const [start, end] = [this.#toKey(from), this.#toEndKey(to)];
    this.#owner.elements.discardRange(
      this.#owner.slot,
      start,
      end,
      this.#records.findRank(end) - this.#records.findRank(start),
    );
  }

  /** Number of records. */
  get size(): number {
    this.#owner.requireComplete(this.#number);
    return this.#records.findRank(this.#end) - this.#records.findRank(this.#prefix);
  }

  /** Returns the number of names that sort before this one, which need not exist. */
  findRank(name: Buffer): number {
    this.#owner.requireComplete(this.#number);
    return this.#records.findRank(this.#toKey(name)) - this.#records.findRank(this.#prefix);
  }

  /** Returns the name at `rank`, counted from `from`, or undefined if there are fewer names. */
  nameAt(rank: number, from: Buffer = NOTHING): Buffer | undefined {
    this.#owner.requireComplete(this.#number);
    const key = this.#records.keyAt(this.#owner.slot, this.#records.findRank(this.#toKey(from)) + rank);
    return key !== undefined && countSharedBytes(key, this.#prefix) === this.#prefix.length
      ? this.#toName(key)
      : undefined;
  }

  #toName(key: Buffer): Buffer {
    return key.subarray(this.#prefix.length);
  }

  /**
   * Visits the names from `from` up to, but excluding, `to`, or to the end; the last one first if `isReverse`. The visitor
   * returns false to stop, and must not change the collection.
   */
  walk(
    visitor: (name: Buffer) => boolean,
    { from = NOTHING, to, isReverse = false }: WalkOptions = {},
  ): void {
    this.#owner.requireComplete(this.#number);
    this.#records.walkKeys(this.#owner.slot, this.#toKey(from), this.#toEndKey(to), isReverse, (key) =>
      visitor(this.#toName(key)),
    );
  }

  /** Up to `limit` names. */
  names(limit = Number.POSITIVE_INFINITY, options: WalkOptions = {}): Buffer[] {
    const names: Buffer[] = [];
    if (limit > 0) this.walk((name) => names.push(name) < limit, options);
    return names;
  }

  /** Like `names`, in memory that does not grow with their number. The section must not change meanwhile. */
  iterateNames(limit = Number.POSITIVE_INFINITY, options: WalkOptions = {}): Iterable<Buffer> {
    // A script of level 1 is charged for each step, in an order that must stay.
    const isWhole = limit <= PAGE_NAMES || this.isInline || this.#owner.elements.isMetered;
    return isWhole ? this.names(limit, options) : this.#iteratePages(limit, options);
  }

  /** Visits up to `limit` records, expired ones too. A range that was read recently needs no look-ups. */
  forEachRecord(visit: RecordVisitor, limit = Number.POSITIVE_INFINITY, options: RangeOptions = {}): void {
    const { isReverse = false, areEmpty = false } = options;
    const { elements, slot } = this.#owner;
    let slice = this.#readFirstSlice(limit, options);
    if (slice === undefined)
      for (const name of this.iterateNames(limit, options))
        if (areEmpty) visit(new ByteSpan(name), NO_VALUE, 0);
        else this.#visitRecord(name, visit);
    const prefixBytes = this.#prefix.length;
    for (; slice !== undefined; slice = slice.rest && elements.readRange(slot, slice.rest)) {
      const { block, first, end } = slice;
      for (let n = first; n < end; n++) {
        const index = isReverse ? first + end - 1 - n : n;
        const name = block.keyAt(index, prefixBytes);
        const value = areEmpty ? NO_VALUE : block.valueAt(index);
        if (value === undefined) this.#visitRecord(name.toBuffer(), visit);
        else visit(name, value, 0);
      }
    }
  }

  /** Returns undefined if the range must be read name by name. */
  #readFirstSlice(limit: number, options: RangeOptions): BlockSlice | undefined {
    if (this.isInline || limit < MIN_RANGE_RECORDS) return undefined;
    const { from = NOTHING, to, isReverse = false, areEmpty = false } = options;
    const request = {
      from: this.#toKey(from),
      to: this.#toEndKey(to),
      isReverse,
      limit,
      areEmpty,
      readCount: 0,
    };
    if (compareBytes(request.from, request.to) >= 0) return undefined;
    this.#owner.requireComplete(this.#number);
    return this.#owner.elements.readRange(this.#owner.slot, request);
  }

  #visitRecord(name: Buffer, visit: RecordVisitor): void {
    const record = this.get(name);
    visit(new ByteSpan(name), record && new ByteSpan(record.value), record?.expiresAtMs ?? 0);
  }

  *#iteratePages(limit: number, options: WalkOptions): Generator<Buffer> {
    let rest = options;
    for (let left = limit; left > 0; left -= PAGE_NAMES) {
      const page = this.names(Math.min(left, PAGE_NAMES), rest);
      yield* page;
      const last = page[PAGE_NAMES - 1];
      if (last === undefined) return;
      rest =
        rest.isReverse === true ? { ...rest, to: last } : { ...rest, from: concatBytes(last, ZERO_BYTE) };
    }
  }
}

export interface WalkOptions {
  readonly from?: Buffer;
  readonly to?: Buffer | undefined;
  readonly isReverse?: boolean;
}

interface RangeOptions extends WalkOptions {
  /** Whether no record of this section has a value, so that none need be looked up. */
  readonly areEmpty?: boolean;
}
