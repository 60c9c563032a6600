/** Sorts keys in memory without one long step, and holds them with the prefix compression of a key tree. All are added before the first is taken. */
import type { KeyRange } from '../../base/key-range.js';
import { MemoryEngine } from '../memory/memory-engine.js';
import { KeyTree } from './key-tree.js';
import { PageCache } from './page-cache.js';

export class SortedKeyQueue {
  readonly #cache = new PageCache(Number.POSITIVE_INFINITY);
  readonly #tree = new KeyTree(new MemoryEngine(), this.#cache);
  #rest: KeyRange = { from: Buffer.alloc(0), to: undefined };

  constructor() {
    this.#tree.begin();
  }

  get memoryBytes(): number {
    return this.#cache.memoryBytes;
  }

  add(key: Buffer): void {
    this.#tree.add(key);
  }

  /** Visits the next keys in ascending order, until `isFull`. Returns whether any are left. */
  take(isFull: () => boolean, visit: (key: Buffer) => void): boolean {
    let hasMore = false;
    this.#tree.walk(this.#rest, false, (key) => {
      hasMore = isFull();
      if (hasMore) this.#rest = { from: key, to: undefined };
      else visit(key);
      return !hasMore;
    });
    return hasMore;
  }
}
