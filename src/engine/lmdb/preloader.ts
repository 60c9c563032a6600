/**
 * Reads the pages of a record off the event loop while the store is cold, so that the lookup then finds them in the file cache.
 * It walks the tree in the file itself: LMDB's own prefetch would read pages that the page guard has not checked.
 *
 * Invariants:
 * - no result depends on what is read here. Damage, a failed read or a page that a later commit has reused only ends a load;
 * - each waiter is called once, never from within `preload`, and not after `close`.
 */
import { invariant, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Clock } from '../../env/env.js';
import { diskKey } from '../disk/record-codec.js';
import type { PreloadOutcome } from '../types.js';
import { CacheMisses } from './cache-misses.js';
import type { PageSearch } from './page-search.js';
import { checkPage, type DataFile, PageDamageError, type ReadableFile, TreePage } from './pages.js';

/** Node.js has four threads for files. A commit may hold the fourth, and a sync of the log then waits for one read at most. */
const MAX_RUNNING_LOADS = 3;
/** The lookup reads the rest of a larger value (`read-ahead.ts`). */
const MAX_LOADED_BYTES = 1024 * 1024;
/** These take 4 MiB. */
const MAX_BRANCHES = 1024;

interface PageRead {
  readonly file: ReadableFile;
  readonly position: number;
  readonly sizeBytes: number;
}

/** A walk gets the bytes of each read that it yields, or undefined if the read has failed. */
type RecordWalk = Generator<PageRead, PreloadOutcome, Buffer | undefined>;

interface RecordLoad {
  readonly id: string;
  readonly walk: RecordWalk;
  readonly waiters: ((outcome: PreloadOutcome) => void)[];
}

export class Preloader {
  readonly misses: CacheMisses;
  readonly #clock: Clock;
  readonly #search: Pick<PageSearch, 'readTrees'>;
  readonly #loads = new Map<string, RecordLoad>();
  /** The two queues alternate, so neither starves. A load that has not started is in one of them, or in both. */
  readonly #queue = new Set<RecordLoad>();
  readonly #urgentQueue = new Set<RecordLoad>();
  #isUrgentNext = true;
  readonly #running = new Set<RecordLoad>();
  #waiterCount = 0;
  /** Two generations of loaded records count as cached, so that a busy key does not wait behind cold ones. */
  #recent = new Map<string, PreloadOutcome>();
  #older = new Map<string, PreloadOutcome>();
  /** A page number has its meaning only within one commit. */
  #branches: { readonly commit: DataFile; readonly pages: Map<number, TreePage> } | undefined;
  #isPaused = false;
  #isClosed = false;

  constructor(clock: Clock, search: Pick<PageSearch, 'readTrees'>) {
    this.#clock = clock;
    this.#search = search;
    this.misses = new CacheMisses(clock, () => {
      this.#recent.clear();
      this.#older.clear();
      this.#branches = undefined;
    });
  }

  /** See `DiskTable.preload`. */
  preload(
    database: string,
    keyHash: number,
    key: Buffer,
    onLoaded: (outcome: PreloadOutcome) => void,
    isUrgent: boolean,
  ): PreloadOutcome | 'loading' {
    if (!this.misses.isCold || this.#isClosed || this.#waiterCount >= LIMITS.maxPreloadedKeys) return 'ready';
    // Keys with one hash are neighbours, so they can share a load.
    const id = `${keyHash}/${database}`;
    const known = this.#recent.get(id) ?? this.#older.get(id);
    if (known !== undefined) {
      this.#remember(id, known);
      this.misses.noteRepeat();
      return known;
    }
    let load = this.#loads.get(id);
    if (load === undefined) {
      load = { id, walk: this.#walkSafely(database, diskKey(keyHash, key)), waiters: [] };
      if (this.misses.beginLoad()) return this.#probe(load);
      this.#loads.set(id, load);
      if (!this.#hasQueued) this.#clock.soon(() => this.#startQueued());
    }
    if (!this.#running.has(load)) (isUrgent ? this.#urgentQueue : this.#queue).add(load);
    this.#waiterCount++;
    load.waiters.push((outcome) => {
      this.#waiterCount--;
      if (!this.#isClosed) onLoaded(outcome);
    });
    return 'loading';
  }

  #remember(id: string, outcome: PreloadOutcome): void {
    if (this.#recent.size >= LIMITS.maxPreloadedKeys) {
      this.#older = this.#recent;
      this.#recent = new Map();
    }
    this.#recent.set(id, outcome);
  }

  #probe({ id, walk }: RecordLoad): PreloadOutcome {
    let hasMissed = false;
    let step = walk.next();
    while (step.done !== true) {
      const beganMs = this.#clock.monotonicMs();
      const bytes = readBlocking(step.value);
      hasMissed ||= this.misses.hasMissed(beganMs, step.value.sizeBytes);
      step = walk.next(bytes);
    }
    this.#remember(id, step.value);
    this.misses.endProbe(hasMissed);
    return step.value;
  }

  get #hasQueued(): boolean {
    return this.#queue.size > 0 || this.#urgentQueue.size > 0;
  }

  #startQueued(): void {
    while (!this.#isClosed && !this.#isPaused && this.#running.size < MAX_RUNNING_LOADS && this.#hasQueued) {
      const [load] = this.#isUrgentNext ? this.#urgentQueue : this.#queue;
      this.#isUrgentNext = !this.#isUrgentNext;
      if (load === undefined) continue;
      this.#queue.delete(load);
      this.#urgentQueue.delete(load);
      this.#running.add(load);
      this.#advance(load, undefined);
    }
  }

  #advance(load: RecordLoad, bytes: Buffer | undefined): void {
    invariant(this.#running.has(load), 'a load ends once');
    const step = load.walk.next(this.#isClosed ? undefined : bytes);
    if (step.done === true) {
      this.#running.delete(load);
      this.#loads.delete(load.id);
      this.#remember(load.id, step.value);
      for (const waiter of load.waiters) waiter(step.value);
      return;
    }
    const { file, position, sizeBytes } = step.value;
    if (file.readInBackground === undefined) this.#advance(load, undefined);
    else
      file.readInBackground(position, sizeBytes, (read) => {
        this.#advance(load, read);
        this.#startQueued();
      });
  }

  *#walkSafely(database: string, storedKey: Buffer): RecordWalk {
    try {
      return yield* this.#walk(database, storedKey);
    } catch (error) {
      if (error instanceof PageDamageError || error instanceof QuoinError) return 'ready';
      throw error;
    }
  }

  *#walk(database: string, storedKey: Buffer): RecordWalk {
    const { metaPage, trees } = this.#search.readTrees();
    const { file, pageBytes } = metaPage;
    const tree = trees.get(database);
    if (tree === undefined) return 'absent';
    if (this.#branches?.commit !== metaPage || this.#branches.pages.size >= MAX_BRANCHES)
      this.#branches = { commit: metaPage, pages: new Map() };
    const branches = this.#branches.pages;
    for (let level = 1, number = tree.root; number < metaPage.pages; level++) {
      const isLeaf = level >= tree.depth;
      let page = isLeaf ? undefined : branches.get(number);
      if (page === undefined) {
        const bytes = yield { file, position: number * pageBytes, sizeBytes: pageBytes };
        // A compaction may have replaced the file meanwhile.
        if (bytes === undefined || this.#search.readTrees().metaPage.file !== file) break;
        checkPage(metaPage, tree, number, bytes, isLeaf);
        page = new TreePage(bytes);
      }
      if (isLeaf) return yield* loadValue(metaPage, page, storedKey);
      branches.set(number, page);
      number = page.child(page.findChildIndex(storedKey));
    }
    return 'ready';
  }

  /** Resolves when the loads that are running now have ended. */
  async waitForRunning(): Promise<void> {
    await Promise.all(
      [...this.#running].map(({ waiters }) => new Promise((resolve) => waiters.push(resolve))),
    );
  }

  /** Runs `work` while no load reads the file in the background. */
  async pauseFor(work: () => void): Promise<void> {
    this.#isPaused = true;
    try {
      await this.waitForRunning();
      work();
    } finally {
      this.#isPaused = false;
      this.#startQueued();
    }
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.waitForRunning();
  }
}

function* loadValue(from: DataFile, leaf: TreePage, storedKey: Buffer): RecordWalk {
  const index = leaf.findChildIndex(storedKey);
  if (!leaf.key(index).equals(storedKey)) return 'absent';
  const position = leaf.locateOverflow(index, from);
  if (position !== undefined)
    yield { file: from.file, position, sizeBytes: Math.min(leaf.dataBytes(index), MAX_LOADED_BYTES) };
  return 'ready';
}

function readBlocking({ file, position, sizeBytes }: PageRead): Buffer | undefined {
  try {
    return file.readAt(position, sizeBytes);
  } catch (error) {
    if (error instanceof QuoinError) return undefined;
    throw error;
  }
}
