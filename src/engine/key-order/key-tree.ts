/**
 * A B+ tree of keys in the order of their bytes. Its pages are records of an engine, so they are as durable as all that the engine has, and
 * change with its checkpoints.
 *
 * An inner page has an entry for each of its children: the first key that may be there. The first entry has the empty key, because its child
 * has all that comes before the second one. Pages that are not needed any more are removed, but the root stays where it is.
 *
 * From the first question about a rank on, the number of keys below each page is kept in memory, so that the nth key is found as fast as any
 * other.
 */
import { ByteReader, ByteWriter } from '../../base/bytes.js';
import { invariant } from '../../base/errors.js';
import { isInRange, type KeyRange } from '../../base/key-range.js';
import { hash32 } from '../../base/slots.js';
import type { Engine, OrderVisitor } from '../types.js';
import {
  childrenBefore,
  findNextKey,
  findPlace,
  type PageEntry,
  PageKeys,
  type Place,
  readPage,
  sharedBytes,
  withKey,
  withKeys,
  withoutKey,
  writePage,
} from './key-page.js';

/** A larger page is split, unless it has few entries. */
const MAX_PAGE_BYTES = 1024;
const MIN_SPLIT_ENTRIES = 4;
/** A smaller page is joined with the next one when that leaves half of a page free. */
const MIN_PAGE_BYTES = MAX_PAGE_BYTES / 8;
/** The number of the next new page. Absent while the tree is incomplete. */
const HEAD = 0;
const ROOT = 1;
/** What an entry of a leaf usually takes besides the bytes of its key. */
const ENTRY_BYTES = 3;
const NOTHING = Buffer.alloc(0);

/** A page of the tree cannot be read. */
export class LostPage extends Error {
  override readonly name = 'LostPage';
}

/** A page on the way to a key, and the key's place in it. */
interface Step {
  readonly number: number;
  readonly page: Buffer;
  readonly place: Place;
}

export class KeyTree {
  readonly #pages: Engine;
  #nextNumber = ROOT + 1;
  #isComplete = false;
  /** Number of keys in each page, or below it. Undefined: no rank was asked for. */
  #counts: Map<number, number> | undefined;

  constructor(pages: Engine) {
    this.#pages = pages;
    const head = this.#find(HEAD);
    if (head === undefined) return;
    this.#nextNumber = new ByteReader(head).varint();
    this.#isComplete = true;
  }

  /** False: the tree was not built to its end. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** Begins an empty tree. */
  begin(): void {
    this.#pages.clear();
    this.#isComplete = false;
    this.#nextNumber = ROOT + 1;
    this.#counts = undefined;
    this.#write(ROOT, NOTHING);
  }

  complete(): void {
    this.#isComplete = true;
    this.#writeHead();
  }

  /** Harmless when the key is there already. */
  add(key: Buffer): void {
    const path = this.#pathTo(key);
    if (path.at(-1)!.place.isFound) return;
    this.#recount(path, 1);
    this.#insert(path, key, 0);
  }

  /** Adds sorted keys, which are latin-1 strings. Keys that become neighbours in a leaf share one descent and one write. */
  addSorted(keys: readonly string[]): void {
    for (let next = 0; next < keys.length; ) {
      const key = Buffer.from(keys[next]!, 'latin1');
      const path = this.#pathTo(key);
      const { number, page, place } = path.at(-1)!;
      if (place.isFound) {
        next++;
        continue;
      }
      const run = takeRun(keys, next, key, path);
      this.#recount(path, run.length);
      if (run.length === 1) this.#insert(path, key, 0);
      else this.#write(number, withKeys(page, run, place));
      next += run.length;
    }
  }

  /** Harmless when there is no such key. */
  remove(key: Buffer): void {
    const path = this.#pathTo(key);
    const { number, page, place } = path.at(-1)!;
    if (!place.isFound) return;
    this.#recount(path, -1);
    path.pop();
    this.#shrink(path, number, withoutKey(page, place));
  }

  #recount(path: readonly Step[], change: number): void {
    if (this.#counts !== undefined)
      for (const { number } of path) this.#counts.set(number, this.#countOf(number) + change);
  }

  #countOf(number: number): number {
    return this.#counts?.get(number) ?? 0;
  }

  /** Notes how many keys a page has, after its children. */
  #count(number: number, entries: readonly PageEntry[]): void {
    let count = 0;
    for (const { child } of entries) count += child === 0 ? 1 : this.#countOf(child);
    this.#counts?.set(number, count);
  }

  /** Counts the keys below a page for the first time. */
  #countAll(number: number): void {
    const entries = readPage(this.#read(number));
    for (const { child } of entries) if (child !== 0) this.#countAll(child);
    this.#count(number, entries);
  }

  /** Number of keys. */
  get keyCount(): number {
    if (this.#counts === undefined) {
      this.#counts = new Map();
      this.#countAll(ROOT);
    }
    return this.#countOf(ROOT);
  }

  /** Number of keys before this one, which need not be there. */
  rankOf(key: Buffer): number {
    let rank = 0;
    if (this.keyCount === 0) return rank;
    for (const { page, place } of this.#pathTo(key)) {
      if (place.child === 0) return rank + childrenBefore(page, place.at).length;
      for (const child of childrenBefore(page)) {
        if (child === place.child) break;
        rank += this.#countOf(child);
      }
    }
    return rank;
  }

  /** The key that has this number of others before it. */
  keyAt(rank: number): Buffer | undefined {
    return rank < this.keyCount ? this.#keyAt(ROOT, rank) : undefined;
  }

  #keyAt(number: number, rank: number): Buffer | undefined {
    const page = this.#read(number);
    let left = rank;
    for (const child of childrenBefore(page)) {
      if (child === 0) return new PageKeys(page).keyAt(left);
      const count = this.#countOf(child);
      if (left < count) return this.#keyAt(child, left);
      left -= count;
    }
    return undefined;
  }

  /** Removes all keys of a range. Pages that have no others go as a whole. */
  removeRange(range: KeyRange): void {
    if (this.#cut(ROOT, { from: NOTHING, to: undefined }, range).length === 0) {
      this.#write(ROOT, NOTHING);
      this.#count(ROOT, []);
    }
  }

  /** Removes a range from a page and all below it. `present`: where its keys are. Returns the entries that are left, and writes them. */
  #cut(number: number, present: KeyRange, range: KeyRange): readonly PageEntry[] {
    const entries = readPage(this.#read(number));
    const left: PageEntry[] = [];
    for (const [at, entry] of entries.entries()) {
      if (entry.child === 0) {
        if (!isInRange(range, entry.key)) left.push(entry);
        continue;
      }
      const below = { from: at === 0 ? present.from : entry.key, to: entries[at + 1]?.key ?? present.to };
      if (!overlap(below, range) || this.#cut(entry.child, below, range).length > 0) left.push(entry);
      else this.#remove(entry.child);
    }
    const [first] = left;
    if (first === undefined) return left;
    if (first.child !== 0) left[0] = { ...first, key: NOTHING };
    this.#write(number, writePage(left));
    this.#count(number, left);
    return left;
  }

  /** Visits the keys of a range. `isReverse`: the last one first. */
  walk(range: KeyRange, isReverse: boolean, visitor: OrderVisitor): void {
    this.#walk(ROOT, range, isReverse, visitor);
  }

  #walk(number: number, range: KeyRange, isReverse: boolean, visitor: OrderVisitor): boolean {
    const { from, to } = range;
    const page = this.#read(number);
    const firstChild = findPlace(page, from).child;
    if (firstChild === 0) return walkLeaf(new PageKeys(page), range, isReverse, visitor);
    const all = childrenBefore(page);
    const end = to === undefined ? all.length : all.indexOf(findPlace(page, to).child) + 1;
    const children = all.slice(all.indexOf(firstChild), end);
    if (isReverse) children.reverse();
    return children.every((child) => this.#walk(child, range, isReverse, visitor));
  }

  #pathTo(key: Buffer): Step[] {
    const path: Step[] = [];
    for (let number = ROOT; ; ) {
      const page = this.#read(number);
      const place = findPlace(page, key);
      path.push({ number, page, place });
      // Leaves have no children.
      if (place.child === 0) return path;
      number = place.child;
    }
  }

  /** Adds an entry to the last page of a path. */
  #insert(path: Step[], key: Buffer, child: number): void {
    const { number, page, place } = path.pop()!;
    const changed = withKey(page, key, child, place);
    const entries = changed.length > MAX_PAGE_BYTES ? readPage(changed) : [];
    if (entries.length < MIN_SPLIT_ENTRIES) {
      this.#write(number, changed);
      return;
    }
    // Keys that come in their order leave full pages behind.
    const middle = place.at === page.length ? entries.length - 1 : entries.length >>> 1;
    const before = entries.slice(0, middle);
    const [first, ...others] = entries.slice(middle) as [PageEntry, ...PageEntry[]];
    const isLeaf = child === 0;
    const border = isLeaf ? first.key.subarray(0, sharedBytes(before.at(-1)!.key, first.key) + 1) : first.key;
    const behind = this.#writeNew([isLeaf ? first : { key: NOTHING, child: first.child }, ...others]);
    const parent = path.pop();
    if (parent === undefined) {
      const children = [
        { key: NOTHING, child: this.#writeNew(before) },
        { key: border, child: behind },
      ];
      this.#write(ROOT, writePage(children));
      return;
    }
    this.#write(number, writePage(before));
    this.#count(number, before);
    path.push({ ...parent, place: findPlace(parent.page, border) });
    this.#insert(path, border, behind);
  }

  /** Writes a page that has become smaller, or removes it. `path`: to its parent. */
  #shrink(path: Step[], number: number, page: Buffer): void {
    const parent = path.pop();
    if (parent === undefined || page.length >= MIN_PAGE_BYTES) {
      this.#write(number, page);
      return;
    }
    const children = readPage(parent.page);
    const index = children.findIndex(({ child }) => child === number);
    invariant(index >= 0, 'a page of a key tree is not among the children of its parent');
    if (page.length === 0) {
      this.#remove(number);
      children.splice(index, 1);
      if (children[0] !== undefined) children[0] = { ...children[0], key: NOTHING };
    } else {
      const next = children[index + 1];
      const joined = next === undefined ? undefined : this.#joined(page, next);
      this.#write(number, joined ?? page);
      if (next === undefined || joined === undefined) return;
      this.#counts?.set(number, this.#countOf(number) + this.#countOf(next.child));
      this.#remove(next.child);
      children.splice(index + 1, 1);
    }
    this.#shrink(path, parent.number, writePage(children));
  }

  /** A page together with the next one; undefined: they have too much. */
  #joined(page: Buffer, next: PageEntry): Buffer | undefined {
    const nextPage = this.#read(next.child);
    if (page.length + nextPage.length > MAX_PAGE_BYTES / 2) return undefined;
    const [first, ...others] = readPage(nextPage) as [PageEntry, ...PageEntry[]];
    const key = first.child === 0 ? first.key : next.key;
    return writePage([...readPage(page), { key, child: first.child }, ...others]);
  }

  #find(number: number): Buffer | undefined {
    const key = pageKey(number);
    return this.#pages.get(hash32(key) * 4, key)?.value;
  }

  #read(number: number): Buffer {
    const page = this.#find(number);
    if (page === undefined) throw new LostPage(`page ${number} of a key tree is lost`);
    return page;
  }

  #write(number: number, page: Buffer): void {
    const key = pageKey(number);
    this.#pages.put(hash32(key) * 4, key, page, 1, 0);
  }

  #writeNew(entries: readonly PageEntry[]): number {
    const number = this.#nextNumber++;
    this.#write(number, writePage(entries));
    this.#count(number, entries);
    if (this.#isComplete) this.#writeHead();
    return number;
  }

  #writeHead(): void {
    const writer = new ByteWriter(8);
    writer.varint(this.#nextNumber);
    this.#write(HEAD, writer.take());
  }

  #remove(number: number): void {
    this.#counts?.delete(number);
    const key = pageKey(number);
    this.#pages.remove(hash32(key) * 4, key);
  }
}

/** Returns `first`, which is `keys[start]`, and the following keys that fit into the same gap of its leaf. `path` leads to that gap. */
function takeRun(keys: readonly string[], start: number, first: Buffer, path: readonly Step[]): Buffer[] {
  const leaf = path.at(-1)!;
  let end: string | undefined;
  for (let depth = path.length - 1; depth >= 0 && end === undefined; depth--)
    end = findNextKey(path[depth]!.page, first, path[depth]!.place)?.toString('latin1');
  const run = [first];
  let sizeBytes = leaf.page.length + ENTRY_BYTES + first.length - leaf.place.sharedBefore;
  for (let i = start + 1; i < keys.length; i++) {
    const text = keys[i]!;
    if (text === keys[i - 1] || (end !== undefined && text >= end)) break;
    const key = Buffer.from(text, 'latin1');
    sizeBytes += ENTRY_BYTES + key.length - sharedBytes(run.at(-1)!, key);
    if (sizeBytes > MAX_PAGE_BYTES) break;
    run.push(key);
  }
  return run;
}

/** False: the visitor has stopped the walk. */
function walkLeaf(
  keys: PageKeys,
  { from, to }: KeyRange,
  isReverse: boolean,
  visitor: OrderVisitor,
): boolean {
  const first = keys.rankOf(from);
  const end = to === undefined ? keys.count : keys.rankOf(to);
  for (let passed = 0; passed < end - first; passed++)
    if (!visitor(keys.keyAt(isReverse ? end - 1 - passed : first + passed))) return false;
  return true;
}

function overlap(one: KeyRange, other: KeyRange): boolean {
  const isBefore = one.to !== undefined && one.to.compare(other.from) <= 0;
  const isAfter = other.to !== undefined && one.from.compare(other.to) >= 0;
  return !isBefore && !isAfter;
}

function pageKey(number: number): Buffer {
  const key = Buffer.allocUnsafe(6);
  key.writeUIntBE(number, 0, 6);
  return key;
}
