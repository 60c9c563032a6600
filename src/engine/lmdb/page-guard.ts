/**
 * Checks the leaves of a large data file before LMDB reads them: LMDB ends the process when a scan meets a damaged one.
 *
 * After the start all leaves are checked in the background, in small steps. Until that is done, every read and write asks the
 * guard first, which checks the leaves that it will need. After that the guard is no longer asked.
 *
 * Invariants:
 * - a page that was checked, or written since the start, is not checked again;
 * - the guard walks the trees of the last commit that the store has reported. A commit in flight overwrites no page of them.
 */

import { compareBytes } from '../../base/encoding/short-bytes.js';
import { QuoinError } from '../../base/errors.js';
import type { Clock, Disk, DiskFile, Timer } from '../../env/env.js';
import { decodeKeyHash } from '../disk/record-codec.js';
import { dataFilePath, type MetaPage, readMetaPage, truncatedError } from './data-file.js';
import { checkTrees, databaseTrees, reportingDamage } from './page-check.js';
import { checkPage, readPage, type Tree, TreePage } from './pages.js';

/** How long each slice of background work runs, and the pause between slices. */
const WORK_MS = 2;
const REST_MS = 10;
/**
 * A busy event loop delays the slices, and its lookups all pay for the guard meanwhile. So a late
 * slice runs longer, by this share of its delay and up to the maximum.
 */
const LATE_SHARE = 1 / 2;
const MAX_WORK_MS = 25;
/** Leaves checked between two readings of the clock. */
const STEP_LEAVES = 16;
/** Number of leaves that are checked when a scan begins; it doubles each time, up to the maximum. */
const FIRST_AHEAD = 2;
const MAX_AHEAD = 64;
/** Branch pages kept until all leaves are checked: 16 MiB, enough for some gigabytes of data. */
const MAX_BRANCHES = 4096;

/** Part of a walk along the leaves of a tree. */
interface Walk {
  /** Leaves still to be checked. */
  left: number;
  /** The lowest possible key of the last of them; empty in a tree's first leaf. */
  lastKey: Buffer;
}

const NO_KEY: Buffer = Buffer.alloc(0);

export class PageGuard {
  readonly #file: DiskFile;
  readonly #clock: Clock;
  /** A bit for each page that existed at the start. */
  readonly #seen: Uint8Array;
  readonly #pagesAtStart: number;
  #from: MetaPage;
  #trees = new Map<string, Tree>();
  readonly #branches = new Map<number, TreePage>();
  /** For each database, the key below which all leaves are checked. */
  readonly #checkedBelow = new Map<string, Buffer>();
  /** Allocating the memory for a page costs more than reading it. */
  readonly #leafBytes: Buffer;
  readonly #parentBytes: Buffer;
  #timer: Timer | undefined;
  /** True once all pages are checked. */
  isDone = false;
  /** The first damage that was found. */
  failure: Error | undefined;

  constructor(file: DiskFile, metaPage: MetaPage, clock: Clock) {
    this.#file = file;
    this.#clock = clock;
    this.#from = metaPage;
    this.#pagesAtStart = metaPage.pages;
    this.#seen = new Uint8Array(Math.ceil(metaPage.pages / 8));
    this.#leafBytes = Buffer.allocUnsafeSlow(metaPage.pageBytes);
    this.#parentBytes = Buffer.allocUnsafeSlow(metaPage.pageBytes);
    this.#useMetaPage(metaPage);
    this.#work(this.#leavesInBackground());
  }

  #useMetaPage(metaPage: MetaPage): void {
    this.#from = metaPage;
    this.#trees = databaseTrees(metaPage, metaPage.trees);
    this.#branches.clear();
  }

  /** Called when a commit is durable, and no other is in flight. */
  committed(): void {
    if (!this.isDone) this.#guarded(() => this.#useNewestMetaPage());
  }

  /** Switches to the newest meta page. Returns false if there is no newer one. */
  #useNewestMetaPage(): boolean {
    const metaPage = readMetaPage(this.#file);
    if (metaPage === undefined || metaPage.trees.equals(this.#from.trees)) return false;
    this.#useMetaPage(metaPage);
    return true;
  }

  /** To be called before the key is looked up. Here and below, damage throws CHECKPOINT_DAMAGED. */
  beforeGet(database: string, key: Buffer): void {
    if (this.isDone || compareBytes(key, this.#checkedBelow.get(database) ?? NO_KEY) < 0) return;
    this.#checkLeaves(database, key, 1, false);
  }

  /** To be called before the key is written or removed: LMDB may then merge its leaf with the previous or the next one. */
  beforeWrite(database: string, key: Buffer): void {
    if (!this.isDone) this.#checkLeaves(database, key, 3, true);
  }

  /**
   * To be called before a scan that begins at this key, and again before it leaves an entry whose key hash is not below the
   * returned one. `times` is the number of earlier calls by this scan.
   */
  beforeScan(database: string, key: Buffer, times: number): number {
    if (this.isDone) return Number.POSITIVE_INFINITY;
    const end = this.#checkLeaves(
      database,
      key,
      Math.min(MAX_AHEAD, FIRST_AHEAD << Math.min(times, 8)),
      false,
    );
    return end === undefined ? Number.POSITIVE_INFINITY : decodeKeyHash(end);
  }

  /** To be called before a whole database is removed at once. `pause` yields to the event loop. */
  async beforeClear(database: string, pause: () => Promise<void>): Promise<void> {
    for (const _step of this.#checkAllLeaves(database)) await pause();
  }

  /**
   * Checks this many leaves, beginning with the key's leaf; `fromBefore`: beginning with the one before it, if both have the same
   * parent. Returns the lowest possible key of the last of them; undefined when there are no more. The next check may overwrite it.
   */
  #checkLeaves(database: string, key: Buffer, leaves: number, fromBefore: boolean): Buffer | undefined {
    const checkLeaves = (): Buffer | undefined => {
      const tree = this.#trees.get(database);
      if (tree === undefined) return undefined;
      const walk: Walk = { left: leaves, lastKey: NO_KEY };
      if (tree.depth === 1) this.#checkLeaf(tree, tree.root);
      else this.#descend(tree, tree.root, 1, key, NO_KEY, fromBefore, walk);
      return tree.depth === 1 || walk.left > 0 ? undefined : walk.lastKey;
    };
    return this.#guarded(() => {
      try {
        return checkLeaves();
      } catch (error) {
        // Pages of older trees may have been reused.
        if (!this.#useNewestMetaPage()) throw error;
        return checkLeaves();
      }
    });
  }

  #descend(
    tree: Tree,
    number: number,
    level: number,
    key: Buffer,
    lowestKey: Buffer,
    fromBefore: boolean,
    walk: Walk,
  ): void {
    const aboveLeaves = level + 1 === tree.depth;
    const page = this.#branch(number, aboveLeaves);
    const first = page.findChildIndex(key);
    const begin = fromBefore && aboveLeaves && first > 0 ? first - 1 : first;
    for (let index = begin; index < page.nodeCount && walk.left > 0; index++) {
      const child = page.child(index);
      if (aboveLeaves) {
        this.#checkLeaf(tree, child);
        if (--walk.left === 0) walk.lastKey = index === 0 ? lowestKey : page.key(index);
      } else {
        const lowest = index === 0 ? lowestKey : page.key(index);
        this.#descend(tree, child, level + 1, index === first ? key : NO_KEY, lowest, fromBefore, walk);
      }
    }
  }

  /** Branch pages were checked when the file was opened, or have been written since. */
  #branch(number: number, isAboveLeaves: boolean): TreePage {
    let page = this.#branches.get(number);
    if (page === undefined) {
      if (this.#branches.size >= MAX_BRANCHES) {
        // Lookups are scattered evenly, so this page is no more useful than those that are kept.
        if (isAboveLeaves) return new TreePage(this.#readInto(this.#parentBytes, number));
        this.#branches.clear();
      }
      page = new TreePage(readPage(this.#from, number));
      this.#branches.set(number, page);
    }
    return page;
  }

  #checkLeaf(tree: Tree, number: number): void {
    if (number >= this.#pagesAtStart) return;
    const bit = 1 << (number & 7);
    if ((this.#seen[number >>> 3]! & bit) !== 0) return;
    checkPage(this.#from, tree, number, this.#readInto(this.#leafBytes, number), true);
    this.#seen[number >>> 3]! |= bit;
  }

  #readInto(bytes: Buffer, number: number): Buffer {
    return this.#file.readAt(number * bytes.length, bytes.length, bytes);
  }

  #guarded<Result>(checkLeaves: () => Result): Result {
    try {
      return reportingDamage(this.#from, checkLeaves);
    } catch (error) {
      this.failure ??= error instanceof Error ? error : new Error(String(error));
      throw error;
    }
  }

  *#leavesInBackground(): Generator<void> {
    // Databases created later have only pages written since the start.
    for (const database of [...this.#trees.keys()]) yield* this.#checkAllLeaves(database);
  }

  /** Checks all leaves of a database, several in each step. */
  *#checkAllLeaves(database: string): Generator<void> {
    const leaves = STEP_LEAVES;
    let key = NO_KEY;
    while (!this.isDone) {
      const next = this.#checkLeaves(database, key, leaves, false);
      if (next === undefined) return;
      key = Buffer.from(next);
      this.#checkedBelow.set(database, key);
      yield;
    }
  }

  #work(steps: Generator<void>): void {
    const dueMs = this.#clock.monotonicMs() + REST_MS;
    this.#timer = this.#clock.setTimer(REST_MS, () => {
      const nowMs = this.#clock.monotonicMs();
      const endMs = nowMs + Math.min(WORK_MS + (nowMs - dueMs) * LATE_SHARE, MAX_WORK_MS);
      try {
        do {
          if (steps.next().done === true) {
            this.close();
            return;
          }
        } while (this.#clock.monotonicMs() < endMs);
      } catch {
        // The store's owner checks `failure`.
        return;
      }
      this.#work(steps);
    });
  }

  close(): void {
    if (this.isDone) return;
    this.isDone = true;
    this.#timer?.cancel();
    this.#branches.clear();
    this.#file.close();
  }
}

/**
 * LMDB does not write pages that a transaction has allocated and freed again, so after many deletions an intact file may end before
 * its last page. Throws if a page in use is missing.
 */
function checkShortFile(metaPage: MetaPage): void {
  const { file, pageBytes, pages, trees } = metaPage;
  // Only a damaged meta page counts that many, since a transaction copies each page once.
  if (pages * pageBytes > 2 * file.sizeBytes()) throw truncatedError(file.path, file.sizeBytes());
  try {
    checkTrees({ ...metaPage, pages: Math.floor(file.sizeBytes() / pageBytes) }, trees, true);
  } catch (error) {
    const isDamaged = error instanceof QuoinError && error.code === 'CHECKPOINT_DAMAGED';
    throw isDamaged ? truncatedError(file.path, file.sizeBytes()) : error;
  }
}

/**
 * Throws unless the data file is missing, empty, or a valid one of LMDB as far as it can be checked while the start waits.
 * Returns a guard that checks the rest, if there is any.
 */
export function checkDataFile(disk: Disk, directory: string, clock: Clock): PageGuard | undefined {
  const path = dataFilePath(directory);
  if (!disk.exists(path)) return undefined;
  const file = disk.open(path, { create: false });
  let guard: PageGuard | undefined;
  try {
    const metaPage = readMetaPage(file);
    if (metaPage === undefined) return undefined;
    if (file.sizeBytes() < metaPage.pages * metaPage.pageBytes) checkShortFile(metaPage);
    else if (!checkTrees(metaPage, metaPage.trees)) guard = new PageGuard(file, metaPage, clock);
    return guard;
  } finally {
    if (guard === undefined) file.close();
  }
}
