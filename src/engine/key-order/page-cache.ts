/**
 * Keeps the pages of key trees in memory, where they are changed in place. A changed page is written to its tree's engine when it is
 * evicted, and at the latest before the next checkpoint freezes that engine. All trees of a node share one limit.
 *
 * Invariants:
 * - after `flush` the engines have every page as it is now, so a checkpoint stores an order and its records as of one instant;
 * - a read neither evicts nor writes, because a watchdog may interrupt a script's reads at any point.
 */
import { LIMITS } from '../../base/limits.js';
import { hash32 } from '../../base/slots.js';
import type { Engine } from '../types.js';
import { KeyTreePage } from './key-page.js';

/** One eviction frees this fraction of the limit, so that evictions are rare and reads, which cannot evict, find free space. */
const EVICTED_SHARE = 1 / 16;
const PAGE_KEY_BYTES = 6;

/** A page of the tree cannot be read. */
export class LostPageError extends Error {
  override readonly name = 'LostPage';
}

interface CachedPage {
  readonly page: KeyTreePage;
  /** The memory of the page when it was last counted. */
  memoryBytes: number;
  isDirty: boolean;
  /** The page was used since an eviction last passed it (the CLOCK algorithm). */
  isUsed: boolean;
}

export class PageCache {
  readonly #maxBytes: number;
  /** The trees that have pages here. */
  readonly #trees = new Set<TreePages>();
  memoryBytes = 0;
  /** The part of `memoryBytes` in pages that their engines do not have yet. */
  dirtyBytes = 0;

  constructor(maxBytes: number = LIMITS.maxCachedOrderBytes) {
    this.#maxBytes = maxBytes;
  }

  get isFull(): boolean {
    return this.memoryBytes >= this.#maxBytes;
  }

  include(tree: TreePages): void {
    this.#trees.add(tree);
  }

  /** Evicts pages when the cache is full, from the trees that have the most. To be called between two changes of a tree. */
  trim(): void {
    if (!this.isFull) return;
    const wantedBytes = this.#maxBytes * (1 - EVICTED_SHARE);
    for (const tree of [...this.#trees].sort((one, other) => other.memoryBytes - one.memoryBytes)) {
      if (this.memoryBytes <= wantedBytes) return;
      tree.evict(this.memoryBytes - wantedBytes);
    }
  }

  /** Writes changed pages to their engines, and keeps them, while `shouldWrite` holds. To be called between two changes of a tree. */
  writeWhile(shouldWrite: () => boolean): void {
    for (const tree of this.#trees) tree.writeWhile(shouldWrite);
  }

  /** Writes all changed pages to their engines, and empties the cache. That also lets go of the trees of dropped buckets. */
  flush(): void {
    for (const tree of this.#trees) tree.evict(Number.POSITIVE_INFINITY);
    this.#trees.clear();
  }
}

/** The pages of one tree. */
export class TreePages {
  readonly #engine: Engine;
  readonly #cache: PageCache;
  /** By number, in the order in which an eviction visits them. */
  readonly #cached = new Map<number, CachedPage>();
  memoryBytes = 0;

  constructor(engine: Engine, cache: PageCache) {
    this.#engine = engine;
    this.#cache = cache;
  }

  /**
   * Throws `LostPageError`. A caller that changes the page must `save` it before it reads the same number again. One that passes
   * many leaves does not cache them, because they would take the space of the inner pages, which every search needs.
   */
  read(number: number, cachesLeaf = true): KeyTreePage {
    const cached = this.#cached.get(number);
    if (cached !== undefined) {
      cached.isUsed = true;
      return cached.page;
    }
    const stored = this.readRecord(number);
    if (stored === undefined) throw new LostPageError(`page ${number} of a key tree is lost`);
    const page = new KeyTreePage(number, stored);
    if (!this.#cache.isFull && (cachesLeaf || !page.isLeaf)) this.#add(page);
    return page;
  }

  /** See `Engine.preload`. */
  preload(number: number, onLoaded: () => void, isUrgent: boolean): boolean {
    if (this.#cached.has(number)) return false;
    const key = toPageKey(number);
    return this.#engine.preload?.(hash32(key) * 4, key, onLoaded, isUrgent) === true;
  }

  /** Notes that a page is new or has changed. */
  save(page: KeyTreePage): void {
    let cached = this.#cached.get(page.number);
    if (cached?.page !== page) {
      if (cached !== undefined) this.#forget(cached);
      cached = this.#add(page);
    }
    const { memoryBytes } = page;
    this.#account(memoryBytes - cached.memoryBytes);
    this.#cache.dirtyBytes += memoryBytes - (cached.isDirty ? cached.memoryBytes : 0);
    cached.memoryBytes = memoryBytes;
    cached.isDirty = true;
  }

  remove(number: number): void {
    const cached = this.#cached.get(number);
    if (cached !== undefined) this.#forget(cached);
    const key = toPageKey(number);
    this.#engine.remove(hash32(key) * 4, key);
  }

  clear(): void {
    for (const cached of this.#cached.values()) this.#forget(cached);
    this.#engine.clear();
  }

  /** Evicts pages until `bytes` are freed or none is left. */
  evict(bytes: number): void {
    const wantedBytes = this.memoryBytes - bytes;
    // The loop also visits the entries that it moves to the end.
    for (const [number, cached] of this.#cached) {
      if (this.memoryBytes <= wantedBytes) return;
      if (cached.isUsed && wantedBytes > 0) {
        cached.isUsed = false;
        this.#cached.delete(number);
        this.#cached.set(number, cached);
        continue;
      }
      if (cached.isDirty) this.writeRecord(number, cached.page.view());
      this.#forget(cached);
    }
  }

  writeWhile(shouldWrite: () => boolean): void {
    for (const cached of this.#cached.values()) {
      if (!cached.isDirty) continue;
      if (!shouldWrite()) return;
      this.writeRecord(cached.page.number, cached.page.view());
      cached.isDirty = false;
      this.#cache.dirtyBytes -= cached.memoryBytes;
    }
  }

  /** Reads from the engine, bypassing the cache. */
  readRecord(number: number): Buffer | undefined {
    const key = toPageKey(number);
    return this.#engine.get(hash32(key) * 4, key)?.value;
  }

  /** Writes to the engine, bypassing the cache. */
  writeRecord(number: number, bytes: Buffer): void {
    const key = toPageKey(number);
    this.#engine.put(hash32(key) * 4, key, bytes, 1, 0);
  }

  #add(page: KeyTreePage): CachedPage {
    page.retain();
    const cached = { page, memoryBytes: page.memoryBytes, isDirty: false, isUsed: false };
    this.#cache.include(this);
    this.#cached.set(page.number, cached);
    this.#account(cached.memoryBytes);
    return cached;
  }

  #forget({ page, memoryBytes, isDirty }: CachedPage): void {
    this.#cached.delete(page.number);
    this.#account(-memoryBytes);
    if (isDirty) this.#cache.dirtyBytes -= memoryBytes;
  }

  #account(bytes: number): void {
    this.memoryBytes += bytes;
    this.#cache.memoryBytes += bytes;
  }
}

function toPageKey(number: number): Buffer {
  const key = Buffer.allocUnsafe(PAGE_KEY_BYTES);
  key.writeUIntBE(number, 0, PAGE_KEY_BYTES);
  return key;
}
