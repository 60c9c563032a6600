/**
 * Checks pages of an open store directly in the file, because LMDB trusts them.
 *
 * - A damaged page silently hides keys. So for a key that LMDB has not found every page on the way is verified, and so are the
 *   keys next to the position where the key would be, which is possible because a bucket's key hashes are derived from its keys.
 *   These keys must also be in the range that the parent pages give, because the page may belong to another table.
 * - LMDB writes a changed page to another location, and frees the old one by the number that is written on it. A damaged number may
 *   be that of a page in use, which would then be overwritten. A damaged size or offset makes LMDB write past its copy of the page, into
 *   the memory of the process. So pages are checked before a write.
 *
 * Pages written by the last reported commit are not overwritten by the next one.
 */

import { compareBytes } from '../../base/encoding/short-bytes.js';
import { QuoinError } from '../../base/errors.js';
import type { KeyMapping } from '../../base/key-mapping.js';
import { isStoredKeyIntact } from '../disk/record-codec.js';
import { dataFilePath, type MetaPage, readMetaPage } from './data-file.js';
import type { CommittedTrees } from './file-usage.js';
import { databaseTrees } from './page-check.js';
import {
  checkPage,
  isHeaderIntact,
  PageDamageError,
  type ReadableFile,
  readPage,
  type Tree,
  TreePage,
} from './pages.js';

/** Branch pages kept until the next commit: 16 MiB. */
const MAX_BRANCHES = 4096;

/** A branch directly above leaves. It leads to the keys from `from` to before `to`. */
interface LeafParent {
  readonly database: string;
  readonly page: TreePage;
  readonly from: Buffer | undefined;
  readonly to: Buffer | undefined;
  /** For each leaf, 1 once it has been checked. */
  readonly checked: Uint8Array;
  /** The leaf of the last write. */
  index: number;
}

type PartVisitor = (file: ReadableFile, position: number, sizeBytes: number) => void;

interface FileOpener {
  open(path: string, options: { readonly create: false }): ReadableFile;
}

export class PageSearch {
  readonly #disk: FileOpener;
  readonly #maxBranches: number;
  readonly #directory: string;
  #file: ReadableFile | undefined;
  /** The meta page of the last commit, or undefined if it has not been read since that commit. */
  #metaPage: MetaPage | undefined;
  #trees: ReadonlyMap<string, Tree> = new Map();
  readonly #branches = new Map<number, TreePage>();
  /** Writes come in the order of their keys, so the next one is usually below the same branch. */
  #parent: LeafParent | undefined;
  /** The last root that is a leaf and has been checked. */
  #checkedRoot: Tree | undefined;
  #leaf: Buffer | undefined;
  /** The number of leaves that were checked for writes since the last commit. */
  checkedLeafCount = 0;

  constructor(disk: FileOpener, directory: string, maxBranches = MAX_BRANCHES) {
    this.#maxBranches = maxBranches;
    this.#disk = disk;
    this.#directory = directory;
  }

  committed(): void {
    this.#metaPage = undefined;
    this.#branches.clear();
    this.#parent = undefined;
    this.#checkedRoot = undefined;
    this.checkedLeafCount = 0;
  }

  /**
   * Throws CHECKPOINT_DAMAGED if the key exists after all, or if damage makes that uncertain. `keyMapping` maps the database's keys
   * to their key hashes.
   */
  requireAbsent(database: string, storedKey: Buffer, keyMapping: KeyMapping): void {
    this.#reporting(() => this.#requireAbsent(database, storedKey, keyMapping));
  }

  /**
   * To be called before the key is written or removed. Throws CHECKPOINT_DAMAGED when a page that LMDB will replace
   * is damaged.
   */
  requireIntactPages(database: string, storedKey: Buffer, isRemoval: boolean): void {
    this.#reporting(() => this.#requireIntactPages(database, storedKey, isRemoval));
  }

  /**
   * Visits the parts of the file that hold the records from `storedKey` on, until these have more than `maxBytes`; with 0, only of that key's own record. A leaf is visited
   * before it is read. Returns the last key, or undefined at the end of the database. Damage ends the search too, and is left to
   * the readers of the records.
   */
  locateRecords(
    database: string,
    storedKey: Buffer,
    maxBytes: number,
    visit: PartVisitor,
  ): Buffer | undefined {
    try {
      const metaPage = this.#readNewestMetaPage();
      const tree = this.#trees.get(database);
      if (metaPage === undefined || tree === undefined) return undefined;
      const { file, pageBytes } = metaPage;
      let bytes = 0;
      for (const number of this.#listLeaves(metaPage, tree, tree.root, 1, storedKey)) {
        visit(file, number * pageBytes, pageBytes);
        const leaf = checkedPage(metaPage, tree, number, true);
        for (let index = leaf.findChildIndex(storedKey); index < leaf.nodeCount; index++) {
          if (bytes === 0 && compareBytes(leaf.key(index), storedKey) < 0) continue;
          if (maxBytes === 0 && !leaf.key(index).equals(storedKey)) return undefined;
          const position = leaf.locateOverflow(index, metaPage);
          if (position !== undefined) visit(file, position, leaf.dataBytes(index));
          bytes += leaf.dataBytes(index);
          if (bytes > maxBytes) return leaf.key(index);
        }
      }
    } catch (error) {
      if (!isPageDamage(error)) throw error;
    }
    return undefined;
  }

  /** Yields the numbers of the leaves below a page, beginning with the key's leaf. */
  *#listLeaves(
    metaPage: MetaPage,
    tree: Tree,
    number: number,
    level: number,
    key: Buffer,
  ): Generator<number> {
    if (number >= metaPage.pages) throw new PageDamageError(`${tree.name} refers to page ${number}`);
    if (level >= tree.depth) {
      yield number;
      return;
    }
    const page = this.#branch(metaPage, tree, number);
    for (let index = page.findChildIndex(key); index < page.nodeCount; index++)
      yield* this.#listLeaves(metaPage, tree, page.child(index), level + 1, key);
  }

  /**
   * Returns the bytes of a record, which the next call may overwrite. Only the header of its leaf is checked, so the caller must
   * verify the record. Returns null if the key is certainly absent, and undefined for a database without a tree or a record of more
   * than `maxBytes`. Throws on damage.
   */
  peek(
    database: string,
    storedKey: Buffer,
    keyMapping: KeyMapping,
    maxBytes: number,
  ): Buffer | null | undefined {
    const metaPage = this.#readNewestMetaPage();
    const tree = this.#trees.get(database);
    if (metaPage === undefined || tree === undefined) return undefined;
    let number = tree.root;
    for (let level = 1; level < tree.depth; level++) {
      const page = this.#branch(metaPage, tree, number);
      number = page.child(page.findChildIndex(storedKey));
    }
    const { file, pageBytes } = metaPage;
    this.#leaf ??= Buffer.allocUnsafeSlow(pageBytes);
    const leaf = new TreePage(file.readAt(number * pageBytes, pageBytes, this.#leaf));
    if (!isHeaderIntact(metaPage, number, leaf.bytes, true))
      throw new PageDamageError(`page ${number} of ${database} is damaged`);
    const index = leaf.findChildIndex(storedKey);
    if (leaf.hasKeyAt(index, storedKey))
      return leaf.dataBytes(index) > maxBytes ? undefined : leaf.data(index, metaPage);
    this.#requireAbsent(database, storedKey, keyMapping, leaf);
    return null;
  }

  readTrees(): CommittedTrees {
    this.#reporting(() => {
      if (this.#readNewestMetaPage() === undefined) throw new PageDamageError('it is empty');
    });
    return { metaPage: this.#metaPage!, trees: this.#trees };
  }

  #reporting(check: () => void): void {
    try {
      check();
    } catch (error) {
      if (!isPageDamage(error)) throw error;
      throw new QuoinError(
        'CHECKPOINT_DAMAGED',
        `${dataFilePath(this.#directory)} is damaged: ${error.message}`,
      );
    }
  }

  #requireIntactPages(database: string, storedKey: Buffer, isRemoval: boolean): void {
    const metaPage = this.#readNewestMetaPage();
    const tree = this.#trees.get(database);
    if (metaPage === undefined || tree === undefined) return;
    if (tree.depth <= 1) {
      if (this.#checkedRoot !== tree) this.#checkLeaf(metaPage, tree, tree.root);
      this.#checkedRoot = tree;
      return;
    }
    if (this.#parent === undefined || !leadsTo(this.#parent, database, storedKey))
      this.#parent = this.#findParent(metaPage, tree, database, storedKey);
    const parent = this.#parent;
    if (!parent.page.covers(parent.index, storedKey)) parent.index = parent.page.findChildIndex(storedKey);
    const { page, checked, index } = parent;
    // After a removal the leaf may be merged with an adjacent one.
    const reach = isRemoval ? 1 : 0;
    const last = Math.min(index + reach, page.nodeCount - 1);
    for (let leaf = Math.max(0, index - reach); leaf <= last; leaf++) {
      if (checked[leaf] === 0) this.#checkLeaf(metaPage, tree, page.child(leaf));
      checked[leaf] = 1;
    }
  }

  #findParent(metaPage: MetaPage, tree: Tree, database: string, storedKey: Buffer): LeafParent {
    let page = this.#branch(metaPage, tree, tree.root);
    let from: Buffer | undefined;
    let to: Buffer | undefined;
    for (let level = 2; level < tree.depth; level++) {
      const index = page.findChildIndex(storedKey);
      if (index > 0) from = page.key(index);
      if (index + 1 < page.nodeCount) to = page.key(index + 1);
      page = this.#branch(metaPage, tree, page.child(index));
    }
    return { database, page, from, to, checked: new Uint8Array(page.nodeCount), index: 0 };
  }

  #branch(metaPage: MetaPage, tree: Tree, number: number): TreePage {
    let page = this.#branches.get(number);
    if (page === undefined) {
      if (this.#branches.size >= this.#maxBranches) this.#branches.clear();
      page = checkedPage(metaPage, tree, number, false);
      this.#branches.set(number, page);
    }
    return page;
  }

  #checkLeaf(metaPage: MetaPage, tree: Tree, number: number): void {
    const { file, pageBytes } = metaPage;
    this.checkedLeafCount++;
    this.#leaf ??= Buffer.allocUnsafeSlow(pageBytes);
    checkPage(metaPage, tree, number, file.readAt(number * pageBytes, pageBytes, this.#leaf), true);
  }

  /** `leaf` is the key's leaf, if it has just been read. */
  #requireAbsent(database: string, storedKey: Buffer, keyMapping: KeyMapping, leaf?: TreePage): void {
    const metaPage = this.#readNewestMetaPage();
    const tree = this.#trees.get(database);
    if (metaPage === undefined || tree === undefined) return;
    let number = tree.root;
    let from: Buffer | undefined;
    let to: Buffer | undefined;
    for (let level = 1; ; level++) {
      const isLeaf = level === tree.depth;
      if (number < 2 || number >= metaPage.pages)
        throw new PageDamageError(`${database} refers to page ${number}`);
      // Cached branches are safe to use: if one is damaged after it was cached, only LMDB is misled, and this search finds the
      // hidden key.
      const page = isLeaf
        ? checkedPage(metaPage, tree, number, true, leaf?.bytes)
        : this.#branch(metaPage, tree, number);
      const index = page.findChildIndex(storedKey);
      // The first key of a branch counts as the lowest, and is empty.
      for (let beside = isLeaf ? index : Math.max(1, index); beside <= index + 1; beside++)
        if (beside < page.nodeCount && !isStoredKeyIntact(page.key(beside), keyMapping))
          throw new PageDamageError(`a key on page ${number} of ${database} has changed`);
      const first = isLeaf ? 0 : 1;
      if (
        (from !== undefined && first < page.nodeCount && page.key(first).compare(from) < 0) ||
        (to !== undefined && page.key(page.nodeCount - 1).compare(to) >= 0)
      )
        throw new PageDamageError(`page ${number} of ${database} has the keys of another page`);
      if (isLeaf) {
        if (page.key(index).equals(storedKey))
          throw new PageDamageError(`${database} hides a key on page ${number}`);
        return;
      }
      if (index > 0) from = page.key(index);
      if (index + 1 < page.nodeCount) to = page.key(index + 1);
      number = page.child(index);
    }
  }

  #readNewestMetaPage(): MetaPage | undefined {
    if (this.#metaPage === undefined) {
      this.#file ??= this.#disk.open(dataFilePath(this.#directory), { create: false });
      const metaPage = readMetaPage(this.#file);
      this.#trees = metaPage === undefined ? new Map() : databaseTrees(metaPage, metaPage.trees);
      this.#metaPage = metaPage;
    }
    return this.#metaPage;
  }

  /** A later search opens the file again. */
  close(): void {
    this.committed();
    this.#file?.close();
    this.#file = undefined;
  }
}

function isPageDamage(error: unknown): error is Error {
  return error instanceof PageDamageError || error instanceof RangeError;
}

function leadsTo(parent: LeafParent, database: string, storedKey: Buffer): boolean {
  return (
    parent.database === database &&
    (parent.from === undefined || compareBytes(storedKey, parent.from) >= 0) &&
    (parent.to === undefined || compareBytes(storedKey, parent.to) < 0)
  );
}

function checkedPage(
  metaPage: MetaPage,
  tree: Tree,
  number: number,
  isLeaf: boolean,
  bytes = readPage(metaPage, number),
): TreePage {
  checkPage(metaPage, tree, number, bytes, isLeaf);
  return new TreePage(bytes);
}
