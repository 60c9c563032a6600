/**
 * One page of a key tree: sorted keys, each of them as what differs from the key before it, so that long keys with a common beginning
 * take little room. A page is changed by making a new one.
 *
 *   entry = shared varint, length varint, bytes, child varint
 *
 * `shared`: number of bytes that the key has in common with the key before it, the greatest possible. The key goes on with `bytes`.
 * `child`: number of the page with the keys from this one on; 0 in leaves.
 *
 * The search uses what sorted keys have in common: an entry that shares more with the key before it than the sought key does comes before
 * the sought key too, and one that shares less comes after it. Only the others are compared.
 */
import { ByteReader, ByteWriter } from '../../base/bytes.js';

export interface PageEntry {
  readonly key: Buffer;
  readonly child: number;
}

/** Where a key is in a page, or belongs. */
export interface Place {
  readonly isFound: boolean;
  /** Position of the entry with the key, or of the one that follows it; the page's length: none follows. */
  readonly at: number;
  /** The child of the last entry that does not come after the key. */
  readonly child: number;
  /** Bytes that the key shares with the keys before and after it. */
  readonly sharedBefore: number;
  readonly sharedAfter: number;
}

interface RawEntry {
  readonly shared: number;
  readonly bytes: Buffer;
  readonly child: number;
  readonly end: number;
}

function rawEntryAt(page: Buffer, at: number): RawEntry {
  const reader = new ByteReader(page, at);
  const shared = reader.varint();
  const bytes = reader.bytes();
  const child = reader.varint();
  return { shared, bytes, child, end: reader.position };
}

function rawEntry(shared: number, parts: readonly Buffer[], child: number): Buffer {
  const writer = new ByteWriter(32);
  writer.varint(shared);
  writer.varint(parts.reduce((sum, { length }) => sum + length, 0));
  for (const part of parts) writer.raw(part);
  writer.varint(child);
  return writer.take();
}

/** Where `integerAt` has stopped. Not a reader of its own: a search reads hundreds of integers. */
let position = 0;

/** The varint at a position of a page. */
function integerAt(page: Buffer, at: number): number {
  let byte = page[at]!;
  let value = byte & 0x7f;
  for (let scale = 128; byte >= 0x80; scale *= 128) {
    byte = page[++at]!;
    value += (byte & 0x7f) * scale;
  }
  position = at + 1;
  return value;
}

export function findPlace(page: Buffer, key: Buffer): Place {
  /** Bytes that the key shares with the entry before. */
  let matched = 0;
  let child = 0;
  for (let at = 0; at < page.length; at = position) {
    const shared = integerAt(page, at);
    if (shared < matched) return { isFound: false, at, child, sharedBefore: matched, sharedAfter: shared };
    const length = integerAt(page, position);
    const start = position;
    const ownChild = integerAt(page, start + length);
    if (shared === matched) {
      let same = 0;
      while (same < length && page[start + same] === key[matched + same]) same++;
      const reached = matched + same;
      if (same === length && reached === key.length)
        return { isFound: true, at, child: ownChild, sharedBefore: matched, sharedAfter: reached };
      if (same < length && (reached === key.length || page[start + same]! > key[reached]!))
        return { isFound: false, at, child, sharedBefore: matched, sharedAfter: reached };
      matched = reached;
    }
    child = ownChild;
  }
  return { isFound: false, at: page.length, child, sharedBefore: matched, sharedAfter: 0 };
}

/** The children of the entries before a position, in order; in a leaf 0 for each key. */
export function childrenBefore(page: Buffer, end = page.length): number[] {
  const children: number[] = [];
  for (let at = 0; at < end; at = position) {
    integerAt(page, at);
    const length = integerAt(page, position);
    children.push(integerAt(page, position + length));
  }
  return children;
}

/** The keys of a page, each of which is put together only when it is asked for: most walks want one of a hundred. */
export class PageKeys {
  readonly #page: Buffer;
  /** For each entry: its position, the length of its shared beginning, and the position and length of its own bytes. */
  readonly #positions: number[] = [];
  readonly #shared: number[] = [];
  readonly #starts: number[] = [];
  readonly #lengths: number[] = [];

  constructor(page: Buffer) {
    this.#page = page;
    for (let at = 0; at < page.length; at = position) {
      this.#positions.push(at);
      this.#shared.push(integerAt(page, at));
      const length = integerAt(page, position);
      this.#starts.push(position);
      this.#lengths.push(length);
      integerAt(page, position + length);
    }
  }

  get count(): number {
    return this.#positions.length;
  }

  /** Number of keys before this one, which need not be there. */
  rankOf(key: Buffer): number {
    const { at } = findPlace(this.#page, key);
    return at === this.#page.length ? this.count : this.#positions.indexOf(at);
  }

  keyAt(rank: number): Buffer {
    let missing = this.#shared[rank]! + this.#lengths[rank]!;
    const key = Buffer.allocUnsafe(missing);
    // The key is filled from its end: each earlier entry that shares less has the bytes before.
    for (let index = rank; missing > 0; index--) {
      const shared = this.#shared[index]!;
      if (shared >= missing) continue;
      const start = this.#starts[index]!;
      this.#page.copy(key, shared, start, start + missing - shared);
      missing = shared;
    }
    return key;
  }
}

/** The page with one more key. `place`: the result of `findPlace` for it. */
export function withKey(page: Buffer, key: Buffer, child: number, place: Place): Buffer {
  const { at, sharedBefore, sharedAfter } = place;
  const parts = [page.subarray(0, at), rawEntry(sharedBefore, [key.subarray(sharedBefore)], child)];
  if (at < page.length) {
    const next = rawEntryAt(page, at);
    parts.push(rawEntry(sharedAfter, [next.bytes.subarray(sharedAfter - next.shared)], next.child));
    parts.push(page.subarray(next.end));
  }
  return Buffer.concat(parts);
}

/** Returns the first key of a page that comes after `key`. `place`: the result of `findPlace` for it. */
export function findNextKey(page: Buffer, key: Buffer, place: Place): Buffer | undefined {
  const at = place.isFound ? rawEntryAt(page, place.at).end : place.at;
  if (at === page.length) return undefined;
  const { shared, bytes } = rawEntryAt(page, at);
  return Buffer.concat([key.subarray(0, shared), bytes]);
}

/** Returns a leaf with more keys. They are sorted, and all belong at `place`, which `findPlace` has returned for the first one. */
export function withKeys(page: Buffer, keys: readonly Buffer[], place: Place): Buffer {
  const writer = new ByteWriter(2 * page.length + 64);
  const write = (key: Buffer, shared: number): void => {
    writer.varint(shared);
    writer.varint(key.length - shared);
    for (let i = shared; i < key.length; i++) writer.u8(key[i]!);
    writer.varint(0);
  };
  writer.raw(page.subarray(0, place.at));
  for (const [i, key] of keys.entries())
    write(key, i === 0 ? place.sharedBefore : sharedBytes(keys[i - 1]!, key));
  const next = findNextKey(page, keys[0]!, place);
  if (next !== undefined) {
    write(next, sharedBytes(keys.at(-1)!, next));
    writer.raw(page.subarray(rawEntryAt(page, place.at).end));
  }
  return writer.take();
}

/** The page without the key that was found. */
export function withoutKey(page: Buffer, { at }: Place): Buffer {
  const removed = rawEntryAt(page, at);
  const parts = [page.subarray(0, at)];
  if (removed.end < page.length) {
    const next = rawEntryAt(page, removed.end);
    const shared = Math.min(removed.shared, next.shared);
    // What the next key had in common with the removed one alone.
    const regained = removed.bytes.subarray(0, next.shared - shared);
    parts.push(rawEntry(shared, [regained, next.bytes], next.child), page.subarray(next.end));
  }
  return Buffer.concat(parts);
}

export function readPage(page: Buffer): PageEntry[] {
  const entries: PageEntry[] = [];
  let key = Buffer.alloc(0);
  for (let at = 0; at < page.length; ) {
    const { shared, bytes, child, end } = rawEntryAt(page, at);
    key = shared === 0 ? Buffer.from(bytes) : Buffer.concat([key.subarray(0, shared), bytes]);
    entries.push({ key, child });
    at = end;
  }
  return entries;
}

export function writePage(entries: readonly PageEntry[]): Buffer {
  const parts: Buffer[] = [];
  let before = Buffer.alloc(0);
  for (const { key, child } of entries) {
    const shared = sharedBytes(before, key);
    parts.push(rawEntry(shared, [key.subarray(shared)], child));
    before = key as Buffer<ArrayBuffer>;
  }
  return Buffer.concat(parts);
}

/** Length of the common beginning. */
export function sharedBytes(one: Buffer, other: Buffer): number {
  const most = Math.min(one.length, other.length);
  let shared = 0;
  while (shared < most && one[shared] === other[shared]) shared++;
  return shared;
}
