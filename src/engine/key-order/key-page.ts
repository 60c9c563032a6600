/**
 * One page of a key tree: sorted keys with prefix compression, so that long keys with a common prefix take little space. A page
 * is searched and changed in the form in which it is stored, so loading and storing it cost one copy each.
 *
 *   entry = shared varint, length varint, bytes, child varint
 *
 * `shared`: number of bytes that the key has in common with the key before it, the greatest possible. `bytes` is the rest of the
 * key. `child`: number of the page with the keys from this one on; 0 in leaves.
 *
 * The search uses what sorted keys have in common: an entry that shares more with the key before it than the sought key does comes
 * before the sought key too, and one that shares less comes after it. Only the others are compared.
 */
import { varintBytes, writeVarint } from '../../base/encoding/bytes.js';
import type { ScratchBuffer } from '../../base/encoding/scratch-buffer.js';
import { compareBytes, copyBytes, countSharedBytes } from '../../base/encoding/short-bytes.js';
import type { OrderVisitor } from '../types.js';
import { Bookmark } from './bookmark.js';

/** A page's buffer grows by this much more than it needs. */
const SPARE_BYTES = 256;
const OBJECT_BYTES = 700;
/** A search that has passed this many entries moves the bookmark. */
const BOOKMARK_DISTANCE = 8;
/** The lists of an inner page's children and their counts take up to this many times the bytes of its entries. */
const LIST_FACTOR = 4;
const NO_KEY = Buffer.alloc(0);

/** The position at which a key is in a page, or would be inserted. It is valid until the page changes. */
export interface PagePosition {
  readonly isFound: boolean;
  /** Number of entries before the key. */
  readonly index: number;
  /** Position of the entry with the key, or of the one that follows it; the page's size when none follows. */
  readonly at: number;
  /** The child of the last entry that does not come after the key. */
  readonly child: number;
  /** Bytes that the key shares with the keys before and after it. */
  readonly sharedBefore: number;
  readonly sharedAfter: number;
}

/** Where `readVarint` has stopped. A search reads hundreds of integers, so it does not create a reader. */
let position = 0;
/** The positions of the entries that `#readKey` has passed. */
const passed: number[] = [];

function readVarint(bytes: Buffer, at: number): number {
  let byte = bytes[at]!;
  let value = byte & 0x7f;
  for (let scale = 128; byte >= 0x80; scale *= 128) {
    byte = bytes[++at]!;
    value += (byte & 0x7f) * scale;
  }
  position = at + 1;
  return value;
}

/** Returns the position of the next entry. */
function skipEntry(bytes: Buffer, at: number): number {
  while (bytes[at++]! >= 0x80);
  const length = bytes[at]!;
  at = length < 0x80 ? at + 1 + length : readVarint(bytes, at) + position;
  while (bytes[at++]! >= 0x80);
  return at;
}

/** Returns the first `shared` bytes of a key, followed by the bytes [start, end) of a page. */
function spliceKey(before: Buffer, shared: number, bytes: Buffer, start: number, end: number): Buffer {
  const key = Buffer.allocUnsafe(shared + end - start);
  copyBytes(before, 0, shared, key, 0);
  copyBytes(bytes, start, end, key, shared);
  return key;
}

export class KeyTreePage {
  readonly number: number;
  /** Number of entries. */
  count = 0;
  sizeBytes: number;
  /** Cache, maintained by the tree, of the number of keys below each child. Every change of the page resets it. */
  childCounts: number[] | undefined;
  #bytes: Buffer;
  /** Whether the bytes are still those that were read, which must not change. */
  #isBorrowed = true;
  readonly #bookmark = new Bookmark();
  #children: readonly number[] | undefined;

  /** The stored bytes are copied only once the page is changed or retained: most pages beyond the cache are read once. */
  constructor(number: number, stored: Buffer = NO_KEY) {
    this.number = number;
    this.sizeBytes = stored.length;
    this.#bytes = stored;
    for (let at = 0; at < stored.length; at = skipEntry(stored, at)) this.count++;
  }

  /** Gives the page memory of its own. A buffer from the shared pool would keep the whole pool in memory. */
  retain(): void {
    if (this.#isBorrowed) this.#reallocate(this.sizeBytes);
  }

  #reallocate(sizeBytes: number): void {
    const bytes = Buffer.allocUnsafeSlow(sizeBytes + SPARE_BYTES);
    bytes.set(this.#bytes);
    this.#bytes = bytes;
    this.#isBorrowed = false;
  }

  /** The page as it is stored. The view is valid until the page changes. */
  view(): Buffer {
    return this.#bytes.subarray(0, this.sizeBytes);
  }

  get isLeaf(): boolean {
    return this.count === 0 || this.#readChild(0) === 0;
  }

  get memoryBytes(): number {
    return OBJECT_BYTES + this.#bytes.length * (this.isLeaf ? 1 : 1 + LIST_FACTOR);
  }

  /** The children of an inner page, in order. */
  get children(): readonly number[] {
    if (this.#children !== undefined) return this.#children;
    const children: number[] = [];
    for (let at = 0; at < this.sizeBytes; at = position) children.push(this.#readChild(at));
    this.#children = children;
    return children;
  }

  #readChild(at: number): number {
    const bytes = this.#bytes;
    readVarint(bytes, at);
    return readVarint(bytes, readVarint(bytes, position) + position);
  }

  find(key: Buffer): PagePosition {
    const bookmark = this.#bookmark;
    const matched = bookmark.match(key);
    return matched < 0
      ? this.#search(key, 0, 0, 0, 0)
      : this.#search(key, matched, bookmark.before, bookmark.at, bookmark.index);
  }

  /** Searches from the entry with this position and index on. The key shares `matched` bytes with the entry at `before`. */
  #search(key: Buffer, matched: number, before: number, at: number, index: number): PagePosition {
    const bytes = this.#bytes;
    const { sizeBytes } = this;
    const firstIndex = index;
    let isFound = false;
    let sharedAfter = 0;
    for (; at < sizeBytes; before = at, at = skipEntry(bytes, at), index++) {
      const shared = bytes[at]! < 0x80 ? bytes[at]! : readVarint(bytes, at);
      if (shared > matched) continue;
      if (shared < matched) {
        sharedAfter = shared;
        break;
      }
      readVarint(bytes, at);
      const length = readVarint(bytes, position);
      const start = position;
      const most = Math.min(length, key.length - matched);
      let same = 0;
      while (same < most && bytes[start + same] === key[matched + same]) same++;
      const reached = matched + same;
      if (reached === key.length || (same < length && bytes[start + same]! > key[reached]!)) {
        isFound = same === length;
        sharedAfter = reached;
        break;
      }
      matched = reached;
    }
    if (index - firstIndex >= BOOKMARK_DISTANCE) this.#bookmark.set(key, matched, before, at, index);
    const child = isFound || index > 0 ? this.#readChild(isFound ? at : before) : 0;
    return { isFound, index, at, child, sharedBefore: matched, sharedAfter };
  }

  keyAt(index: number): Buffer {
    const { at, index: first } = this.#bookmark;
    return (
      (at > 0 && first <= index ? this.#readKey(index, first, at) : undefined) ?? this.#readKey(index, 0, 0)!
    );
  }

  /** Reads a key from the entries that begin with `first`, which is at position `at`. Returns undefined when it needs earlier ones. */
  #readKey(index: number, first: number, at: number): Buffer | undefined {
    const bytes = this.#bytes;
    for (let i = 0; i < index - first; i++, at = skipEntry(bytes, at)) passed[i] = at;
    passed[index - first] = at;
    let missing = readVarint(bytes, at) + readVarint(bytes, position);
    const key = Buffer.allocUnsafe(missing);
    // The key is filled from its end: each earlier entry that shares less has the bytes before.
    for (let i = index - first; i >= 0 && missing > 0; i--) {
      const shared = readVarint(bytes, passed[i]!);
      if (shared >= missing) continue;
      readVarint(bytes, position);
      copyBytes(bytes, position, position + missing - shared, key, shared);
      missing = shared;
    }
    return missing === 0 || this.#bookmark.copyPrefix(key, missing) ? key : undefined;
  }

  /** Visits the keys of a leaf in [from, to). Returns false when the walk has reached `to`, or the visitor has stopped it. */
  walkForward(from: Buffer, to: Buffer | undefined, visitor: OrderVisitor, scratch?: ScratchBuffer): boolean {
    const bytes = this.#bytes;
    let at = from.length === 0 ? 0 : this.find(from).at;
    // The first entry shares no more with the entry before it than with `from`.
    let key = scratch?.copy(from, 0, from.length) ?? from;
    // A key that shares more than this with the one before it precedes `to` as that one does.
    let sharedWithEnd = Number.POSITIVE_INFINITY;
    while (at < this.sizeBytes) {
      const shared = readVarint(bytes, at);
      const end = readVarint(bytes, position) + position;
      key =
        scratch?.splice(key, shared, bytes, position, end) ?? spliceKey(key, shared, bytes, position, end);
      if (to !== undefined && shared <= sharedWithEnd) {
        if (compareBytes(key, to) >= 0) return false;
        sharedWithEnd = countSharedBytes(key, to);
      }
      if (!visitor(key)) return false;
      // In a leaf the child is one zero byte.
      at = end + 1;
    }
    return true;
  }

  /** Visits the keys before `to`, or all, the last one first. Returns false when the visitor has stopped the walk. */
  walkBackward(to: Buffer | undefined, visitor: OrderVisitor): boolean {
    for (let index = to === undefined ? this.count : this.find(to).index; index > 0; index--)
      if (!visitor(this.keyAt(index - 1))) return false;
    return true;
  }

  /** Like `add`, for a caller that has the result of `find` for the key. */
  insert({ at, sharedBefore, sharedAfter }: PagePosition, key: Buffer, child: number): void {
    const length = key.length - sharedBefore;
    const entryBytes = varintBytes(sharedBefore) + varintBytes(length) + length + varintBytes(child);
    if (at === this.sizeBytes) this.#resize(at, at, entryBytes);
    else {
      // The next entry drops the bytes that it shares with the new key but did not share with its old predecessor.
      const lostBytes = sharedAfter - readVarint(this.#bytes, at);
      const nextLength = readVarint(this.#bytes, position) - lostBytes;
      this.#resize(at, position + lostBytes, entryBytes + varintBytes(sharedAfter) + varintBytes(nextLength));
      writeVarint(this.#bytes, writeVarint(this.#bytes, at + entryBytes, sharedAfter), nextLength);
    }
    const bytes = this.#bytes;
    const start = writeVarint(bytes, writeVarint(bytes, at, sharedBefore), length);
    copyBytes(key, sharedBefore, key.length, bytes, start);
    writeVarint(bytes, start + length, child);
    this.count++;
  }

  /** Removes a key that the page has. `place` is the result of `find` for it. */
  remove({ at, sharedBefore }: PagePosition, key: Buffer): void {
    this.#removeEntries(at, skipEntry(this.#bytes, at), sharedBefore, key);
    this.count--;
  }

  /** Removes the entries with the indexes [first, end), of which there is at least one. */
  removeAll(first: number, end: number): void {
    const lastKey = this.keyAt(end - 1);
    const sharedBefore = first === 0 ? 0 : countSharedBytes(this.keyAt(first - 1), lastKey);
    this.#removeEntries(this.#locate(first), this.#locate(end), sharedBefore, lastKey);
    this.count -= end - first;
  }

  /** Removes the bytes [at, next). `sharedBefore` is what the last removed key shares with the last key before `at`. */
  #removeEntries(at: number, next: number, sharedBefore: number, lastKey: Buffer): void {
    const nextShared = next === this.sizeBytes ? 0 : readVarint(this.#bytes, next);
    if (nextShared <= sharedBefore) {
      this.#resize(at, next, 0);
      return;
    }
    // The next entry must now store the bytes that it shared only with the removed keys.
    const gainedBytes = nextShared - sharedBefore;
    const length = readVarint(this.#bytes, position) + gainedBytes;
    this.#resize(at, position, varintBytes(sharedBefore) + varintBytes(length) + gainedBytes);
    const start = writeVarint(this.#bytes, writeVarint(this.#bytes, at, sharedBefore), length);
    copyBytes(lastKey, sharedBefore, nextShared, this.#bytes, start);
  }

  /** Returns the position of the entry with this index. */
  #locate(index: number): number {
    let at = 0;
    for (let i = 0; i < index; i++) at = skipEntry(this.#bytes, at);
    return at;
  }

  /** Adds a key that the page does not have. */
  add(key: Buffer, child: number): void {
    this.insert(this.find(key), key, child);
  }

  /** Gives the first entry of an inner page another key, which comes before the second one. */
  replaceFirstKey(key: Buffer): void {
    const child = this.#readChild(0);
    this.removeAll(0, 1);
    this.add(key, child);
  }

  /** Moves the entries from this index on to the end of another page, whose keys all come before them. */
  moveTo(target: KeyTreePage, index: number): void {
    const key = this.keyAt(index);
    const { at, child } = this.find(key);
    target.add(key, child);
    const rest = skipEntry(this.#bytes, at);
    const end = target.sizeBytes;
    target.#resize(end, end, this.sizeBytes - rest);
    copyBytes(this.#bytes, rest, this.sizeBytes, target.#bytes, end);
    target.count += this.count - index - 1;
    this.#resize(at, this.sizeBytes, 0);
    this.count = index;
  }

  /** Replaces the bytes [start, end) with a gap of `length` bytes, which the caller fills. */
  #resize(start: number, end: number, length: number): void {
    const sizeBytes = this.sizeBytes + length - (end - start);
    this.retain();
    if (sizeBytes > this.#bytes.length) this.#reallocate(sizeBytes);
    if (end < this.sizeBytes) this.#bytes.copyWithin(start + length, end, this.sizeBytes);
    this.sizeBytes = sizeBytes;
    if (start < this.#bookmark.at) this.#bookmark.at = 0;
    this.#children = undefined;
    this.childCounts = undefined;
  }
}
