/**
 * Walks the trees of LMDB's data file before LMDB does. LMDB trusts its pages: a damaged one makes it end the process, by an
 * assertion or by reading beyond its map, instead of giving an error.
 *
 * Every page that refers to others is checked: all pages of the free list and of the list of tables, and the branch pages of each
 * table, about one page in a hundred. Leaves of tables are checked too while the file is small; for larger files `page-guard.ts`
 * does that.
 */
import { QuoinError } from '../../base/errors.js';
import {
  checkPage,
  type DataFile,
  LIST_OF_TABLES,
  PageDamageError,
  readPage,
  TREE_BYTES,
  type Tree,
  TreePage,
  treeAt,
} from './pages.js';

/** The depth limit of LMDB's cursors. */
const MAX_DEPTH = 32;
/** Files with up to this many pages are checked completely, which takes some hundredths of a second. */
const SMALL_FILE_PAGES = 8192;

class Walk {
  readonly #from: DataFile;
  #visited = 0;

  constructor(from: DataFile) {
    this.#from = from;
  }

  /** Visits the pages of a tree; leaves are read only when `onLeaf` is given. */
  visit(tree: Tree, onLeaf: ((page: TreePage) => void) | undefined): void {
    if (tree.depth < 1 || tree.depth > MAX_DEPTH)
      throw new PageDamageError(`${tree.name} has a depth of ${tree.depth}`);
    let entries = 0;
    const countLeaf = (page: TreePage): void => {
      entries += page.nodeCount;
      onLeaf?.(page);
    };
    this.#visit(tree, tree.root, 1, onLeaf === undefined ? undefined : countLeaf);
    if (onLeaf !== undefined && entries !== tree.entries)
      throw new PageDamageError(`${tree.name} has ${entries} entries instead of ${tree.entries}`);
  }

  #visit(tree: Tree, number: number, level: number, onLeaf: ((page: TreePage) => void) | undefined): void {
    const isLeaf = level === tree.depth;
    const { pages } = this.#from;
    // The first two pages are never part of a tree, and no page occurs twice.
    if (number < 2 || number >= pages || ++this.#visited > pages)
      throw new PageDamageError(`${tree.name} refers to page ${number}, which is impossible`);
    if (isLeaf && onLeaf === undefined) return;
    const bytes = readPage(this.#from, number);
    checkPage(this.#from, tree, number, bytes, isLeaf);
    const page = new TreePage(bytes);
    if (isLeaf) onLeaf?.(page);
    else
      for (let node = 0; node < page.nodeCount; node++)
        this.#visit(tree, page.child(node), level + 1, onLeaf);
  }
}

/** Runs a check of pages; throws CHECKPOINT_DAMAGED, naming file and page, when one is damaged. */
export function reportingDamage<Result>(from: DataFile, check: () => Result): Result {
  try {
    return check();
  } catch (error) {
    if (!(error instanceof PageDamageError)) throw error;
    throw new QuoinError('CHECKPOINT_DAMAGED', `${from.file.path} is damaged: ${error.message}`);
  }
}

/** The trees of all databases that are not empty, by name. `trees`: see `checkTrees`. `names` also gets the names of empty ones. */
export function databaseTrees(from: DataFile, trees: Buffer, names = new Set<string>()): Map<string, Tree> {
  const found = new Map<string, Tree>();
  const list = treeAt(LIST_OF_TABLES, trees, TREE_BYTES);
  if (list === undefined) return found;
  new Walk(from).visit(list, (page) => {
    for (let node = 0; node < page.nodeCount; node++) {
      // LMDB stores the name with a zero byte at its end.
      const name = page.key(node).toString('utf8').replace(/\0$/, '');
      names.add(name);
      const tree = page.readTree(node, `'${name}'`);
      if (tree !== undefined) found.set(name, tree);
    }
  });
  return found;
}

/**
 * Throws CHECKPOINT_DAMAGED, naming the page, unless the trees are intact. `trees` are the records of the free list and of the
 * list of tables, one after the other, from the newest meta page of the file. Returns false when leaves were not checked.
 */
export function checkTrees(
  from: DataFile,
  trees: Buffer,
  checksLeaves = from.pages <= SMALL_FILE_PAGES,
): boolean {
  return reportingDamage(from, () => {
    const walk = new Walk(from);
    const free = treeAt('the free list', trees, 0);
    if (free !== undefined) walk.visit(free, () => {});
    for (const tree of databaseTrees(from, trees).values())
      walk.visit(tree, checksLeaves ? () => {} : undefined);
    return checksLeaves;
  });
}
