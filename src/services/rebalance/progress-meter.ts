/** Measures how many slots have moved, and estimates the time for the others, from the cluster maps that this node sees. */
import { countKeptSlots } from '../../cluster/kept-moves.js';
import type { ClusterMap } from '../../cluster/map.js';
import { countMigratingSlots } from '../../cluster/slot-changes.js';
import type { MoveProgress } from './types.js';

export class ProgressMeter {
  #moving = 0;
  #moved = 0;
  #kept = 0;
  #latestMovement = 0;
  #isPaused = false;
  /** Time during which slots moved, up to `#followedAtMs`. */
  #activeMs = 0;
  #followedAtMs = 0;

  /** Call this with each new map. */
  follow(map: ClusterMap, nowMs: number): void {
    const moving = countMigratingSlots(map);
    const latest = (map.moves ?? []).reduce((most, { movement }) => Math.max(most, movement), 0);
    if (this.#moving === 0) {
      if (moving > 0) {
        this.#moved = 0;
        this.#activeMs = 0;
      }
    } else {
      if (!this.#isPaused) this.#activeMs += nowMs - this.#followedAtMs;
      // A new plan changes the number of slots that have to move, but not the number of those that have moved.
      if (latest <= this.#latestMovement) this.#moved += Math.max(0, this.#moving - moving);
    }
    this.#moving = moving;
    this.#kept = countKeptSlots(map);
    this.#latestMovement = Math.max(latest, this.#latestMovement);
    this.#isPaused = map.movesPausedSince !== undefined;
    this.#followedAtMs = nowMs;
  }

  get progress(): MoveProgress {
    const isKnown = this.#moving > 0 && this.#moved > 0 && !this.#isPaused;
    return {
      movingSlots: this.#moving,
      movedSlots: this.#moved,
      keptSlots: this.#kept,
      secondsLeft: isKnown ? Math.ceil((this.#activeMs * this.#moving) / this.#moved / 1000) : undefined,
      paused: this.#isPaused,
    };
  }
}
