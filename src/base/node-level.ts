/**
 * The level that a node uses. It is the highest one that the node has seen: in the cluster map, in a frame of a peer, in an entry
 * or in a snapshot. Each of these proves that the cluster has raised its level.
 *
 * Invariants:
 * - the level never goes back, and the node's release speaks it;
 * - a node reaches a level before it stores, applies or sends anything of that level. So the level in its data directory and in
 *   its frames covers all that they contain.
 */
import { type LevelSource, type Release, THIS_RELEASE, wrongVersion } from './levels.js';

export interface LevelFollower {
  /** Called before the node uses a higher level. If it throws, the level is not raised. */
  levelRises(level: number): void;
}

export class NodeLevel {
  readonly release: Release;
  readonly #followers: LevelFollower[] = [];
  #inUse: number;

  constructor(release: Release = THIS_RELEASE, inUse = release.lowestLevel) {
    this.release = release;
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
  addFollower(follower: LevelFollower): void {
    this.#followers.push(follower);
  }

  /** Rises to the level of `source`, if that is higher. Throws `QuoinError` when this release does not speak it. */
  reach(source: LevelSource): void {
    const { level } = source;
    if (level <= this.#inUse) return;
    if (level > this.release.highestLevel) throw wrongVersion(this.release, source);
    for (const follower of this.#followers) follower.levelRises(level);
    this.#inUse = level;
  }
}
