/**
 * The keys of an engine in the order of their bytes: a second index, in a tree whose pages are records of another engine. It is
 * derived from the keys, so it is never sent to other nodes. When it is missing or damaged, subsequent reads rebuild it
 * incrementally.
 *
 * Invariant: a complete tree has every key of the engine. It may have others, so readers look each key up.
 */
import type { KeyRange } from '../../base/key-range.js';
import { hash32, KEY_HASH_END, KEY_HASHES_PER_SLOT } from '../../base/slots.js';
import { getIntactRecord } from '../repair/damage.js';
import type { Engine, OrderedKeys, OrderVisitor } from '../types.js';
import { KeyTree } from './key-tree.js';
import { LostPageError, PageCache } from './page-cache.js';

/** Keys that one read adds to an incomplete tree: some milliseconds of work. */
const ADDED_KEYS = 2000;
/** Pages that one count reads while the tree has no ranks yet: about a millisecond of work. */
const COUNTED_PAGES = 256;

export class KeyOrder implements OrderedKeys {
  readonly #engine: Engine;
  protected readonly tree: KeyTree;
  /** The tree has the keys of all key hashes below this one. 0 means that building has not begun, so changes need not be tracked. */
  #builtTo = 0;

  /** `pages` is an engine used only for the tree's pages. */
  constructor(engine: Engine, pages: Engine, cache = new PageCache()) {
    this.#engine = engine;
    this.tree = new KeyTree(pages, cache);
    if (this.tree.isComplete) this.#builtTo = KEY_HASH_END;
    else if (engine.keyCount() === 0 && engine.damage.size === 0) this.clear();
  }

  /** Called when the engine gets a new key. */
  add(key: Buffer): void {
    if (this.isStarted) this.attempt(() => this.tree.add(key));
  }

  remove(key: Buffer): void {
    if (this.isStarted) this.attempt(() => this.tree.remove(key));
  }

  /** Returns true when the order proves that the engine lacks this key. It changes nothing, so a walk's visitor may call it. */
  excludes(key: Buffer): boolean {
    return this.#proves(() => !this.tree.has(key));
  }

  /** Like `Engine.preload`, for the pages on the way to a key. */
  preload(key: Buffer, onLoaded: () => void, isUrgent: boolean): boolean {
    return this.isStarted && this.tree.preload(key, onLoaded, isUrgent);
  }

  /** Like `excludes`, for all keys of a range. */
  protected excludesRange(range: KeyRange): boolean {
    return this.#proves(() => {
      let isEmpty = true;
      this.tree.walk(range, false, () => (isEmpty = false));
      return isEmpty;
    });
  }

  #proves(check: () => boolean): boolean {
    try {
      return this.isBuilt && check();
    } catch (error) {
      if (error instanceof LostPageError) return false;
      throw error;
    }
  }

  /** Returns true when it is known without a search that the key is absent, unless the running batch has written it. */
  isNewInBatch(_key: Buffer): boolean {
    return false;
  }

  /** Adds a key that is being written, if the order proves that it is new. Returns whether it has. By default it does not try. */
  addIfNew(_key: Buffer): boolean {
    return false;
  }

  /** Called when all keys of the engine have been removed. */
  clear(): void {
    this.tree.begin();
    this.tree.complete();
    this.#builtTo = KEY_HASH_END;
  }

  /** Called when the engine has cleared a slot that had keys. */
  clearedSlot(slot: number): void {
    if (this.#engine.keyCount() === 0) this.clear();
    else this.clearOne(slot);
  }

  /** Removes the keys of one slot while other slots still have keys. By default this rebuilds the whole tree. */
  protected clearOne(_slot: number): void {
    this.restartBuild();
  }

  walk(range: KeyRange, isReverse: boolean, visitor: OrderVisitor): boolean {
    this.advanceBuild();
    return this.isBuilt && this.attempt(() => this.tree.walk(range, isReverse, visitor));
  }

  countRange({ from, to }: KeyRange, prepares: boolean): number | undefined {
    const { tree } = this;
    let count: number | undefined;
    if (this.isBuilt)
      this.attempt(() => {
        // The tree has every key of the engine, so it has no others if their numbers are equal.
        if (tree.advanceCounts(prepares ? COUNTED_PAGES : 0) && tree.keyCount === this.#engine.keyCount())
          count = Math.max(0, (to === undefined ? tree.keyCount : tree.findRank(to)) - tree.findRank(from));
      });
    return count;
  }

  finishBuild(): void {
    while (!this.isBuilt) if (!this.attempt(() => this.#build())) return;
  }

  /** Whether the tree has all keys. */
  get isBuilt(): boolean {
    return this.#builtTo >= KEY_HASH_END;
  }

  /** Whether building the tree has begun. */
  protected get isStarted(): boolean {
    return this.#builtTo > 0;
  }

  protected advanceBuild(): void {
    if (!this.isBuilt) this.attempt(() => this.#build());
  }

  /** Runs `use`. If a page turns out to be lost, discards the tree and returns false. */
  protected attempt(use: () => void): boolean {
    try {
      use();
      return true;
    } catch (error) {
      if (!(error instanceof LostPageError)) throw error;
      this.restartBuild();
      return false;
    }
  }

  protected restartBuild(): void {
    this.tree.begin();
    this.#builtTo = 0;
  }

  /** Returns the part of a key hash that locates the key within its slot. */
  protected hashKey(key: Buffer): number {
    return hash32(key);
  }

  /** Adds the next keys, in key hash order. */
  #build(): void {
    if (this.#builtTo === 0) this.tree.begin();
    const keys: { readonly keyHash: number; readonly key: Buffer }[] = [];
    let reached = KEY_HASH_END;
    let lastKeyHash = -1;
    this.#engine.scanVersions(this.#builtTo, KEY_HASH_END, (keyHash, key) => {
      if (keys.length >= ADDED_KEYS && keyHash !== lastKeyHash) {
        reached = keyHash;
        return false;
      }
      lastKeyHash = keyHash;
      keys.push({ keyHash, key });
      return true;
    });
    for (const { keyHash, key } of keys) {
      // The scan does not verify keys, and `excludes` relies on them. Reading the record reports a key that damage has changed.
      if (this.hashKey(key) * 4 !== keyHash % KEY_HASHES_PER_SLOT)
        getIntactRecord(this.#engine, keyHash, key);
      this.tree.add(key);
    }
    this.#builtTo = reached;
    if (reached === KEY_HASH_END) this.tree.complete();
  }
}
