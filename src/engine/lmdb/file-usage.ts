/** Measures how much of the data file is in use, from the records of its trees and a sample of their leaves. */
import { QuoinError } from '../../base/errors.js';
import type { StoreUsage } from '../types.js';
import type { MetaPage } from './data-file.js';
import { reportingDamage } from './page-check.js';
import {
  checkPage,
  LIST_OF_TABLES,
  PageDamageError,
  readPage,
  TREE_BYTES,
  type Tree,
  TreePage,
  treeAt,
} from './pages.js';

const META_PAGES = 2;
/** The event loop waits for these leaves, which may all have to come from the disk. */
const SAMPLED_LEAVES = 32;

/**
 * A compaction leaves space for one more small record after this many. Otherwise each new key would split a page, and a few percent of
 * new keys would double the file.
 */
export const RECORDS_PER_GAP = 8;

/** The data file as its last commit has left it. */
export interface CommittedTrees {
  readonly metaPage: MetaPage;
  /** The databases that are not empty, by name. */
  readonly trees: ReadonlyMap<string, Tree>;
}

export class FileUsage implements StoreUsage {
  readonly #readTrees: () => CommittedTrees;

  constructor(readTrees: () => CommittedTrees) {
    this.#readTrees = readTrees;
  }

  measureFileBytes(): number {
    return this.#measure(({ metaPage }) => metaPage.file.sizeBytes());
  }

  measureReusableBytes(): number {
    return this.#measure(countReusableBytes);
  }

  estimateReclaimableBytes(): number {
    return this.#measure((committed) =>
      Math.max(0, this.measureFileBytes() - estimateCompactedBytes(committed)),
    );
  }

  #measure(read: (committed: CommittedTrees) => number): number {
    try {
      return read(this.#readTrees());
    } catch (error) {
      // Reads and commits report a damaged or failing file.
      if (error instanceof QuoinError) return 0;
      throw error;
    }
  }
}

function countReusableBytes(committed: CommittedTrees): number {
  const { pages, pageBytes, trees } = committed.metaPage;
  const freeListPages = treeAt('the free list', trees, 0)?.pages ?? 0;
  return Math.max(0, pages - freeListPages - countLivePages(committed)) * pageBytes;
}

function countLivePages({ metaPage, trees }: CommittedTrees): number {
  let pages = META_PAGES + (treeAt(LIST_OF_TABLES, metaPage.trees, TREE_BYTES)?.pages ?? 0);
  for (const tree of trees.values()) pages += tree.pages;
  return pages;
}

/** Returns the expected size of the file after a compaction. Throws CHECKPOINT_DAMAGED if a page of the sample is damaged. */
export function estimateCompactedBytes(committed: CommittedTrees): number {
  const { metaPage } = committed;
  const trees = [...committed.trees.values()].filter(({ depth }) => depth > 1);
  const stride = Math.max(1, trees.reduce((sum, { leafPages }) => sum + leafPages, 0) / SAMPLED_LEAVES);
  let pages = countLivePages(committed);
  let position = stride / 2;
  for (const tree of trees) {
    for (; position < tree.leafPages; position += stride) {
      const leaf = reportingDamage(metaPage, () => readLeaf(metaPage, tree, position / tree.leafPages));
      const { capacity, nodeCount } = leaf;
      const packedCount = capacity - Math.floor(capacity / (RECORDS_PER_GAP + 1));
      pages -= stride * (1 - nodeCount / packedCount);
    }
    position -= tree.leafPages;
  }
  return Math.ceil(pages) * metaPage.pageBytes;
}

/** Returns the leaf that lies at about this fraction of a tree. */
function readLeaf(metaPage: MetaPage, tree: Tree, share: number, number = tree.root, level = 1): TreePage {
  if (number >= metaPage.pages) throw new PageDamageError(`${tree.name} refers to page ${number}`);
  const bytes = readPage(metaPage, number);
  checkPage(metaPage, tree, number, bytes, level === tree.depth);
  const page = new TreePage(bytes);
  if (level === tree.depth) return page;
  const position = share * page.nodeCount;
  return readLeaf(metaPage, tree, position % 1, page.child(Math.floor(position)), level + 1);
}
