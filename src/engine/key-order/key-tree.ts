/**
 * A B+ tree of keys in the order of their bytes. Its pages are records of an engine, so they are as durable as the engine's other
 * records, and change with its checkpoints. Between two checkpoints they are changed in a cache (`page-cache.ts`).
 *
 * An inner page has an entry for each of its children: the first key that may be there. The first entry has the empty key, because
 * its child has all that comes before the second one. Pages that are not needed any more are removed, but the root stays where it
 * is.
 *
 * After the first rank query, the number of keys below each page is kept in memory, so that the nth key is found as fast as any
 * other.
 */
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import type { ScratchBuffer } from '../../base/encoding/scratch-buffer.js';
import { compareBytes, countSharedBytes } from '../../base/encoding/short-bytes.js';
import { QuoinError } from '../../base/errors.js';
import type { KeyRange } from '../../base/key-range.js';
import type { Engine, OrderVisitor } from '../types.js';
import type { KeyBatch } from './key-batch.js';
import { KeyTreePage, type PagePosition } from './key-page.js';
import { LostPageError, type PageCache, TreePages } from './page-cache.js';

/** A larger page is split, unless it has few entries. */
const MAX_PAGE_BYTES = 1024;
const MIN_SPLIT_ENTRIES = 4;
/** A smaller page is merged with the next one if the result fills at most half a page. */
const MIN_PAGE_BYTES = MAX_PAGE_BYTES / 8;
/** The record that stores the number of the next new page. It is absent while the tree is incomplete. */
const METADATA_PAGE = 0;
const ROOT = 1;
const NOTHING = Buffer.alloc(0);

/** A page on the path to a key, and the key's position in it. */
interface Step {
  readonly page: KeyTreePage;
  readonly location: PagePosition;
}

export class KeyTree {
  readonly #cache: PageCache;
  readonly #pages: TreePages;
  #nextNumber = ROOT + 1;
  #isComplete = false;
  /** Number of keys in or below each page. Undefined until the first rank query. */
  #counts: Map<number, number> | undefined;
  /** The pages that have been counted so far, and have not changed since. Undefined unless `advanceCounts` has begun. */
  #partialCounts: Map<number, number> | undefined;

  constructor(pages: Engine, cache: PageCache) {
    this.#cache = cache;
    this.#pages = new TreePages(pages, cache);
    const metadata = this.#pages.readRecord(METADATA_PAGE);
    if (metadata === undefined) return;
    this.#nextNumber = new ByteReader(metadata).varint();
    this.#isComplete = true;
  }

  /** Whether the tree has been built completely. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** Begins an empty tree. */
  begin(): void {
    this.#pages.clear();
    this.#isComplete = false;
    this.#nextNumber = ROOT + 1;
    this.#counts = undefined;
    this.#partialCounts = undefined;
    this.#pages.save(new KeyTreePage(ROOT));
  }

  complete(): void {
    this.#isComplete = true;
    this.#writeMetadata();
  }

  has(key: Buffer): boolean {
    for (let number = ROOT; ;) {
      const { child, isFound } = this.#pages.read(number).find(key);
      if (child === 0) return isFound;
      number = child;
    }
  }

  /** Preloads the pages from this one down to the key's leaf. */
  preload(key: Buffer, onLoaded: () => void, isUrgent: boolean, number = ROOT): boolean {
    const descend = (): boolean => {
      try {
        const { child } = this.#pages.read(number).find(key);
        return child !== 0 && this.preload(key, onLoaded, isUrgent, child);
      } catch (error) {
        // The page may have been removed meanwhile, and damage is left to the command that needs it.
        if (error instanceof LostPageError || error instanceof QuoinError) return false;
        throw error;
      }
    };
    const resume = (): void => {
      if (!descend()) onLoaded();
    };
    return this.#pages.preload(number, resume, isUrgent) || descend();
  }

  /** Adds a key. Returns false if it already exists. */
  add(key: Buffer): boolean {
    this.#cache.trim();
    const path = this.#pathTo(key);
    if (path[path.length - 1]!.location.isFound) return false;
    this.#recount(path, 1);
    this.#insert(path, key, 0);
    return true;
  }

  /** Adds the keys that do not exist yet. Sorted keys visit each page once, also in a tree that is larger than the cache. */
  addAll(keys: KeyBatch): void {
    keys.sort();
    const lastRank = keys.count - 1;
    for (let rank = 0; rank <= lastRank;) {
      const pagesBefore = this.#nextNumber;
      this.add(keys.keyAt(rank++));
      if (this.#nextNumber > pagesBefore && rank < lastRank) rank = this.#fillLeaf(keys, rank);
    }
  }

  /**
   * If all keys from `rank` on belong into one leaf, as those of a new collection do, adds as many as fit without descending the
   * tree for each. Returns the rank of the first key that is left.
   */
  #fillLeaf(keys: KeyBatch, rank: number): number {
    const lastLeaf = this.#pathTo(keys.keyAt(keys.count - 1)).at(-1)!.page;
    const path = this.#pathTo(keys.keyAt(rank));
    const { page } = path.at(-1)!;
    if (page.number !== lastLeaf.number) return rank;
    const countBefore = page.count;
    for (; rank < keys.count; rank++) {
      const key = keys.keyAt(rank);
      if (page.sizeBytes + key.length > MAX_PAGE_BYTES) break;
      const location = page.find(key);
      if (!location.isFound) page.insert(location, key, 0);
    }
    this.#recount(path, page.count - countBefore);
    this.#pages.save(page);
    return rank;
  }

  /** Removes a key. Does nothing if it does not exist. */
  remove(key: Buffer): void {
    this.#cache.trim();
    const path = this.#pathTo(key);
    const { page, location } = path[path.length - 1]!;
    if (!location.isFound) return;
    this.#recount(path, -1);
    path.pop();
    page.remove(location, key);
    this.#shrink(path, page);
  }

  #recount(path: readonly Step[], change: number): void {
    const counts = this.#counts;
    if (counts === undefined) {
      if (this.#partialCounts !== undefined)
        for (const { page } of path) this.#partialCounts.delete(page.number);
      return;
    }
    for (const { page, location } of path) {
      counts.set(page.number, counts.get(page.number)! + change);
      if (page.childCounts !== undefined) page.childCounts[toChildIndex(location)]! += change;
    }
  }

  /** Returns the number of keys below each child of an inner page. The keys must have been counted. */
  #countChildren(page: KeyTreePage): readonly number[] {
    page.childCounts ??= page.children.map((child) => this.#counts!.get(child)!);
    return page.childCounts;
  }

  /** Saves a page that has gained or lost entries, and updates its key count. Its children must already be counted. */
  #saveCounted(page: KeyTreePage): void {
    this.#pages.save(page);
    this.#counts?.set(page.number, page.isLeaf ? page.count : sum(this.#countChildren(page), page.count));
  }

  /** Counts the keys below more pages, of which it reads about `maxPages`. Returns whether rank queries are fast from now on. */
  advanceCounts(maxPages: number): boolean {
    if (this.#counts !== undefined || maxPages === 0) return this.#counts !== undefined;
    // A page is entered only once it is counted, so a count that is interrupted leaves nothing wrong behind.
    this.#partialCounts ??= new Map();
    const counts = this.#partialCounts;
    let pagesLeft = maxPages;
    const countBelow = (number: number): number | undefined => {
      const known = counts.get(number);
      if (known !== undefined || pagesLeft-- <= 0) return known;
      const page = this.#pages.read(number, false);
      let count = page.isLeaf ? page.count : 0;
      for (const child of page.isLeaf ? [] : page.children) {
        const below = countBelow(child);
        if (below === undefined) return undefined;
        count += below;
      }
      counts.set(number, count);
      return count;
    };
    if (countBelow(ROOT) === undefined) return false;
    this.#counts = counts;
    this.#partialCounts = undefined;
    return true;
  }

  /** Number of keys. */
  get keyCount(): number {
    if (this.#counts === undefined) this.advanceCounts(Number.POSITIVE_INFINITY);
    return this.#counts!.get(ROOT)!;
  }

  /** Returns the number of keys before `key`, which need not exist. */
  findRank(key: Buffer): number {
    let rank = 0;
    if (this.keyCount === 0) return rank;
    for (let number = ROOT; ;) {
      const page = this.#pages.read(number);
      const location = page.find(key);
      if (location.child === 0) return rank + location.index;
      rank += sum(this.#countChildren(page), toChildIndex(location));
      number = location.child;
    }
  }

  /** Returns the key with this zero-based rank. */
  keyAt(rank: number): Buffer | undefined {
    if (rank < 0 || rank >= this.keyCount) return undefined;
    let left = rank;
    let page = this.#pages.read(ROOT);
    while (!page.isLeaf) {
      const counts = this.#countChildren(page);
      let index = 0;
      while (left >= counts[index]!) left -= counts[index++]!;
      page = this.#pages.read(page.children[index]!);
    }
    return page.keyAt(left);
  }

  /** Removes all keys in a range, and the pages that become empty. */
  removeRange(range: KeyRange): void {
    this.#cache.trim();
    const root = this.#pages.read(ROOT);
    this.#partialCounts = undefined;
    this.#cut(root, range);
    this.#saveCounted(root);
  }

  /** Removes a range from a page and all below it. The caller saves or removes the page. */
  #cut(page: KeyTreePage, range: KeyRange): void {
    const { from, to } = range;
    const { isLeaf } = page;
    const end = to === undefined ? page.count : page.find(to).index;
    const first = isLeaf ? page.find(from).index : toChildIndex(page.find(from));
    if (isLeaf) {
      if (first < end) page.removeAll(first, end);
      return;
    }
    for (let index = end - 1; index >= first; index--) {
      const child = this.#pages.read(page.children[index]!);
      this.#cut(child, range);
      if (child.count > 0) this.#saveCounted(child);
      else this.#removeChild(page, index);
    }
    page.childCounts = undefined;
  }

  /** Visits the keys of a range. `isReverse`: the last one first. */
  walk({ from, to }: KeyRange, isReverse: boolean, visitor: OrderVisitor, scratch?: ScratchBuffer): void {
    if (isReverse) this.#walkBackward(ROOT, to, (key) => compareBytes(key, from) >= 0 && visitor(key));
    else this.#walkForward(ROOT, from, to, visitor, scratch);
  }

  /** Returns false when the walk is over. */
  #walkForward(
    number: number,
    from: Buffer,
    to: Buffer | undefined,
    visitor: OrderVisitor,
    scratch?: ScratchBuffer,
  ): boolean {
    // A caller with a scratch buffer has a cache of its own.
    const page = this.#pages.read(number, scratch === undefined);
    if (page.isLeaf) return page.walkForward(from, to, visitor, scratch);
    const { children } = page;
    const first = toChildIndex(page.find(from));
    for (let index = first; index < children.length; index++)
      if (!this.#walkForward(children[index]!, index === first ? from : NOTHING, to, visitor, scratch))
        return false;
    return true;
  }

  /** Returns false when the visitor has stopped the walk. */
  #walkBackward(number: number, to: Buffer | undefined, visitor: OrderVisitor): boolean {
    const page = this.#pages.read(number);
    if (page.isLeaf) return page.walkBackward(to, visitor);
    const { children } = page;
    const last = (to === undefined ? page.count : page.find(to).index) - 1;
    for (let index = last; index >= 0; index--)
      if (!this.#walkBackward(children[index]!, index === last ? to : undefined, visitor)) return false;
    return true;
  }

  #pathTo(key: Buffer): Step[] {
    const path: Step[] = [];
    for (let number = ROOT; ;) {
      const page = this.#pages.read(number);
      const location = page.find(key);
      path.push({ page, location });
      // Leaves have no children.
      if (location.child === 0) return path;
      number = location.child;
    }
  }

  /** Adds an entry to the last page of a path. */
  #insert(path: Step[], key: Buffer, child: number): void {
    const { page, location } = path.pop()!;
    const isLast = location.index === page.count;
    page.insert(location, key, child);
    if (page.sizeBytes <= MAX_PAGE_BYTES || page.count < MIN_SPLIT_ENTRIES) this.#pages.save(page);
    // An append splits off only the last entry, so that keys inserted in ascending order leave full pages.
    else this.#split(path, page, isLast ? page.count - 1 : page.count >>> 1);
  }

  /** Moves the entries from `middle` on to a new page. `path` leads to the parent. */
  #split(path: Step[], page: KeyTreePage, middle: number): void {
    const right = this.#createPage();
    let separator = page.keyAt(middle);
    page.moveTo(right, middle);
    if (page.isLeaf)
      separator = separator.subarray(0, countSharedBytes(page.keyAt(middle - 1), separator) + 1);
    else right.replaceFirstKey(NOTHING);
    this.#saveCounted(right);
    const parent = path.pop()?.page;
    if (parent !== undefined) {
      this.#saveCounted(page);
      path.push({ page: parent, location: parent.find(separator) });
      this.#insert(path, separator, right.number);
      return;
    }
    const before = this.#createPage();
    page.moveTo(before, 0);
    this.#saveCounted(before);
    page.add(NOTHING, before.number);
    page.add(separator, right.number);
    this.#pages.save(page);
  }

  /** Saves a page that has become smaller, or removes it. `path` leads to its parent. */
  #shrink(path: Step[], page: KeyTreePage): void {
    const step = path.pop();
    if (step === undefined || page.sizeBytes >= MIN_PAGE_BYTES) {
      this.#pages.save(page);
      return;
    }
    const parent = step.page;
    const index = toChildIndex(step.location);
    if (page.count === 0) this.#removeChild(parent, index);
    else {
      const next = index + 1 < parent.count ? this.#pages.read(parent.children[index + 1]!) : undefined;
      if (next === undefined || page.sizeBytes + next.sizeBytes > MAX_PAGE_BYTES / 2) {
        this.#pages.save(page);
        return;
      }
      if (!next.isLeaf) next.replaceFirstKey(parent.keyAt(index + 1));
      next.moveTo(page, 0);
      this.#saveCounted(page);
      this.#removeChild(parent, index + 1);
    }
    this.#shrink(path, parent);
  }

  /** Removes an empty page. The caller saves or removes the parent. */
  #removeChild(parent: KeyTreePage, index: number): void {
    const number = parent.children[index]!;
    (this.#counts ?? this.#partialCounts)?.delete(number);
    this.#pages.remove(number);
    parent.removeAll(index, index + 1);
    if (index === 0 && parent.count > 0) parent.replaceFirstKey(NOTHING);
  }

  #createPage(): KeyTreePage {
    const page = new KeyTreePage(this.#nextNumber++);
    if (this.#isComplete) this.#writeMetadata();
    return page;
  }

  #writeMetadata(): void {
    const writer = new ByteWriter(8);
    writer.varint(this.#nextNumber);
    this.#pages.writeRecord(METADATA_PAGE, writer.view());
  }
}

/** Returns the index of the entry of an inner page whose child may have the key. */
function toChildIndex({ isFound, index }: PagePosition): number {
  return isFound ? index : index - 1;
}

/** Returns the sum of the numbers before `end`. */
function sum(numbers: readonly number[], end: number): number {
  let total = 0;
  for (let i = 0; i < end; i++) total += numbers[i]!;
  return total;
}
