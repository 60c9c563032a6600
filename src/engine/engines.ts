/**
 * The engines that a bucket can ask for, by name. This is their only list: configuration, help, errors, codecs, tests and the
 * simulator follow from it. `open-stores.ts` opens the engines that have a store of their own; the compiler checks that none is
 * missing there.
 */

/** Engines of buckets. */
export const ENGINES = ['memory', 'lmdb', 'rocksdb'] as const;
export type BucketEngine = (typeof ENGINES)[number];

/** Every name that a stored description may have. Names are never removed. */
export const STORED_ENGINES = [...ENGINES, 'level'] as const;
export type EngineKind = (typeof STORED_ENGINES)[number];

/** The engine of buckets that ask for none. Its store is the home store, with the notes of all others. */
export const DEFAULT_ENGINE = 'lmdb' satisfies BucketEngine;

/** Engines that have a store of their own next to the home store (`engine/disk/side-store.ts`). */
export type SideEngine = Exclude<BucketEngine, 'memory' | typeof DEFAULT_ENGINE>;
export const SIDE_ENGINES = ENGINES.filter(isSideEngine);

/** The engine names for use in messages: `memory, lmdb or rocksdb`. */
export const ENGINE_CHOICE = `${ENGINES.slice(0, -1).join(', ')} or ${ENGINES.at(-1)}`;

export function isEngine(name: string): name is BucketEngine {
  return (ENGINES as readonly string[]).includes(name);
}

export function isSideEngine(name: string): name is SideEngine {
  return isEngine(name) && name !== 'memory' && name !== DEFAULT_ENGINE;
}
