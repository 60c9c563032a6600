/**
 * The level that a node uses. It is the highest one that the node has seen: in the cluster map, in a frame of a peer, in an entry
 * or in a snapshot. Each of these proves that the cluster has raised its level.
 *
 * Invariants:
 * - the level never goes back, and never exceeds the highest one of the node's release. It is below the lowest one only until the
 *   node serves (`node/lifecycle.ts`);
 * - a node reaches a level before it stores, applies or sends anything of that level. So the level in its data directory and in
 *   its frames covers all that they contain. Writes wait until the level is durable (`node/directory/directory-files.ts`).
 */
import { FIRST_LEVEL, type LevelSource, type Release, THIS_RELEASE, wrongVersionError } from './levels.js';

export interface LevelListener {
  /** Called before the node uses a higher level. If it throws, the level is not raised. */
  onLevelRaise(level: number): void;
}

export class NodeLevel {
  readonly release: Release;
  /** The level of the data directory when the node started. */
  readonly stored: number;
  readonly #listeners: LevelListener[] = [];
  #inUse: number;

  constructor(release: Release = THIS_RELEASE, inUse = FIRST_LEVEL) {
    this.release = release;
    this.stored = inUse;
    this.#inUse = inUse;
  }

  get inUse(): number {
    return this.#inUse;
  }

  /** Whether the level in use is below this release's highest level, so that some features may not be used yet. */
  get isBelowRelease(): boolean {
    return this.#inUse < this.release.highestLevel;
  }

  /** Listeners are called in the order in which they were added. */
  addListener(listener: LevelListener): void {
    this.#listeners.push(listener);
  }

  /** Rises to the level of `source`, if that is higher. Throws `QuoinError` when this release does not speak it. */
  reach(source: LevelSource): void {
    const { level } = source;
    if (level <= this.#inUse) return;
    if (level > this.release.highestLevel) throw wrongVersionError(this.release, source);
    for (const listener of this.#listeners) listener.onLevelRaise(level);
    this.#inUse = level;
  }
}
